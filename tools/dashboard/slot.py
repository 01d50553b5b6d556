"""Collects the details of one slot for the dashboard: its keys, how many were used recently, and the key
counts of the adjacent slots.
"""

from __future__ import annotations

import re
from contextlib import closing
from typing import Any

from starling.protocol.keyslot import key_slot
from starling.tools.dashboard.key_search import find_key, owner_of, parse_key
from starling.tools.lib.client.connection import Client, show
from starling.tools.lib.console.quoting import quoted
from starling.tools.lib.errors import AdminError
from starling.tools.lib.live.monitor import ClusterMonitor
from starling.tools.lib.nodes.keyspace import count_in_slots, counts_by_database, in_database, keys_in_slot
from starling.tools.lib.nodes.slot_usage import measured_bytes
from starling.tools.lib.nodes.slots import SLOT_COUNT

_KEYS_MAX = 100
_NAME_BYTES_MAX = 4096
"""A key can have 512 MB, which would hang the page."""
_RECENT_S = 10
_NEIGHBOURS_PER_SIDE = 20


def inspect_slot(monitor: ClusterMonitor, text: str) -> dict[str, Any]:
    """Queries a slot's primary, and returns the slot's details as JSON data. Raises AdminError.

    `text` is a slot number or else a key, which is then looked up too. Idle time is sampled from at most
    100 keys, and so is the memory if the node cannot measure the whole slot.
    """
    if monitor.is_standalone:
        raise AdminError("A standalone node has no slots")
    is_slot = re.fullmatch("0|[1-9][0-9]{0,4}", text) and int(text) < SLOT_COUNT
    key = None if is_slot else parse_key(text)
    slot = int(text) if key is None else key_slot(key)
    owner = owner_of(monitor, slot)
    around = range(max(0, slot - _NEIGHBOURS_PER_SIDE), min(SLOT_COUNT, slot + _NEIGHBOURS_PER_SIDE + 1))
    with closing(monitor.client(owner)) as client:
        counts = count_in_slots(client, around)
        keys, sizes, idle = _sample(client, slot)
        whole = measured_bytes(client, [slot])
        sought = key is not None and {"name": _shown(key), "slot": slot} | find_key(monitor, client, key)
    idle_s = [seconds for seconds in idle if isinstance(seconds, int)]
    measured = [size for size in sizes if isinstance(size, int)]
    count = counts[slot - around.start]
    sampled = sum(measured) * count // len(measured) if measured else None if count else 0
    return {
        "slot": slot,
        "owner": show(owner.address),
        "keys": count,
        "asked": len(keys),
        "bytes": whole[slot] if whole else sampled,
        "used_lately": sum(seconds <= _RECENT_S for seconds in idle_s) if idle_s or not keys else None,
        "some": keys,
        "key": sought or None,
        "around": [
            (each, count if each in owner.slots else None) for each, count in zip(around, counts, strict=True)
        ],
    }


def _shown(key: bytes) -> str:
    more = len(key) - _NAME_BYTES_MAX
    return quoted(key[:_NAME_BYTES_MAX]) + (f" and {more:,} more bytes" if more > 0 else "")


def _sample(client: Client, slot: int) -> tuple[list[tuple[str, int]], list[Any], list[Any]]:
    """Returns some keys of a slot with their databases, and the replies with their sizes and idle times.

    A reply may be an error: a key may be gone by now, the cluster may be down, and OBJECT IDLETIME fails
    under an LFU policy.
    """
    labels: list[tuple[str, int]] = []
    sizes, idle = [], []
    for database, [count] in counts_by_database(client, [slot]).items():
        keys = keys_in_slot(client, database, slot, min(count, _KEYS_MAX - len(labels)))
        labels += ((_shown(key), database) for key in sorted(keys))
        sizes += in_database(client, database, [("MEMORY", "USAGE", key) for key in keys])
        idle += in_database(client, database, [("OBJECT", "IDLETIME", key) for key in keys])
    return labels, sizes, idle
