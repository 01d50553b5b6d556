"""Tests the CLUSTER subcommands for slot assignment and for the keys in a slot."""

from __future__ import annotations

from starling.protocol.keyslot import key_slot
from starling.protocol.resp.types import ErrorReply
from tests.support.local import Local


def test_slots_can_be_unassigned_and_assigned() -> None:
    local = Local(cluster=True)
    core = local.server.core
    assert core is not None
    assert local.call("CLUSTER", "DELSLOTSRANGE", "0", "99", "200", "299") == b"OK"
    assert core.queries.slot_ranges(core.me.node_id) == [(100, 199), (300, 16383)]
    assert local.call("CLUSTER", "DELSLOTS", "5") == ErrorReply(b"ERR Slot 5 is already unassigned")
    assert local.call("CLUSTER", "ADDSLOTS", "5", "6") == b"OK"
    assert local.call("CLUSTER", "ADDSLOTSRANGE", "7", "9") == b"OK"
    assert core.queries.slot_ranges(core.me.node_id)[0] == (5, 9)
    assert local.call("CLUSTER", "FLUSHSLOTS") == b"OK"
    assert core.queries.slots_assigned() == 0


def test_repeated_slot_ranges_fail_at_the_first_duplicate() -> None:
    local = Local(cluster=True)
    everything = ["0", "16383"] * 2000
    error_reply = ErrorReply(b"ERR Slot 0 specified multiple times")
    assert local.call("CLUSTER", "DELSLOTSRANGE", *everything) == error_reply


def test_slots_are_not_flushed_while_there_are_keys() -> None:
    local = Local(cluster=True)
    local.call("SET", "k", "v")
    error_reply = ErrorReply(b"ERR DB must be empty to perform CLUSTER FLUSHSLOTS.")
    assert local.call("CLUSTER", "FLUSHSLOTS") == error_reply


def test_keys_of_a_slot() -> None:
    local = Local(cluster=True)
    for name in ("{a}1", "{a}2", "{a}3", "b"):
        local.call("SET", name, "v")
    slot = key_slot(b"a")
    assert local.call("CLUSTER", "KEYSLOT", "{a}1") == slot
    assert local.call("CLUSTER", "COUNTKEYSINSLOT", slot) == 3
    found = local.call("CLUSTER", "GETKEYSINSLOT", slot, 2)
    assert isinstance(found, list)
    assert len(found) == 2
    assert set(map(bytes, found)) < {b"{a}1", b"{a}2", b"{a}3"}  # type: ignore[arg-type]
    assert local.call("CLUSTER", "GETKEYSINSLOT", slot, 0) == []


def test_the_keys_of_a_hidden_slot_are_neither_listed_nor_flushed() -> None:
    local = Local(cluster=True)
    local.call("SET", "{06S}1", "v")
    local.server.databases[0].hide_slot(0)
    assert local.call("CLUSTER", "COUNTKEYSINSLOT", 0) == 0
    assert local.call("CLUSTER", "GETKEYSINSLOT", 0, 10) == []
    assert local.call("CLUSTER", "FLUSHSLOT", 0) == b"OK"
    local.server.databases[0].reveal_slot(0)
    assert local.call("CLUSTER", "GETKEYSINSLOT", 0, 10) == [b"{06S}1"]
