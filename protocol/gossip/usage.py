"""What a node reports about its size and load, and how much the coordinator asks it to move."""

from __future__ import annotations

from enum import IntEnum
from typing import Final

from starling.protocol.gossip.fields import FLAG, U64, enumeration, record
from starling.protocol.values import value


class Metric(IntEnum):
    """The unit in which shards are compared."""

    SLOTS = 0
    MEMORY = 1
    LOAD = 2


@value
class Usage:
    """A node's size and load.

    `data_bytes` is the memory of its keys, and `used_bytes` the memory that counts toward `maxmemory`, which
    is 0 without a limit. `load` is the CPU time of its commands, in microseconds per second.
    """

    keys: int = 0
    data_bytes: int = 0
    used_bytes: int = 0
    maxmemory: int = 0
    load: int = 0


@value
class Move:
    """The size of a slot migration. The source chooses the slots, because only it knows their sizes.

    The slots should add up to `amount` in the unit of `metric`, and must hold at most `max_bytes` of data.
    The source keeps at least one slot unless `may_empty` is set.
    """

    metric: Metric = Metric.SLOTS
    amount: int = 0
    max_bytes: int = 0
    may_empty: bool = False


NO_USAGE: Final = Usage()
NO_MOVE: Final = Move()

USAGE: Final = record(
    Usage, {"keys": U64, "data_bytes": U64, "used_bytes": U64, "maxmemory": U64, "load": U64}
)
MOVE: Final = record(
    Move, {"metric": enumeration(Metric), "amount": U64, "max_bytes": U64, "may_empty": FLAG}
)
