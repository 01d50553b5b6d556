from __future__ import annotations

from itertools import count

import pytest

from starling.cluster.node.monitoring import scrapes
from starling.cluster.node.monitoring.scrapes import CACHE_MS, SLICE_NS, Scrapes
from tests.cluster.node.single import SingleNode


@pytest.fixture
def made(monkeypatch: pytest.MonkeyPatch) -> list[int]:
    """The numbers of the texts that were begun, each of three pieces."""
    begun: list[int] = []

    def pieces(_server: object) -> list[bytes]:
        begun.append(len(begun))
        return [b"%d " % begun[-1]] * 3

    monkeypatch.setattr(scrapes, "exposition", lambda server: iter(pieces(server)))
    return begun


def test_who_asks_within_a_second_gets_the_same_text(made: list[int]) -> None:
    single = SingleNode()
    texts: list[bytes] = []
    asked = Scrapes(single.world, single.node.server)
    asked.request(texts.append)
    single.simulation.run_for(CACHE_MS - 1)
    asked.request(texts.append)
    assert texts == [b"0 0 0 "] * 2
    single.simulation.run_for(1)
    asked.request(texts.append)
    assert texts[2] == b"1 1 1 "
    assert made == [0, 1]


def test_a_long_text_is_made_in_slices(made: list[int], monkeypatch: pytest.MonkeyPatch) -> None:
    single = SingleNode()
    clock = count(0, SLICE_NS + 1)
    monkeypatch.setattr(single.world, "stopwatch_ns", lambda: next(clock))
    texts: list[bytes] = []
    asked = Scrapes(single.world, single.node.server)
    asked.request(texts.append)
    asked.request(texts.append)
    assert not texts
    single.simulation.run_for(10)
    assert texts == [b"0 0 0 "] * 2


def test_after_an_error_the_next_to_ask_has_a_new_text(
    made: list[int], monkeypatch: pytest.MonkeyPatch
) -> None:
    single = SingleNode()
    texts: list[bytes] = []
    asked = Scrapes(single.world, single.node.server)
    with monkeypatch.context() as patched:
        patched.setattr(scrapes, "exposition", lambda _: (1 // 0 for _ in "x"))
        with pytest.raises(ZeroDivisionError):
            asked.request(texts.append)
    asked.request(texts.append)
    assert texts == [b"0 0 0 "]
