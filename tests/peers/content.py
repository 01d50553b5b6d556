"""Reads all data of a server in a form that is equal across Starling, Redis and Valkey releases."""

from __future__ import annotations

from itertools import takewhile
from typing import Any

import redis

from tests.support.server_process import ServerProcess

_STREAM_FIELDS = (b"length", b"last-generated-id", b"entries-added", b"entries")
PRODUCER_DEFAULTS = {b"idmp-duration": 100, b"idmp-maxsize": 100, b"pids-tracked": 0, b"iids-tracked": 0}
DATABASES = 4


def content(server: ServerProcess, *, counters: bool = True, databases: int = DATABASES) -> dict[Any, Any]:
    """Returns the function libraries, and each key's value and expiry by (database, key).

    Without `counters`, the stream state that servers do not always replicate is left out: a group's
    entries-read, consumers without pending entries, and max-deleted-entry-id.
    """
    found: dict[Any, Any] = {}
    for database in range(databases):
        with redis.Redis("127.0.0.1", server.port, database, protocol=2, socket_timeout=60) as client:
            client.response_callbacks.clear()
            ask = client.execute_command
            for key in ask("KEYS", "*"):
                found[database, key] = value_of(ask, key, counters), ask("PEXPIRETIME", key)
            found["functions"] = sorted(
                as_map(each)[b"library_code"] for each in ask("FUNCTION LIST WITHCODE")
            )
    return found


def assert_equal(one: ServerProcess, other: ServerProcess, *, counters: bool = True) -> None:
    left, right = content(one, counters=counters), content(other, counters=counters)
    for key in left.keys() | right.keys():
        if left.get(key) != right.get(key):
            texts = [str(left.get(key)), str(right.get(key))]
            same = sum(1 for _ in takewhile(lambda pair: pair[0] == pair[1], zip(*texts, strict=False)))
            start = max(0, same - 100)
            raise AssertionError(
                "\n".join([f"{key!r:.60} differs:", *(text[start:][:250] for text in texts)])
            )


def as_map(flat: list[Any]) -> dict[bytes, Any]:
    return dict(zip(flat[::2], flat[1::2], strict=True))


def value_of(ask: Any, key: bytes, counters: bool = True) -> Any:
    match ask("TYPE", key):
        case b"string":
            value = ask("GET", key)
            # Reading a HyperLogLog updates the cached count in bytes 8 to 15.
            return value[:8] + value[16:] if value.startswith(b"HYLL") else value
        case b"list":
            return ask("LRANGE", key, 0, -1)
        case b"set":
            return set(ask("SMEMBERS", key))
        case b"zset":
            return [
                (member, float(score))
                for member, score in as_map(ask("ZRANGE", key, 0, -1, "WITHSCORES")).items()
            ]
        case b"hash":
            fields = as_map(ask("HGETALL", key))
            try:
                times = ask("HPEXPIRETIME", key, "FIELDS", len(fields), *fields)
            except redis.ResponseError:
                times = [-1] * len(fields)
            return {
                field: (value, at_ms) for (field, value), at_ms in zip(fields.items(), times, strict=True)
            }
    info = as_map(ask("XINFO", "STREAM", key, "FULL", "COUNT", 0))
    return (
        {name: info[name] for name in _STREAM_FIELDS},
        info[b"max-deleted-entry-id"] if counters else None,
        {name: info.get(name, default) for name, default in PRODUCER_DEFAULTS.items()},
        [_group(as_map(group), counters) for group in info[b"groups"]],
    )


def _group(info: dict[bytes, Any], counters: bool) -> Any:
    consumers = [as_map(each)[b"name"] for each in info[b"consumers"] if counters or as_map(each)[b"pending"]]
    read = info[b"entries-read"] if counters else None
    return info[b"name"], info[b"last-delivered-id"], read, info[b"pending"], consumers


def keys_of(server: ServerProcess) -> list[bytes]:
    return [child.text for child in server.client.call("KEYS", "*").children]
