"""Decides whether one address refuses a request on a sharded cluster.

The routing turns the answer into an error. In a whole database, a node records it for SHARDLOG instead, and
so do the scripts and handlers that have a rule of their own, at the place where shards refuse.
"""

from __future__ import annotations

from hashlib import sha1
from typing import Final

from starling.cluster.engine.command_table import CommandEntry, CommandTable, is_custom
from starling.cluster.server.server import Server
from starling.cluster.server.shard_log import TEXT_BYTES_MAX
from starling.cluster.session.session import SEVERAL_SLOTS, Session
from starling.cluster.spec import shard_limits as limits
from starling.cluster.spec.shard_limits import CROSS_SLOT, MULTI_SET, SPLIT, SPLITTABLE
from starling.protocol.keyslot import key_slot

_SEVERAL_SLOTS = SEVERAL_SLOTS
_CROSS_SLOT, _MULTI_SET, _SPLIT, _SPLITTABLE = CROSS_SLOT, MULTI_SET, SPLIT, SPLITTABLE
"""C constants in the compiled build."""

_UNROUTED_TRACKING: Final = frozenset((b"bcast", b"redirect"))


def slots_kind(entry: CommandEntry) -> str:
    """Returns the kind of a command whose keys are in several slots."""
    if entry.name not in _SPLITTABLE:
        return _CROSS_SLOT
    return _MULTI_SET if entry.key_step > 1 else _SPLIT


def command_kind(entry: CommandEntry, argv: list[bytes], is_in_transaction: bool) -> str:
    """Returns why a request is refused whatever its slots are, or an empty string."""
    name = entry.name
    if name in limits.ALWAYS_REFUSED:
        return limits.ALWAYS_REFUSED[name]
    if entry.is_keyed and name != "sunsubscribe":
        return ""
    if is_in_transaction and entry.is_queued and name not in limits.IN_TRANSACTIONS:
        return limits.KEYLESS_IN_MULTI
    if name == "client|tracking":
        return limits.TRACKING if _is_unrouted_tracking(argv) else ""
    return limits.CUSTOM if is_custom(entry.spec) else ""


def _is_unrouted_tracking(argv: list[bytes]) -> bool:
    """The value of PREFIX may look like these options, but PREFIX needs BCAST anyway."""
    return argv[2].lower() == b"on" and not _UNROUTED_TRACKING.isdisjoint([each.lower() for each in argv[3:]])


def log_command(server: Server, session: Session, entry: CommandEntry, argv: list[bytes]) -> None:
    """Takes a request, or a command that EXEC runs, whose entry says that it may be refused."""
    if server.is_spread(session.database):
        return
    kind = command_kind(entry, argv, session.queue is not None)
    if kind:
        server.shard_log.add(kind, entry.name, session, [])


def log_slots(server: Server, session: Session, entry: CommandEntry, argv: list[bytes]) -> None:
    """Takes a request that has used several slots, which need not be those of its own keys."""
    kind = slots_kind(entry)
    script = b""
    if kind is _CROSS_SLOT:
        if entry.slot(argv) != _SEVERAL_SLOTS or entry.name == "sunsubscribe":
            return
        if entry.runs_scripts:
            script = _script_name(server, entry.name, argv[1])
    if not server.shard_log.count(kind, entry.name, session.database, script):
        server.shard_log.add(kind, entry.name, session, _in_two_slots(entry.keys(argv)), script)


def _script_name(server: Server, command: str, argument: bytes) -> bytes:
    """Returns a script's SHA1, or a function's name."""
    if command not in ("eval", "eval_ro"):
        return argument[:TEXT_BYTES_MAX]
    cached = server.scripting.scripts.find_by_source(argument)
    return sha1(argument).hexdigest().encode() if cached is None else cached.name


def log_queued(server: Server, table: CommandTable, session: Session) -> None:
    """Takes a transaction across slots before it runs."""
    assert session.queue is not None
    kind = limits.WATCH if session.watched else limits.TRANSACTION
    is_counted = server.shard_log.count(kind, "exec", session.database, b"")
    keys = [] if is_counted else [key for _, key in session.watched]
    for argv in session.queue:
        entry = table.find(argv)
        assert entry is not None  # it was found when it was queued
        if entry.may_cross_slots and slots_kind(entry) is _CROSS_SLOT:
            log_slots(server, session, entry, argv)
        if not is_counted:
            keys += entry.keys(argv)
    if not is_counted:
        server.shard_log.add(kind, "exec", session, _in_two_slots(keys))


def _in_two_slots(keys: list[bytes]) -> list[bytes]:
    for key in keys:
        if key_slot(key) != key_slot(keys[0]):
            return [keys[0], key]
    return keys
