"""Fills servers with data of every type, and reads it back without any of the code under test."""

from __future__ import annotations

import itertools
import random
import sys
from collections import defaultdict
from contextlib import closing
from threading import RLock

from starling.protocol.keyslot import key_slot
from starling.protocol.rdb.file_records import KeyRecord
from starling.tools.lib.client.connection import Client, ServerError, as_dict, info
from starling.tools.lib.nodes.topology import view
from tests.support.rdb_files import DatabaseRecord, encode_file

FAR_MS = 4_000_000_000_000
LIBRARY = "#!lua name=greetings\nredis.register_function('hello', function() return 'hello' end)"
COMMAND = (sys.executable, "-m", "starling.tools.cli")
TIMEOUT_S = 120.0


def write_rdb(path, *keys, libraries=()):
    """Writes an RDB file from (database, key, record[, expiry]) tuples."""
    databases = [DatabaseRecord(key[0], 1, 0, [KeyRecord(*key)]) for key in keys]
    path.write_bytes(b"".join(encode_file(databases, {}, [code.encode() for code in libraries])))
    return path


def connect(port):
    return Client(("127.0.0.1", port), timeout_s=TIMEOUT_S)


def at(port):
    return f"127.0.0.1:{port}"


def field(client, section, name):
    return info(client, section).get(name, "")


def ports(cluster):
    return [node.port for node in cluster.primaries()]


def commands(count, *, field_ttls=False):
    """Yields (key, commands) for `count` keys: mostly strings, and every other type and encoding."""
    rng = random.Random(count)
    for number in range(count):
        key = b"key:%d" % number if number % 50 else b"\xff\r\n{%d}" % number
        size = 600 if number % 50_000 < 20 else 4
        members = [b"member %d" % each for each in rng.sample(range(10**6), size)]
        match number % 20:
            case 0:
                made = [("RPUSH", key, *members, 7, "")]
            case 1:
                made = [("SADD", key, *members)]
            case 2:
                made = [("SADD", key, *range(size))]
            case 3:
                made = [("ZADD", key, "-inf", "low", *(a for m in members for a in (repr(rng.random()), m)))]
            case 4 | 5:
                made = [("HSET", key, *(arg for each in members for arg in (each, number)))]
                if field_ttls and number % 20 == 5:
                    made.append(("HPEXPIREAT", key, FAR_MS + number, "FIELDS", 2, *members[:2]))
            case 6:
                made = stream(key, members)
            case 7:
                made = [("SET", key, number)]
            case _:
                made = [("SET", key, rng.randbytes(16) + b"text" * rng.randrange(20))]
        yield key, made + ([("PEXPIREAT", key, FAR_MS + number)] if number % 3 == 0 else [])


def stream(key, members):
    return [
        *(("XADD", key, f"{index + 1}-1", "field", each) for index, each in enumerate(members)),
        ("XGROUP", "CREATE", key, "workers", "0"),
        ("XGROUP", "CREATECONSUMER", key, "workers", "idle"),
        ("XREADGROUP", "GROUP", "workers", "ann", "COUNT", 3, "STREAMS", key, ">"),
        ("XACK", key, "workers", "1-1"),
        ("XDEL", key, "2-1"),
    ]


def fill(server_ports, keyed_commands):
    """Runs (key, commands) pairs on the primaries that own the keys, or on one standalone server."""
    clients = [connect(port) for port in server_ports]
    owners = defaultdict(lambda: clients[0])
    if len(clients) > 1:
        owners.update({slot: client for client in clients for slot in view(client)[0].slots})
    queued = defaultdict(list)
    for key, made in keyed_commands:
        owner = owners[key_slot(key)]
        queued[owner] += made
        if len(queued[owner]) > 5000:
            owner.call_all(queued.pop(owner))
    for client in clients:
        client.call_all(queued[client])
        client.close()


def contents(*server_ports, database=0):
    """Returns the type, value and expiry of every key on the servers."""
    found = {}
    for port in server_ports:
        with closing(connect(port)) as client:
            if database:
                client.call("SELECT", database)
            names = client.call("KEYS", "*")
            assert not found.keys() & set(names)
            for start in range(0, len(names), 5000):
                found |= _read(client, names[start : start + 5000])
    return found


_READS = {
    b"string": lambda key: ("GET", key),
    b"list": lambda key: ("LRANGE", key, 0, -1),
    b"set": lambda key: ("SMEMBERS", key),
    b"zset": lambda key: ("ZRANGE", key, 0, -1, "WITHSCORES"),
    b"hash": lambda key: ("HGETALL", key),
    b"stream": lambda key: ("XINFO", "STREAM", key, "FULL", "COUNT", 0),
}


def _read(client, keys):
    kinds = client.call_all([("TYPE", key) for key in keys])
    replies = client.call_all([_READS[kind](key) for key, kind in zip(keys, kinds, strict=True)])
    expiries = client.call_all([("PEXPIRETIME", key) for key in keys])
    found = {
        key: [kind, _canonical(kind, reply), expiry]
        for key, kind, reply, expiry in zip(keys, kinds, replies, expiries, strict=True)
    }
    hashes = {key: sorted(value) for key, (kind, value, _) in found.items() if kind == b"hash"}
    times = client.pipeline([("HPEXPIRETIME", key, "FIELDS", len(f), *f) for key, f in hashes.items()])
    for (key, fields), reply in zip(hashes.items(), times, strict=True):
        found[key].append([-1] * len(fields) if isinstance(reply, ServerError) else reply)
    return found


def _canonical(kind, reply):
    if kind == b"set":
        return set(reply)
    if kind == b"hash":
        return as_dict(reply)
    if kind == b"zset":
        return [(member, float(score)) for member, score in as_dict(reply).items()]
    if kind != b"stream":
        return reply
    fields = as_dict(reply)
    groups = [
        (
            [group[name] for name in (b"name", b"last-delivered-id", b"pending")],
            [(each[b"name"], each[b"pending"]) for each in map(as_dict, group[b"consumers"])],
        )
        for group in map(as_dict, fields[b"groups"])
    ]
    names = (b"length", b"last-generated-id", b"max-deleted-entry-id", b"entries-added", b"entries")
    return [fields[name] for name in names], groups


def assert_equal(found, expected):
    """Compares two results of contents(), without pytest's slow diff of large dicts."""
    wrong = [key for key in found.keys() | expected.keys() if found.get(key) != expected.get(key)]
    assert not wrong, (
        f"{len(wrong)} keys: {wrong[0]} {found.get(wrong[0])!s:.600} {expected.get(wrong[0])!s:.600}"
    )


def before(monkeypatch, owner, name, action, call=0):
    """Runs `action` before one call of a method, numbered from 0. Other threads' calls wait meanwhile."""
    original, lock, calls = getattr(owner, name), RLock(), itertools.count()

    def hooked(*args, **kwargs):
        with lock:
            if next(calls) == call:
                action()
        return original(*args, **kwargs)

    monkeypatch.setattr(owner, name, hooked)
