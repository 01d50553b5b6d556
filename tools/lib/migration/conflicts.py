"""Compares and reports keys that exist on both the source and the target node of a slot migration.

Such a duplicate has two possible causes, and the nodes do not record which one applies:

- The reply to MIGRATE was lost, so the source kept its copy and went on serving it. That copy is the newer
  one.
- The key had moved, but a failover lost the source's MIGRATING state, and clients recreated the key at the
  source. Each copy then has writes that the other lacks.
"""

from __future__ import annotations

from collections.abc import Sequence
from enum import StrEnum
from typing import Any, NamedTuple

from starling.tools.lib.client.connection import Address, Arg, Client, ServerError, as_dict, checked, show
from starling.tools.lib.console.units import counted, first_few
from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes.keyspace import in_database

_KEYS_SHOWN = 100
_READS: dict[bytes, tuple[Arg, ...]] = {
    b"string": ("GET",),
    b"list": ("LRANGE", 0, -1),
    b"set": ("SMEMBERS",),
    b"hash": ("HGETALL",),
    b"zset": ("ZRANGE", 0, -1, "WITHSCORES"),
}
"""The command that reads each type. DUMP is unsuitable for comparing values, because its payload depends on
the encoding, the hash table order and the RDB version.
"""


class OnConflict(StrEnum):
    """Which copy to keep when a key differs between a migrating slot's owner and the node that imports the
    slot, and neither copy is provably older.
    """

    KEEP_BOTH = "keep-both"
    KEEP_OWNER = "keep-owner"
    KEEP_IMPORTER = "keep-importer"


class Conflict(NamedTuple):
    slot: int
    database: int
    key: bytes
    owner: Address
    importer: Address

    def __str__(self) -> str:
        database = f" in database {self.database}" if self.database else ""
        return (
            f"{repr(self.key)[1:]}{database} (slot {self.slot}, owner {show(self.owner)}, "
            f"importer {show(self.importer)})"
        )


class ConflictError(AdminError):
    """Some keys have different values on the source and the target of a slot migration. Both copies of each
    were kept, and their slots stay MIGRATING and IMPORTING.
    """

    def __init__(self, conflicts: Sequence[Conflict], entry: Address) -> None:
        self._count = len(conflicts)
        shown = self._shown = first_few(conflicts, _KEYS_SHOWN)
        super().__init__(
            f"these keys have two different copies, and neither is provably older: {shown}. Both "
            "copies were kept and their slots stay open; clients see the owner's copy. Read the importer's "
            f"after ASKING, then run `starling fix {show(entry)} --on-conflict keep-owner` or "
            "`--on-conflict keep-importer`"
        )

    def describe_loss(self, choice: OnConflict) -> str:
        loser = "importer" if choice is OnConflict.KEEP_OWNER else "owner"
        return f"This would delete the {loser}'s copy of {counted(self._count, 'key')}: {self._shown}."


def read_copy(client: Client, database: int, key: bytes) -> tuple[bytes, bool, Any] | None:
    """Reads a node's copy of a key for comparison, as (type, has a TTL, value). Returns None if it is
    missing.
    """
    try:
        kind, ttl_ms = _send_with_asking(client, database, ("TYPE", key), ("PTTL", key))
        if kind == b"none":
            return None
        command, *arguments = _READS.get(kind, ("DUMP",))
        (content,) = _send_with_asking(client, database, (command, key, *arguments))
    except ServerError as error:
        # A client has deleted the key, and perhaps created another, since it was listed.
        if error.code in ("ASK", "WRONGTYPE"):
            return None
        raise
    if kind == b"set":
        content = set(content)
    elif kind == b"hash":
        content = as_dict(content)
    return kind, ttl_ms >= 0, content


def _send_with_asking(client: Client, database: int, *requests: Sequence[Arg]) -> list[Any]:
    asking = [each for request in requests for each in (("ASKING",), request)]
    return checked(in_database(client, database, asking))[1::2]
