"""Tests that the tools wait for a node that replies LOADING, for as long as its load advances."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from contextlib import closing
from itertools import count, repeat

import pytest

from starling.tools.cli import main
from starling.tools.lib.client import waiting
from starling.tools.lib.client.connection import Client, LoadingError, ServerError
from starling.tools.lib.client.waiting import wait_until, when_loaded
from starling.tools.lib.errors import WaitTimeoutError
from starling.tools.lib.live.monitor import ClusterMonitor
from starling.tools.lib.local.ports import free_port
from tests.support.process import Start

HOST = "127.0.0.1"


class Loading(Client):
    """A node that replies LOADING to the first `polls` calls. Its loaded bytes come from `sizes`."""

    def __init__(self, polls: int, sizes: Iterator[int], total: int = 1000) -> None:
        super().__init__((HOST, 1))
        self._polls, self._sizes, self._total = polls, sizes, total

    def text(self, *args: object) -> str:
        if args[0] == "INFO":
            return f"loading_total_bytes:{self._total}\r\nloading_loaded_bytes:{next(self._sizes)}\r\n"
        self._polls -= 1
        if self._polls >= 0:
            raise LoadingError(self, "LOADING Redis is loading the dataset in memory")
        return ""


@pytest.fixture
def slow_polls(monkeypatch: pytest.MonkeyPatch) -> None:
    """Makes each poll take a second of fake time."""
    now_s = count()
    monkeypatch.setattr(time, "monotonic", lambda: float(next(now_s)))
    monkeypatch.setattr(time, "sleep", lambda _: None)


@pytest.mark.usefixtures("slow_polls")
@pytest.mark.parametrize(("total", "done"), [(1000, "1% of 1,000 bytes"), (0, "12 bytes so far")])
def test_load_that_advances_outlasts_the_timeout(total: int, done: str) -> None:
    node, messages = Loading(200, count(11), total), []
    wait_until("all", lambda: node.text("PING"), 10, messages.append)
    assert messages[0] == f"waiting for all: 127.0.0.1:1 is loading its data ({done})"


@pytest.mark.usefixtures("slow_polls")
def test_stalled_load_times_out() -> None:
    node = Loading(200, repeat(500))
    with pytest.raises(WaitTimeoutError, match=r"after 60 s .* is loading its data \(50% "):
        when_loaded(lambda: node.text("PING"))


def test_other_errors_are_not_retried() -> None:
    def call() -> None:
        raise ServerError((HOST, 1), "ERR other")

    with pytest.raises(ServerError, match="ERR other"):
        when_loaded(call)


@pytest.mark.slow
def test_tools_wait_for_a_real_node(
    start: Start, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(waiting, "_REPORT_AFTER_S", 0)
    port = free_port()
    where = f"{HOST}:{port}"
    options = ("--cluster-enabled", "yes", "--enable-debug-command", "yes", "--key-load-delay", "25000")
    # DEBUG POPULATE bypasses the AOF.
    arguments = ("--port", str(port), "--bind", HOST, "--save", "60 1", "--appendonly", "no", *options)
    node = start(*arguments)
    node.wait_for("Ready to accept connections")

    def top() -> int:
        ClusterMonitor((HOST, port), Client).stop()
        return 0

    tools: list[Callable[[], int]] = [
        top,
        lambda: main(["check", where]),
        lambda: main(["call", where, "DBSIZE"]),
    ]
    with closing(Client((HOST, port))) as client:
        client.call("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
        client.call("DEBUG", "POPULATE", 100)
    # The first call imports the subcommands, which can take longer than the node's load.
    main(["call", where, "PING"])
    for tool in tools:
        node.terminate()
        node.end()
        node = start(*arguments)
        node.wait_for("Running mode=cluster")
        assert tool() == 0
        printed = capsys.readouterr()
        assert f"{where} is loading its data" in printed.err
        assert "loading" not in printed.out
    assert printed.out == f"{where}: 100\n"
