"""The owner's side of MGET, EXISTS and TOUCH from standalone-port, which name all of a shard's keys at once.

They are the only requests that span slots in a sharded cluster.
"""

from __future__ import annotations

from typing import Final

from starling.cluster.engine.command_table import CommandEntry
from starling.cluster.server.slot_stats import SlotStats
from starling.cluster.session.session import Session
from starling.cluster.spec.shard_limits import SPLIT_READS
from starling.protocol.keyslot import key_slot
from starling.protocol.resp.primitives import command_bytes
from starling.protocol.resp.types import Reply

_SHORT_REPLY_BYTES: Final = 4


def is_split_read(session: Session, entry: CommandEntry) -> bool:
    """Returns whether the request's keys may be in several slots."""
    return entry.name in SPLIT_READS and session.origin.stream is not None


def serves_all(serving: bytearray, argv: list[bytes]) -> bool:
    for index in range(1, len(argv)):  # noqa: SIM110 - a generator is slow
        if not serving[key_slot(argv[index])]:
            return False
    return True


def count_by_slot(stats: SlotStats, argv: list[bytes], reply: Reply, spent_ns: int) -> None:
    """Counts the request as one for each key, with equal shares of its time."""
    for index in range(1, len(argv)):
        key, value = argv[index], reply[index - 1] if isinstance(reply, list) else None
        reply_bytes = command_bytes([value]) if type(value) is bytes else _SHORT_REPLY_BYTES
        stats.add(key_slot(key), spent_ns // (len(argv) - 1), command_bytes([argv[0], key]), reply_bytes)
