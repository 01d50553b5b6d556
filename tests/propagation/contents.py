"""Describes a node's data in plain values, whatever their encoding."""

from __future__ import annotations

from starling.cluster.server.server import Server
from starling.cluster.store.values.expiring_hash import ExpiringHash
from starling.cluster.store.values.hash import Hash
from starling.cluster.store.values.hyperloglog import is_sketch
from starling.cluster.store.values.set import Set
from starling.cluster.store.values.stream import Stream
from starling.protocol.stream_id import ID_MAX, format_id
from starling.protocol.value_types import DeclaredValue

LIBRARY = "library"
_ALL = 1 << 20


def contents(server: Server, now_ms: int) -> dict:
    """Returns the libraries, indexes and all stored keys. That includes expired keys: one that remains only
    on a copy would be the starting value of the next write there.
    """
    libraries = server.scripting.libraries.by_name
    found: dict = {(LIBRARY, name): library.code for name, library in libraries.items()}
    for database in server.databases:
        hidden = [key for slot in database.hidden_slots for key in database.slot_keys(slot, _ALL)]
        for key in (*database.scan(0, _ALL)[1], *hidden):
            entry = database.stored(key)
            found[database.index, key] = {"expiry": entry.expire_ms, "value": _value(entry.value, now_ms)}
    assert len(found) == len(libraries) + server.stored_count()
    if server.search:
        found["search", "definitions"] = server.search.commands()
    return found


def difference(ours: object, theirs: object) -> str:
    """Describes the first part in which two unequal results of contents() differ."""
    if isinstance(ours, dict) and isinstance(theirs, dict):
        part = next(part for part in ours | theirs if ours.get(part) != theirs.get(part))
        return f"{part}: {difference(ours.get(part), theirs.get(part))}"
    return f"{theirs!r:.400} instead of {ours!r:.400}"


def _value(value: object, now_ms: int) -> object:
    if isinstance(value, (bytes, bytearray)):
        # As in Redis, PFCOUNT caches its result in a HyperLogLog's header even on a replica.
        return bytes(value[:8] + value[16:] if is_sketch(value) else value)
    if isinstance(value, DeclaredValue):
        return {value.value_type().name: value.value_type().digest(value)}
    if isinstance(value, Set):
        return set(value)
    if isinstance(value, Hash):
        expiries = dict(value.expiries.items()) if isinstance(value, ExpiringHash) else {}
        return {"fields": dict(value.items()), "field expiry": expiries}
    return _stream(value, now_ms) if isinstance(value, Stream) else list(value)


def _stream(stream: Stream, now_ms: int) -> dict:
    """Leaves out when a consumer was last seen or active, which each node takes from its own clock."""
    producers = stream.producers
    return {
        "entries": [(format_id(id_), *items) for id_, items in stream.range(0, ID_MAX)],
        "first id": format_id(stream.first_id),
        "last id": format_id(stream.last_id),
        "max deleted id": format_id(stream.max_deleted_id),
        "entries added": stream.entries_added,
        "producers": producers and (producers.duration_s, producers.size_max, producers.tracked(now_ms)),
        "groups": {
            name: {
                "last id": format_id(group.last_id),
                # A counter that has overflowed is propagated as unknown.
                "entries read": -1 if group.entries_read is None else max(group.entries_read, -1),
                "consumers": {each.name: each.pending.ids() for each in group.consumers.values()},
                "released": list(group.released),
                "pending": {
                    format_id(each.id_): (each.consumer.name, each.delivered_ms, each.deliveries)
                    for each in group.listed()
                },
            }
            for name, group in stream.groups.items()
        },
    }
