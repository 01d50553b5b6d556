"""Finds out which of a request's keys are on this node while their slot moves key by key."""

from __future__ import annotations

from itertools import pairwise

from starling.cluster.engine.command_table import CommandEntry
from starling.cluster.server.selection import database_index
from starling.cluster.server.server import Server
from starling.cluster.session.session import Session

Commands = list[tuple[CommandEntry, list[bytes]]]


def database_keys(session: Session, commands: Commands) -> list[tuple[int, bytes]]:
    """Returns each key of a request or transaction once, with the database in which it is used."""
    database = session.database
    found: dict[tuple[int, bytes], None] = {}
    for entry, argv in commands:
        if entry.name == "select":
            database = database_index(argv[1])  # It was checked before it was queued.
        elif entry.is_keyed:
            found |= {(database, key): None for key in entry.spec.keys(argv)}
    return list(found)


def count_keys(server: Server, session: Session, slot: int, commands: Commands) -> tuple[int, int]:
    """Returns how many keys the commands use in an open slot, and how many may be on the other node."""
    if len(server.databases) > 1 and _crosses_databases(session, commands):
        return 2, 1  # As in Valkey, they get TRYAGAIN until the slot has moved.
    keys = database_keys(session, commands)
    if session.queue_selects and commands[0][0].is_queued:
        return len(keys), 0  # EXEC looks for the keys in the database that is selected by then.
    # A key whose MIGRATE had an unknown outcome (see in_doubt.py) is served here even if it is missing,
    # because the target's copy may be stale.
    in_doubt = server.slot_state.in_doubt.by_slot.get(slot, ())
    absent = [(index, key) for index, key in keys if server.databases[index].peek(key) is None]
    # ASK has said nothing about the keys of a database that a script selects, so the target must have them.
    is_reselected: bool = session.database != session.context.client.database
    return len(keys) + is_reselected, len([1 for each in absent if each not in in_doubt])


def _crosses_databases(session: Session, commands: Commands) -> bool:
    selected = b"%d" % session.database
    for entry, argv in commands:
        if entry.name == "select":
            selected = argv[1]
        options = pairwise(argv[3:]) if entry.name == "copy" else ()
        if entry.name == "move" or any(name.upper() == b"DB" and db != selected for name, db in options):
            return True
    return False
