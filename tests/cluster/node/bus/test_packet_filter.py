from __future__ import annotations

import pytest

from starling.cluster.core.effects import Address
from starling.cluster.node.bus.packet_filter import FAIL, is_dropped
from starling.protocol.gossip.messages import FailFact, Message, Probe, Rumor, Rumors, SuspectFact
from tests.cluster.node.single import SingleNode

ID = "a" * 40
PROBE = Probe(ID, 1, 1, 0, 0, 0)


def test_only_messages_of_the_filtered_type_are_dropped(monkeypatch: pytest.MonkeyPatch) -> None:
    single = SingleNode(cluster_enabled="yes", enable_debug_command="yes")
    got: list[Message] = []
    assert single.node.cluster.driver is not None
    monkeypatch.setattr(single.node.cluster.driver, "receive", lambda _source, message: got.append(message))
    raw = single.connect()
    for number, arrived in ((b"0", 0), (b"1", 1), (b"-1", 2)):
        assert raw.send(b"DEBUG DROP-CLUSTER-PACKET-FILTER " + number + b"\r\n") == b"+OK\r\n"
        single.node.cluster.core_host.receive(Address("10.0.0.2", 17000), PROBE)
        assert len(got) == arrived


def test_the_fail_type_matches_only_rumors_that_report_a_failure() -> None:
    failed, suspected = (
        Rumors(ID, 1, 1, (Rumor(fact),)) for fact in (FailFact(ID, 1, 1, 1, 1), SuspectFact(ID, 1))
    )
    assert is_dropped(failed, FAIL)
    assert not is_dropped(suspected, FAIL)
    assert not is_dropped(failed, 99)
