"""Tests the commands that only newer Redis and Valkey servers put in a replication stream or an AOF."""

from __future__ import annotations

import pytest

from starling.cluster.engine.peer_commands import is_translated
from starling.protocol.keyslot import key_slot
from starling.protocol.resp.types import ErrorReply
from tests.support.local import Local

SLOT = key_slot(b"b")


@pytest.mark.parametrize("source", ["apply", "replay"])
@pytest.mark.parametrize("text", [f"TRIMSLOTS RANGES 2 0 1 {SLOT} {SLOT}", f"cluster flushslot {SLOT} ASYNC"])
def test_slots_are_emptied_in_all_databases(text: str, source: str, local: Local) -> None:
    before = [f"SET {{b}}{number} 1" for number in range(1001)]
    for each in (*before, "SET a 1", "SELECT 2", "SET b 1 PXAT 1", "SELECT 1", text, "SET after 1"):
        getattr(local.engine, source)(each.encode().split())
    assert [len(database) for database in local.server.databases[:3]] == [1, 1, 0]
    assert isinstance(local.call(*text.split()), ErrorReply)


@pytest.mark.parametrize(
    "text",
    [
        "TRIMSLOTS",
        "TRIMSLOTS RANGES 0",
        "TRIMSLOTS RANGES 1 5",
        "TRIMSLOTS RANGES 1 5 4",
        "TRIMSLOTS RANGES 1 0 16384",
        "TRIMSLOTS SLOTS 1 0 1",
        "CLUSTER",
        "CLUSTER FLUSHSLOT",
        "CLUSTER FLUSHSLOT x",
        "LSET list 7 x",
    ],
)
def test_a_malformed_command_stays_an_error(text: str) -> None:
    assert not is_translated(text.encode().split())
