from __future__ import annotations

import time

import pytest

from starling.tools.lib.client.connection import ServerError
from starling.tools.lib.client.waiting import wait_until
from starling.tools.lib.errors import AdminError


def test_wait_ends_when_the_condition_returns_an_empty_string() -> None:
    answers = iter(["two", "one", ""])
    wait_until("all", lambda: next(answers), timeout_s=10)
    assert next(answers, None) is None


def test_sleep_grows_with_the_cpu_time_of_a_poll(monkeypatch: pytest.MonkeyPatch) -> None:
    busy_s = iter([0.0, 0.5, 0.5, 0.5, 0.5])
    pauses: list[float] = []
    monkeypatch.setattr(time, "thread_time", lambda: next(busy_s))
    monkeypatch.setattr(time, "sleep", pauses.append)
    answers = iter(["two", "one", ""])
    wait_until("all", lambda: next(answers), timeout_s=10)
    assert pauses == [4.5, 0.02]


def test_timeout_names_what_was_last_missing() -> None:
    with pytest.raises(AdminError, match="timed out after 0 s waiting for all: one"):
        wait_until("all", lambda: "one", timeout_s=0)


def test_long_wait_is_reported_periodically(monkeypatch: pytest.MonkeyPatch) -> None:
    now_s = iter(range(100))
    monkeypatch.setattr(time, "monotonic", lambda: float(next(now_s)))
    monkeypatch.setattr(time, "sleep", lambda _: None)
    messages: list[str] = []
    with pytest.raises(AdminError):
        wait_until("all", lambda: "one", 20, messages.append)
    assert set(messages) == {"waiting for all: one"}
    assert 2 <= len(messages) <= 4


def test_loading_error_is_retried() -> None:
    address = ("127.0.0.1", 7000)
    answers = iter(["LOADING Redis is loading the dataset in memory", "ERR other"])

    def missing() -> str:
        raise ServerError(address, next(answers))

    with pytest.raises(ServerError, match="ERR other"):
        wait_until("all", missing, timeout_s=10)
