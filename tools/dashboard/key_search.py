"""Looks up the key that a user has typed into the dashboard."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import closing
from typing import Any

from starling.protocol.keyslot import key_slot
from starling.protocol.resp.inline import split_args
from starling.protocol.spread import ALL_SPREAD, HOME_SLOT
from starling.tools.lib.client.connection import Client, ServerError, checked
from starling.tools.lib.errors import AdminError
from starling.tools.lib.live.monitor import ClusterMonitor
from starling.tools.lib.nodes.keyspace import databases, in_database
from starling.tools.lib.nodes.spread import spread_of
from starling.tools.lib.nodes.topology import Member, view


def parse_key(text: str) -> bytes:
    """A name in double quotes is unescaped as redis-cli does. Any other text is the name itself."""
    args = split_args(text.encode()) if text.lstrip().startswith('"') else None
    return args[0] if args and len(args) == 1 else text.encode()


def find_key(monitor: ClusterMonitor, owner: Client, key: bytes) -> dict[str, Any]:
    """Returns the key's `types` by database, or the `error` that leaves its existence unknown. `owner` has
    its hash slot. If there are other shards, the whole databases are listed apart, in `whole`.
    """
    try:
        spread = spread_of(owner) or ALL_SPREAD  # With one shard, `owner` has every database.
        replies = _types(owner, key, spread.__contains__)
        asks = [each for each in replies.values() if isinstance(each, ServerError) and each.code == "ASK"]
        if asks:  # The slot is migrating, so the target may have the key.
            with closing(monitor.client(_importer(monitor, owner, key))) as target:
                moved = _types(target, key, spread.__contains__, ("ASKING",))
            replies = moved | {at: each for at, each in replies.items() if each not in asks}
        found = {"types": _existing(replies)}
        if spread.has_whole:
            with closing(monitor.client(owner_of(monitor, HOME_SLOT))) as home:
                found["whole"] = _existing(_types(home, key, lambda at: at not in spread))
    except AdminError as error:
        return {"error": error.reply if isinstance(error, ServerError) else str(error)}
    return found


def owner_of(monitor: ClusterMonitor, slot: int) -> Member:
    if owner := next((member for member in monitor.members if slot in member.slots), None):
        return owner
    raise AdminError(f"No node serves slot {slot}")


def _existing(replies: dict[int, Any]) -> list[tuple[int, str]]:
    checked([*replies.values()])
    return [(at, each.decode()) for at, each in sorted(replies.items()) if each != b"none"]


def _importer(monitor: ClusterMonitor, owner: Client, key: bytes) -> Member:
    target_id = view(owner)[0].migrating.get(key_slot(key))
    if member := next((each for each in monitor.members if each.id == target_id), None):
        return member
    raise AdminError("its slot has just moved")


def _types(
    client: Client, key: bytes, is_wanted: Callable[[int], bool], *first: tuple[str]
) -> dict[int, Any]:
    wanted = filter(is_wanted, databases(client))
    return {at: in_database(client, at, [*first, ("TYPE", key)])[-1] for at in wanted}
