"""Records that replicate and persist slot migration state, in the replication stream, the AOF and RDB files.

A record travels as `REPLCONF capa slot-state:<JSON>`. Redis and Valkey ignore a capability that they do not
know, so they can still replicate from this node and load its files. An RDB file has one record with the whole
state in the auxiliary field `slot-state`, which they ignore as well.

The JSON object may have these members; unknown ones are ignored:

- marks, {slot: [kind, node id]}: the slot is migrating to or importing from that node; null makes it stable.
- doubt, {slot: [key, ...]}: the migration's target may have a stale copy of these keys (bytes as Latin-1).
- resolved, {slot: [key, ...]}: the target no longer has a stale copy of these keys.
- databases, {number: {doubt, resolved}}: the same for keys outside database 0. They are kept apart, because
  a node that knows only database 0 would take them for its own.
- fences, {slot: token}: the newest restore token from the migration's source, used to reject delayed
  RESTOREs.
- claim, [node id, version, config epoch, shard id, slots]: the slots that the primary owns, as ranges or hex.
- migrations, text: replaces all records of atomic slot migrations (cluster/core/data/migration_records.py).
- owners, [claim, ...]: the claims of the nodes that have taken slots from the primary.
- save, number: replicas are to write the keys from other shards to disk (cluster/node/migration/saving.py).
- import, text: the stage of `starling import`, or "" once it has ended (commands/cluster/importing.py).
- spread, [cluster id, term:number:databases]: the spread databases (protocol/spread.py). The slots of marks
  and migrations concern only those.
"""

from __future__ import annotations

import json
from dataclasses import field
from typing import Any, Final

from starling.protocol.gossip import slotset
from starling.protocol.gossip.messages import ClaimFact
from starling.protocol.spread import DatedSpread, parse_dated_spread
from starling.protocol.values import mutable

PREFIX: Final = b"slot-state:"
RDB_FIELD: Final = b"slot-state"

DatabaseKey = tuple[int, bytes]
"""A database's index and a key's name."""


@mutable
class SlotRecord:
    """A change to a primary's slot migration state, such as MIGRATING and IMPORTING flags, for replicas and
    files.

    The module docstring describes the fields. The whole state is sent as a change to an empty state.
    """

    marks: dict[int, tuple[str, str] | None] = field(default_factory=dict)
    doubt: dict[int, list[DatabaseKey]] = field(default_factory=dict)
    resolved: dict[int, list[DatabaseKey]] = field(default_factory=dict)
    restore_tokens: dict[int, str] = field(default_factory=dict)
    claim: ClaimFact | None = None
    migrations: str | None = None
    owners: tuple[ClaimFact, ...] = ()
    save: int = 0
    import_stage: str | None = None
    spread: DatedSpread | None = None
    cluster_id: str = ""


def is_record(argv: list[bytes]) -> bool:
    """Returns whether a REPLCONF command carries slot migration state: `REPLCONF capa slot-state:<JSON>`."""
    return len(argv) == 3 and argv[2].startswith(PREFIX)


def has_only_claim(data: bytes) -> bool:
    """Returns whether an encoded record changes nothing that is saved with the data."""
    return data.startswith(PREFIX + b'{"claim":') and data.count(b'":') == 1


def to_command(record: SlotRecord) -> list[bytes]:
    return [b"REPLCONF", b"capa", encode(record)]


def encode(record: SlotRecord) -> bytes:
    members: dict[str, object] = {"marks": record.marks, "fences": record.restore_tokens, "save": record.save}
    databases: dict[int, dict[str, dict[int, list[str]]]] = {}
    for name, table in (("doubt", record.doubt), ("resolved", record.resolved)):
        for slot, keys in table.items():
            for database, key in keys:
                by_slot = databases.setdefault(database, {}).setdefault(name, {})
                by_slot.setdefault(slot, []).append(key.decode("latin-1"))
    members |= databases.pop(0, {})
    members["databases"] = databases
    if record.claim is not None:
        members["claim"] = _claim_fields(record.claim)
    members["owners"] = [_claim_fields(claim) for claim in record.owners]
    present = {name: member for name, member in members.items() if member}
    if record.migrations is not None:
        present["migrations"] = record.migrations
    if record.import_stage is not None:
        present["import"] = record.import_stage
    if record.spread is not None:
        present["spread"] = record.cluster_id, str(record.spread)
    return PREFIX + json.dumps(present, separators=(",", ":")).encode()


def _claim_fields(claim: ClaimFact) -> list[object]:
    ranges = slotset.few_ranges(claim.slots)
    slots = f"{claim.slots:x}" if ranges is None else ranges
    return [claim.node_id, claim.version, claim.config_epoch, claim.shard_id, slots]


def decode(data: bytes) -> SlotRecord:
    """Parses a `slot-state:<JSON>` record of slot migration state. Raises ValueError if it is malformed."""
    try:
        members = json.loads(data.removeprefix(PREFIX))
        marks = members.get("marks", {}).items()
        return SlotRecord(
            {_slot(slot): None if mark is None else (str(mark[0]), str(mark[1])) for slot, mark in marks},
            _keys(members, "doubt"),
            _keys(members, "resolved"),
            {_slot(slot): str(token) for slot, token in members.get("fences", {}).items()},
            _claim(*members["claim"]) if "claim" in members else None,
            str(members["migrations"]) if "migrations" in members else None,
            tuple(_claim(*fields) for fields in members.get("owners", ())),
            abs(int(members.get("save", 0))),
            str(members["import"]) if "import" in members else None,
            parse_dated_spread(members["spread"][1]) if "spread" in members else None,
            str(members["spread"][0]) if "spread" in members else "",
        )
    except (TypeError, AttributeError, LookupError, OverflowError, RecursionError) as error:
        raise ValueError(f"malformed slot record: {error}") from error


def _slot(number: str | int) -> int:
    slot = int(number)
    if not 0 <= slot < slotset.SLOTS:
        raise ValueError(f"invalid slot {slot}")
    return slot


def _keys(members: dict[str, Any], name: str) -> dict[int, list[DatabaseKey]]:
    table: dict[int, list[DatabaseKey]] = {}
    for number, part in (("0", members), *members.get("databases", {}).items()):
        if (database := int(number)) < 0:
            raise ValueError(f"invalid database {database}")
        for slot, keys in part.get(name, {}).items():
            table.setdefault(_slot(slot), []).extend((database, key.encode("latin-1")) for key in keys)
    return table


def _claim(node_id: str, version: int, config_epoch: int, shard_id: str, slots: Any) -> ClaimFact:
    if isinstance(slots, str):
        mask = int(slots, 16) & slotset.ALL_SLOTS
    else:
        mask = slotset.from_ranges((_slot(first), _slot(last)) for first, last in slots)
    if min(version, config_epoch) < 0 or len(bytes.fromhex(shard_id)) not in (0, 20):
        raise ValueError("invalid claim")
    return ClaimFact(str(node_id), int(version), int(config_epoch), "", mask, shard_id)
