from __future__ import annotations

from itertools import count

import pytest

from starling.cluster.node.monitoring import scrapes
from starling.cluster.node.monitoring.scrapes import CACHE_MS, SLICE_NS, Scrapes
from tests.cluster.node.single import SingleNode


@pytest.fixture
def renderings(monkeypatch: pytest.MonkeyPatch) -> list[int]:
    """Replaces the metrics renderer with a fake that outputs its call number three times. Returns a list that
    gains an entry on each call.
    """
    begun: list[int] = []

    def pieces(_server: object) -> list[bytes]:
        begun.append(len(begun))
        return [b"%d " % begun[-1]] * 3

    monkeypatch.setattr(scrapes, "exposition", lambda server: iter(pieces(server)))
    return begun


def test_scrapes_within_a_second_share_one_rendering(renderings: list[int], single: SingleNode) -> None:
    texts: list[bytes] = []
    cache = Scrapes(single.world, single.node.server)
    cache.request(texts.append)
    single.simulation.run_for(CACHE_MS - 1)
    cache.request(texts.append)
    assert texts == [b"0 0 0 "] * 2
    single.simulation.run_for(1)
    cache.request(texts.append)
    assert texts[2] == b"1 1 1 "
    assert renderings == [0, 1]


def test_a_slow_rendering_runs_in_time_slices(renderings: list[int], monkeypatch: pytest.MonkeyPatch) -> None:
    single = SingleNode()
    clock = count(0, SLICE_NS + 1)
    monkeypatch.setattr(single.world, "stopwatch_ns", lambda: next(clock))
    texts: list[bytes] = []
    cache = Scrapes(single.world, single.node.server)
    cache.request(texts.append)
    cache.request(texts.append)
    assert not texts
    single.simulation.run_for(10)
    assert texts == [b"0 0 0 "] * 2


def test_the_scrape_after_an_error_starts_a_new_rendering(
    renderings: list[int], monkeypatch: pytest.MonkeyPatch
) -> None:
    single = SingleNode()
    texts: list[bytes] = []
    cache = Scrapes(single.world, single.node.server)
    with monkeypatch.context() as patched:
        patched.setattr(scrapes, "exposition", lambda _: (1 // 0 for _ in "x"))
        with pytest.raises(ZeroDivisionError):
            cache.request(texts.append)
    cache.request(texts.append)
    assert texts == [b"0 0 0 "]
