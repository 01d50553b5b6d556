from __future__ import annotations

from starling.cluster.core.gossip.rumor_trace import KEPT, UNWATCHED_MS, RumorTrace
from starling.protocol.gossip.messages import SuspectFact

FACT = SuspectFact("a", 1)


def test_only_what_comes_while_somebody_asks_is_kept() -> None:
    hearsay = RumorTrace()
    hearsay.add(1000, FACT, "b")
    assert hearsay.read(1000, 0) == []
    hearsay.add(2000, FACT, "b")
    hearsay.add(2000, FACT)
    assert hearsay.read(2000, 0) == [(2_000_000, 2000, FACT, "b"), (2_000_001, 2000, FACT, "")]
    assert [heard.id for heard in hearsay.read(2000, 2_000_000)] == [2_000_001]
    hearsay.add(2001 + UNWATCHED_MS, FACT)
    assert hearsay.read(2001 + UNWATCHED_MS, 0) == []


def test_the_oldest_are_dropped() -> None:
    hearsay = RumorTrace()
    hearsay.read(0, 0)
    for now_ms in range(KEPT + 5):
        hearsay.add(now_ms, FACT)
    assert [heard.at_ms for heard in hearsay.read(0, 0)] == list(range(5, KEPT + 5))
