"""Measures the keys, memory and load of a primary's slots, on any server."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from contextlib import suppress
from typing import NamedTuple

from starling.tools.lib.client.connection import Client, ServerError, checked, info, show
from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes.keyspace import count_in_database, count_in_slots, database_sizes, in_database
from starling.tools.lib.nodes.slots import SLOT_COUNT

SlotStats = dict[int, dict[str, int]]
"""The metrics of CLUSTER SLOT-STATS, by slot and name."""

_TIMEOUT_S = 5.0
"""A reply with thousands of slots can take a busy node longer than the dashboard waits for a poll."""
_KEYS_PER_MEASUREMENT = 10_000
"""A node serves no other client while it measures, so it is asked for about this many keys at a time."""
_SAMPLED_KEYS = 8
"""If a node cannot measure its slots, a slot's size is estimated from this many of its keys."""
_SLOTS_PER_PIPELINE = 256
_AVERAGED_KEYS_MIN = 10_000
"""`used_memory_dataset` includes a megabyte or two that no key uses, which distorts the average of fewer."""


class Volume(NamedTuple):
    """A number of keys, and their size in bytes."""

    keys: int = 0
    size: int = 0

    def scaled(self, factor: float) -> Volume:
        return Volume(round(self.keys * factor), round(self.size * factor))


def total(volumes: Collection[Volume]) -> Volume:
    return Volume(sum(each.keys for each in volumes), sum(each.size for each in volumes))


def slot_stats(client: Client, first: int = 0, last: int = SLOT_COUNT - 1, *options: str) -> SlotStats:
    """Returns CLUSTER SLOT-STATS for a node's slots, or {} if the node lacks or denies the command."""
    try:
        reply = client.call(
            "CLUSTER", "SLOT-STATS", "SLOTSRANGE", first, last, *options, timeout_s=_TIMEOUT_S
        )
    except ServerError:
        return {}
    try:
        return {
            int(slot): {name.decode(): int(value) for name, value in zip(row[::2], row[1::2], strict=True)}
            for slot, row in reply
        }
    except (ValueError, TypeError, AttributeError) as error:
        raise AdminError(f"{show(client.address)} sent an invalid CLUSTER SLOT-STATS reply") from error


def has_metric(stats: SlotStats, name: str) -> bool:
    return name in next(iter(stats.values()), {})


def growth(before: SlotStats, after: SlotStats, name: str) -> dict[int, int]:
    """Returns how much a counter has grown in each slot. A counter that was reset meanwhile counts from 0."""
    found = {}
    for slot, metrics in after.items():
        old, new = before.get(slot, {}).get(name, 0), metrics.get(name, 0)
        found[slot] = new - old if new >= old else new
    return found


def key_counts(client: Client, slots: Collection[int]) -> dict[int, int]:
    ordered = sorted(slots)
    return dict(zip(ordered, count_in_slots(client, ordered), strict=True))


def rough_volumes(client: Client, slots: Collection[int]) -> dict[int, Volume]:
    """Returns each slot's number of keys and their size. On a node with many keys that cannot measure them,
    all count as equally large.
    """
    keys = sum(database_sizes(client).values())
    if not keys:
        return dict.fromkeys(slots, Volume())
    stats = _stats_around(client, slots)
    if has_metric(stats, "key-count"):
        counts = {slot: stats.get(slot, {}).get("key-count", 0) for slot in slots}
    else:
        counts = key_counts(client, slots)
    sizes = _measure(client, slots, stats)
    if sizes is None and keys < _AVERAGED_KEYS_MIN:
        with suppress(ServerError):  # The user may lack the permission for MEMORY USAGE.
            sizes = _sampled_bytes(client, [slot for slot, count in counts.items() if count])
    if sizes is not None:
        return {slot: Volume(count, sizes.get(slot, 0)) for slot, count in counts.items()}
    average = int(info(client, "memory").get("used_memory_dataset", 0)) / keys
    return {slot: Volume(count, round(count * average)) for slot, count in counts.items()}


def memory_bytes(client: Client, slots: Collection[int]) -> dict[int, int]:
    """Returns the memory that each slot uses, as measured by the node or else from a sample of its keys."""
    return measured_bytes(client, slots) or _sampled_bytes(client, slots)


def measured_bytes(client: Client, slots: Collection[int]) -> dict[int, int] | None:
    """Returns the memory of all keys in each slot, or None if the node cannot measure it.

    Redis lacks WITHMEMORY, but reports the memory if cluster-slot-stats-enabled is set.
    """
    return _measure(client, slots, _stats_around(client, slots))


def _stats_around(client: Client, slots: Collection[int]) -> SlotStats:
    return slot_stats(client, min(slots), max(slots)) if slots else {}


def _measure(client: Client, slots: Collection[int], stats: SlotStats) -> dict[int, int] | None:
    for first, last in list(_batches(stats)):
        if not (measured := slot_stats(client, first, last, "WITHMEMORY")):
            break
        stats |= measured
    if not stats or not all("memory-bytes" in metrics for metrics in stats.values()):
        return None
    return {slot: stats.get(slot, {}).get("memory-bytes", 0) for slot in slots}


def _batches(stats: SlotStats) -> Iterator[tuple[int, int]]:
    """Yields ranges that cover the slots, each with one slot or at most _KEYS_PER_MEASUREMENT keys."""
    first, keys = min(stats, default=0), 0
    for slot in sorted(stats):
        count = stats[slot].get("key-count", 0)
        if keys and keys + count > _KEYS_PER_MEASUREMENT:
            yield first, slot - 1
            first, keys = slot, 0
        keys += count
    if stats:
        yield first, max(stats)


def _sampled_bytes(client: Client, slots: Collection[int]) -> dict[int, int]:
    found = dict.fromkeys(sorted(slots), 0)
    ordered = list(found)
    for database in database_sizes(client):
        for start in range(0, len(ordered), _SLOTS_PER_PIPELINE):
            some = ordered[start : start + _SLOTS_PER_PIPELINE]
            for slot, size in zip(some, _sample_sizes(client, database, some), strict=True):
                found[slot] += size
    return found


def _sample_sizes(client: Client, database: int, slots: list[int]) -> list[int]:
    counts = count_in_database(client, database, slots)
    listing = [("CLUSTER", "GETKEYSINSLOT", slot, _SAMPLED_KEYS) for slot in slots]
    samples = checked(in_database(client, database, listing))
    requests = [("MEMORY", "USAGE", key) for keys in samples for key in keys]
    sizes = iter(checked(in_database(client, database, requests)))
    return [
        count * sum(next(sizes) or 0 for _ in keys) // max(len(keys), 1)
        for count, keys in zip(counts, samples, strict=True)
    ]
