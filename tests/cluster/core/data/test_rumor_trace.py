from __future__ import annotations

from starling.cluster.core.data.rumor_trace import KEPT, UNWATCHED_MS, RumorTrace
from starling.protocol.gossip.messages import SuspectFact

FACT = SuspectFact("a", 1)


def test_rumors_are_recorded_only_while_the_trace_is_being_read() -> None:
    trace = RumorTrace()
    trace.add(1000, FACT, "b")
    assert trace.read(1000, 0) == []
    trace.add(2000, FACT, "b")
    trace.add(2000, FACT)
    assert trace.read(2000, 0) == [(2_000_000, 2000, FACT, "b"), (2_000_001, 2000, FACT, "")]
    assert [rumor.id for rumor in trace.read(2000, 2_000_000)] == [2_000_001]
    trace.add(2001 + UNWATCHED_MS, FACT)
    assert trace.read(2001 + UNWATCHED_MS, 0) == []


def test_the_oldest_rumors_are_dropped() -> None:
    trace = RumorTrace()
    trace.read(0, 0)
    for now_ms in range(KEPT + 5):
        trace.add(now_ms, FACT)
    assert [rumor.at_ms for rumor in trace.read(0, 0)] == list(range(5, KEPT + 5))
