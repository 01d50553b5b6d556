"""Finds the hottest slots, and the hottest and largest keys of a cluster, for `starling hot`."""

from __future__ import annotations

import heapq
import time
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from threading import Event

from starling.protocol.spread import ALL_SPREAD, Spread
from starling.tools.lib.client.connection import Client, checked, show
from starling.tools.lib.errors import AdminError
from starling.tools.lib.monitoring.sampling import Key, sample_requests
from starling.tools.lib.nodes.keyspace import count_in_slots, database_sizes, in_database, keys_in_slot
from starling.tools.lib.nodes.slot_usage import SlotStats, growth, has_metric, slot_stats
from starling.tools.lib.nodes.spread import spread_of
from starling.tools.lib.nodes.topology import Cluster, Member

_NODES_AT_ONCE = 64
_KEYS_PER_PIPELINE = 500
_LARGE_SLOTS = 16
"""If a primary has more keys than may be scanned, those of its largest slots are examined as well."""


@dataclass(frozen=True)
class HotSlot:
    """A slot and its load. The last three fields are None unless cluster-slot-stats-enabled is set."""

    slot: int
    node: str
    keys: int
    requests_per_s: float
    cpu_percent: float | None
    bytes_in_per_s: float | None
    bytes_out_per_s: float | None


@dataclass(frozen=True)
class NotableKey:
    """A hot or large key. `type` is "none" and `bytes` is 0 if the key does not exist."""

    key: bytes
    database: int
    slot: int
    node: str
    type: str
    bytes: int
    requests_per_s: float


@dataclass
class HotSpots:
    """The findings of `starling hot`. Its field names are those of the JSON output."""

    seconds: float
    sampled_requests: int = 0
    scanned_keys: int = 0
    total_keys: int = 0
    slots: list[HotSlot] = field(default_factory=list)
    hot_keys: list[NotableKey] = field(default_factory=list)
    large_keys: list[NotableKey] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)


def find_hot_spots(cluster: Cluster, duration_s: float, count: int, scan: int) -> HotSpots:
    """Measures the load for `duration_s`, examines up to `scan` keys of each primary, and returns the top
    `count` of each list. A node that fails or denies a command only causes a warning.
    """
    report = HotSpots(duration_s, warnings=list(cluster.lost.values()))
    before, started_s = _stats(cluster), time.monotonic()
    rates = _key_rates(cluster, duration_s, report)
    after, elapsed_s = _stats(cluster), time.monotonic() - started_s
    spread = _spread(cluster)
    requests = _by_slot(rates, spread)
    per_s = {
        name: {slot: value / elapsed_s for slot, value in growth(before, after, name).items()}
        for name in ("cpu-usec", "network-bytes-in", "network-bytes-out")
        if _all_have(cluster, after, name)
    }
    ranking = per_s.get("cpu-usec", requests)
    slots = heapq.nlargest(count, (slot for slot in ranking if ranking[slot]), key=ranking.__getitem__)
    hottest = heapq.nlargest(count, rates, key=rates.__getitem__)
    for member in cluster.primaries:
        client = cluster.client(member)
        try:
            own = [] if member.is_standalone else [slot for slot in slots if slot in member.slots]
            for slot, keys in zip(own, count_in_slots(client, own), strict=True):
                report.slots.append(_hot_slot(slot, member, keys, requests.get(slot, 0.0), per_s))
            hot = [key for key in hottest if spread.slot(key.database, key.name) in member.slots]
            report.hot_keys += _describe(client, hot, rates, spread)
            large = _largest_keys(client, _largest_slots(member, after), count, scan, report)
            report.large_keys += _describe(client, list(dict.fromkeys([*large, *hot])), rates, spread)
        except AdminError as error:
            report.warnings.append(f"keys were not examined: {error}")
    report.slots.sort(key=lambda each: (-ranking[each.slot], each.slot))
    report.hot_keys.sort(key=lambda each: (-each.requests_per_s, each.key))
    existing = [each for each in report.large_keys if each.bytes]
    report.large_keys = sorted(existing, key=lambda each: (-each.bytes, each.key))[:count]
    return report


def slot_loads(cluster: Cluster, duration_s: float) -> Mapping[int, float]:
    """Measures each slot's load: its CPU time if all primaries count it, and otherwise its request rate.

    Raises AdminError if a node cannot be measured, since its slots would look idle.
    """
    before = _stats(cluster)
    if _all_have(cluster, before, "cpu-usec"):
        time.sleep(duration_s)
        return growth(before, _stats(cluster), "cpu-usec")
    report = HotSpots(duration_s)
    rates = _key_rates(cluster, duration_s, report)
    if report.warnings:
        raise AdminError(f"{report.warnings[0]}. Set cluster-slot-stats-enabled to measure the load")
    return _by_slot(rates, _spread(cluster))


def _spread(cluster: Cluster) -> Spread:
    """Without shards, the hash slots show how the load would divide."""
    return (not cluster.is_standalone and spread_of(cluster.client(cluster.entry))) or ALL_SPREAD


def _stats(cluster: Cluster) -> SlotStats:
    found: SlotStats = {}
    for member in cluster.primaries:
        found |= slot_stats(cluster.client(member))
    return found


def _all_have(cluster: Cluster, stats: SlotStats, name: str) -> bool:
    return has_metric(stats, name) and all(
        name in stats.get(min(member.slots), {}) for member in cluster.primaries if member.slots
    )


def _key_rates(cluster: Cluster, duration_s: float, report: HotSpots) -> dict[Key, float]:
    """Samples all nodes, and returns the requests per second of each key. Replicas serve reads too."""
    rates: dict[Key, float] = defaultdict(float)
    stop = Event()
    with ThreadPoolExecutor(_NODES_AT_ONCE) as pool:
        try:
            futures = [
                pool.submit(
                    sample_requests,
                    cluster.client(member),
                    duration_s,
                    stop,
                    reads_only=not member.is_primary,
                )
                for member in cluster.members
            ]
            for future in futures:
                try:
                    sample = future.result()
                except AdminError as error:
                    report.warnings.append(f"requests were not sampled: {error}")
                    continue
                report.sampled_requests += sample.requests
                for key, rate in sample.rates().items():
                    rates[key] += rate
        finally:
            stop.set()
    return dict(rates)


def _by_slot(rates: Mapping[Key, float], spread: Spread) -> dict[int, float]:
    found: dict[int, float] = defaultdict(float)
    for key, rate in rates.items():
        found[spread.slot(key.database, key.name)] += rate
    return dict(found)


def _hot_slot(
    slot: int, owner: Member, keys: int, requests_per_s: float, per_s: Mapping[str, Mapping[int, float]]
) -> HotSlot:
    def metric(name: str, divisor: float = 1.0) -> float | None:
        return round(per_s[name].get(slot, 0.0) / divisor, 3) if name in per_s else None

    traffic = metric("network-bytes-in"), metric("network-bytes-out")
    return HotSlot(
        slot, show(owner.address), keys, round(requests_per_s, 1), metric("cpu-usec", 1e4), *traffic
    )


def _largest_slots(member: Member, stats: SlotStats) -> list[int]:
    sizes = {slot: size for slot in member.slots if (size := stats.get(slot, {}).get("memory-bytes"))}
    return heapq.nlargest(_LARGE_SLOTS, sizes, key=sizes.__getitem__)


def _largest_keys(
    client: Client, large_slots: list[int], count: int, scan: int, report: HotSpots
) -> list[Key]:
    """Returns the largest of about `scan` keys. Neither SCAN nor MEMORY USAGE counts as a use of a key, so
    eviction is not affected.
    """
    largest: Counter[Key] = Counter()
    sizes = database_sizes(client)
    report.total_keys += sum(sizes.values())
    for database, keys in sizes.items():
        budget, scanned = -(-scan * keys // sum(sizes.values())), 0
        for names in _candidates(client, database, budget, large_slots if 0 < budget < keys else []):
            replies = in_database(client, database, [("MEMORY", "USAGE", name) for name in names])
            for name, size in zip(names, replies, strict=True):
                if isinstance(size, int):
                    largest[Key(database, name)] = size
                elif size is not None and size.code == "NOPERM":
                    raise size
            largest = Counter(dict(largest.most_common(count)))
            scanned += len(names)
        report.scanned_keys += min(scanned, keys)
    return list(largest)


def _candidates(client: Client, database: int, budget: int, slots: Iterable[int]) -> Iterator[list[bytes]]:
    for slot in slots:
        yield keys_in_slot(client, database, slot, _KEYS_PER_PIPELINE)
    cursor = b"0"
    while budget > 0:
        request = ("SCAN", cursor, "COUNT", min(budget, _KEYS_PER_PIPELINE))
        ((cursor, names),) = checked(in_database(client, database, [request]))
        yield names
        budget = budget - len(names) if cursor != b"0" else 0


def _describe(
    client: Client, keys: Iterable[Key], rates: Mapping[Key, float], spread: Spread
) -> list[NotableKey]:
    found = []
    for key in keys:
        # Any error reply, such as ASK for a key that has just moved, leaves the field empty.
        kind, size = in_database(client, key.database, [("TYPE", key.name), ("MEMORY", "USAGE", key.name)])
        found.append(
            NotableKey(
                key=key.name,
                database=key.database,
                slot=spread.slot(key.database, key.name),
                node=show(client.address),
                type=kind.decode(errors="replace") if isinstance(kind, bytes) else "none",
                bytes=size if isinstance(size, int) else 0,
                requests_per_s=round(rates.get(key, 0.0), 1),
            )
        )
    return found
