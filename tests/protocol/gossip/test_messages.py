"""Tests for the names, wire numbers and field order of cluster bus messages."""

from __future__ import annotations

from starling.protocol.gossip import codec
from starling.protocol.gossip import messages as bus

SENDER, SUBJECT = "ab" * 20, "cd" * 20


def test_a_fact_key_is_its_kind_and_node_id() -> None:
    assert bus.fact_key(bus.SuspectFact("a" * 40, 1)) == (5, "a" * 40)
    assert bus.fact_key(bus.MemberFact("a" * 40, 1, "", 1, 2)) == (1, "a" * 40)


def test_each_kind_of_message_has_its_own_name() -> None:
    names = [layout.kind.kind for layout in codec._LAYOUTS.values() if layout.kind is not bus.ShardBatch]
    assert len(set(names)) == len(names)
    assert "" not in names


KIND_NAMES = {
    3: "ping",
    4: "pong",
    5: "ping-req",
    6: "vouch",
    7: "rumor",
    8: "receipt",
    9: "auth-req",
    10: "auth-ack",
    11: "update",
    14: "mfstart",
    15: "mfoffset",
    18: "ballots",
    19: "publish",
    20: "publish-ack",
    21: "view-req",
    22: "view",
    23: "auth-nack",
    24: "insync",
    25: "insync-ack",
    26: "hollow",
    27: "hollow-ack",
    29: "meet",
    30: "welcome",
    31: "sought",
    32: "mfask",
    33: "ceded",
    40: "migrating",
    41: "epoch-req",
    42: "epoch-ack",
    43: "auth-end",
    45: "publishshard",
    46: "migration",
    47: "owner-req",
    48: "owner-ack",
    70: "hello",
    71: "hello-ack",
    72: "first-layout",
    73: "meet-refused",
    74: "removed",
    60: "term-req",
    61: "term-ack",
    62: "poll",
    63: "report",
    64: "step",
    65: "change-req",
    66: "change-ack",
    80: "crash-req",
    81: "crash-ack",
    82: "voters",
    83: "voters-ack",
    84: "voters-propose",
    85: "voters-promise",
    86: "voters-state",
    87: "shared-req",
    88: "shared-ack",
    89: "chunk-req",
    90: "chunk",
    91: "edit-req",
    92: "edit-ack",
    100: "unstored",
    101: "last-write",
    110: "disk-check",
    111: "disk-checked",
    120: "id-check",
    121: "id-status",
    122: "id-in-use",
    123: "publish-loss",
    124: "publish-loss-ack",
}


def test_wire_numbers_and_kind_names_are_stable() -> None:
    """Other releases rely on the type numbers, and CLUSTER INFO, metrics and test scripts on the names."""
    assert {number: layout.kind.kind for number, layout in codec._LAYOUTS.items()} == KIND_NAMES
    assert bus.UnknownMessage.kind == "unknown"


def test_field_order_on_the_wire_is_stable() -> None:
    for message, body in (
        (bus.RestartedWithoutData(SENDER, 5), ""),
        (bus.RestartedWithoutDataAck(SENDER, 5, True), "01"),
        (bus.IndirectAck(SENDER, 5, SUBJECT), SUBJECT),
        (bus.AddressHint(SENDER, 5, SUBJECT, "h"), f"{SUBJECT} 01 68"),
        (bus.SlotsHandedOver(SENDER, 5, 0b110), "0001 0001 0002"),
        (bus.PublishAck(SENDER, 5, 1, 2), f"{1:016x} {2:016x}"),
        (bus.InSyncAck(SENDER, 5, 1, 2, True, 3, ()), f"{1:016x} {2:016x} 01 {3:016x} 00000000"),
        (bus.RumorAcks(SENDER, 5, 1, 2, (bus.RumorAck(True, 3),)), f"00000001 00000002 00000001 01 {3:016x}"),
        (
            bus.Rumors(SENDER, 5, 1, (bus.Rumor(bus.FailFact(SUBJECT, 2, 3, 4, 5), 6, 7),)),
            f"00000001 00000001 04 {SUBJECT} {2:016x} 00000003 {4:016x} 0001 05 00000006 {7:016x} 00",
        ),
        (
            bus.FailureReports(
                SENDER, 5, 1, 2, (bus.FailureReportGroup(3, (bus.FailureReport(SUBJECT, 4, 5, 6),)),)
            ),
            f"{1:016x} 00000002 00000001 0001 03 00000001 {SUBJECT} {4:016x} 00000005 00000006",
        ),
    ):
        assert codec.encode(message)[54:] == bytes.fromhex(body)
