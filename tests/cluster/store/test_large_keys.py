"""Tests that jobs handle a large key exactly, and with at most a quarter of its size in extra memory."""

from __future__ import annotations

import tracemalloc
from collections import deque
from functools import partial
from random import Random

import pytest

from starling.cluster.node.migration.atomic.snapshot import snapshot_frames
from starling.cluster.spec.options import ServerOptions
from starling.cluster.store.data_summary import DataSummary
from starling.cluster.store.dump import Loader, dump, snapshot
from starling.cluster.store.rewrite import rewrite
from starling.protocol.aof import AofReader, CorruptAof
from starling.protocol.data_check import BUCKETS
from starling.protocol.keyslot import key_slot
from starling.protocol.rdb import file_reader, versions
from starling.protocol.rdb.errors import CorruptFile
from starling.protocol.rdb.file_reader import FileReader
from starling.protocol.resp.primitives import encode_command
from starling.protocol.resp.types import ErrorReply
from tests.support.engine_harness import EngineHarness

pytestmark = [pytest.mark.slow, pytest.mark.no_shadow("the tests compare their own copies")]

SIZE = 8 << 20
FAR_MS = 4_000_000_000_000
VERSIONS = [versions.REDIS_7_0, versions.REDIS_8_8, versions.VALKEY_9]
ADD = {
    "string": lambda _, text: ("APPEND", "k", text),
    "list": lambda _, text: ("RPUSH", "k", text),
    "set": lambda _, text: ("SADD", "k", text),
    "zset": lambda at, text: ("ZADD", "k", at % 7, text),
    "hash": lambda at, text: ("HSET", "k", at, text),
    "expiring hash": lambda at, text: (
        "HSETEX",
        "k",
        *(at % 2 * ("PXAT", FAR_MS + at)),
        "FIELDS",
        1,
        at,
        text,
    ),
    "stream": lambda at, text: ("XADD", "k", at + 1, "f", text),
    "idempotent stream": lambda at, text: ("XADD", "k", "IDMP", "p", at, "*", "f", text),
}


@pytest.fixture(autouse=True)
def small_buffer(monkeypatch):
    """Scales the reader's buffer down with the keys."""
    monkeypatch.setattr(file_reader, "BUFFERED_BYTES_MAX", 100_000)


def filled(kind, count, element_bytes, groups=1):
    node, random = EngineHarness(), Random(0)
    requests = [ADD[kind](at, random.randbytes(element_bytes)) for at in range(count)]
    for group in range(groups if "stream" in kind else 0):
        requests += [
            ("XGROUP", "CREATE", "k", group, 0),
            ("XREADGROUP", "GROUP", group, "a", "COUNT", 3, "STREAMS", "k", ">"),
            ("XREADGROUP", "GROUP", group, "b", "STREAMS", "k", ">"),
        ]
    if kind == "stream":
        requests += [("XNACK", "k", 0, "FAIL", "IDS", 2, 3, 1), ("XDEL", "k", 2)]
    for request in (*requests, ("PEXPIREAT", "k", FAR_MS), ("SET", "{k}next", "v")):
        assert not isinstance(node.call(*request), ErrorReply)
    return node.server.databases[0]


def content(database):
    """Returns each key's payload, encoding and expiry."""
    return {
        key: (dump(each.value, compress=False), getattr(each.value, "encoding", str)(), each.expire_ms)
        for key, each in database.slots[key_slot(b"k")].items()
    }


def extra_bytes(job):
    """Returns how far the job's peak memory is above what it leaves allocated."""
    tracemalloc.start()
    try:
        job()
        kept, peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    return peak - kept


def feed(reader, step, data, size=1 << 16):
    for start in range(0, len(data), size):
        reader.feed(data[start : start + size])
        deque(step(), 0)
    reader.end()
    deque(step(), 0)
    assert reader.is_done
    assert reader.offset == len(data)


def load(data, database, size=1 << 16, **options):
    loader = Loader([database], [], **options)
    feed(loader, loader.steps, data, size)
    return database


def scan(data, size=1 << 16):
    reader = FileReader(skips_values=True)
    feed(reader, reader.parts, data, size)


def replay(data, apply, size=1 << 16):
    reader = AofReader()
    for start in range(0, len(data), size):
        reader.feed(data[start : start + size])
        while (argv := reader.next()) is not None:
            apply(argv)
    return reader.position


@pytest.mark.parametrize("kind", ADD)
def test_no_job_copies_a_large_key(kind):
    database = filled(kind, 256, SIZE // 256)
    writers = {
        "save": partial(snapshot, [database], {}, compress=False),
        "rewrite": partial(rewrite, [database]),
        "check": partial(DataSummary([database], {}, 0).listing, range(BUCKETS)),
        "migrate": partial(
            snapshot_frames, [database], [key_slot(b"k")], frame_bytes=1 << 16, measures_all=True, count=int
        ),
    }
    rdb, aof = b"".join(writers["save"]()), b"".join(writers["rewrite"]())
    loaded, replayed, commands = database.empty_copy(), EngineHarness(), []
    jobs = {name: partial(deque, write(), 0) for name, write in writers.items()}
    jobs |= {"load": partial(load, rdb, loaded), "scan": partial(scan, rdb)}
    jobs["replay"] = partial(replay, aof, commands.append)
    assert {name: extra for name, job in jobs.items() if (extra := extra_bytes(job)) > SIZE / 4} == {}
    for argv in commands:
        replayed.engine.replay(argv)
    assert content(loaded) == content(database)
    summaries = [DataSummary([each], {}, 0).summary() for each in (database, replayed.server.databases[0])]
    assert b"".join(summaries[0]) == b"".join(summaries[1])


def test_pending_entries_are_not_copied():
    database = filled("stream", 2000, 1, groups=10)
    rdb, loaded = b"".join(snapshot([database], {}, compress=False)), database.empty_copy()
    assert extra_bytes(partial(deque, snapshot([database], {}, compress=False), 0)) < len(rdb)
    assert extra_bytes(partial(load, rdb, loaded)) < 2 * len(rdb)
    assert content(loaded) == content(database)


def test_a_large_string_is_compressed_although_a_part_of_it_cannot_be():
    database, text = filled("string", 1, 1), b"abc" * 300_000 + Random(0).randbytes(1 << 19) + b"end"
    database.put(b"k", text)
    rdb = b"".join(snapshot([database], {}))
    assert len(rdb) < len(text) / 2
    for size in (10_001, len(rdb)):
        assert load(rdb, database.empty_copy(), size).string(b"k") == text


@pytest.mark.parametrize("version", VERSIONS)
@pytest.mark.parametrize("kind", ADD)
def test_each_format_is_the_same_in_steps(kind, version, monkeypatch):
    database = filled(kind, 40, 30_000)
    rdb = b"".join(snapshot([database], {}, compress=False, version=version))
    value = dict(database.slots[key_slot(b"k")].items())[b"k"].value
    assert kind == "idempotent stream" or dump(value, compress=False, version=version)[1:-10] in rdb

    monkeypatch.setattr(file_reader, "BUFFERED_BYTES_MAX", 0)
    rdb = b"".join(snapshot([filled(kind, 5, 70)], {}, version=version))
    scan(rdb, 1)
    limits = ServerOptions()
    for longest in (64, 99):
        limits.hash_max_listpack_value = limits.zset_max_listpack_value = longest
        whole, bytewise = (load(rdb, database.empty_copy(), size, limits=limits) for size in (len(rdb), 1))
        assert content(bytewise) == content(whole)


@pytest.mark.parametrize("kind", ADD)
def test_damage_has_the_same_outcome_in_steps(kind, monkeypatch):
    def outcome(data, size):
        try:
            loader = Loader([copy := database.empty_copy()], [], checksum=False)
            for start in range(0, len(data), size):
                loader.feed(data[start : start + size])
                deque(loader.steps(), 0)
            loader.end()
            deque(loader.steps(), 0)
        except CorruptFile:
            return None
        return content(copy)

    monkeypatch.setattr(file_reader, "BUFFERED_BYTES_MAX", 0)
    database, random = filled(kind, 4, 65), Random(0)
    if kind == "string":
        database.put(b"k", b"".join(b"number %d" % each for each in range(50)))
    rdb = b"".join(snapshot([database], {}))
    for at in random.sample(range(len(rdb)), 100):
        damaged = rdb[:at] + bytes((rdb[at] ^ 1 << random.randrange(8),)) + rdb[at + 1 :]
        assert outcome(damaged, 3) == outcome(damaged, len(rdb)), at
        assert outcome(rdb[:at], 3) is None


def test_offsets_in_an_aof_count_large_arguments():
    text, ping = b"*1\r\n$1\r\na\r\n" * 100_000, encode_command([b"PING"])
    argv = [b"MSET", b"a", text, b"b", text + b"!"]
    data = ping + encode_command(argv) + ping
    start = data.index(text)
    for size in (1000, start + len(text), start + len(text) + 1, len(data)):
        found = []
        assert replay(data, found.append, size) == len(data)
        assert found == [[b"PING"], argv, [b"PING"]]
        assert replay(data[:-100], len, size) == len(ping)
        with pytest.raises(CorruptAof) as caught:
            replay(data.replace(b"!\r", b"!!"), len, size)
        assert caught.value.offset == data.index(b"!") + 1


def test_a_rewrite_keeps_stream_counters_that_xsetid_refuses():
    database, replayed = filled("stream", 40, 30_000), EngineHarness()
    dict(database.slots[key_slot(b"k")].items())[b"k"].value.entries_added = 1
    replay(b"".join(rewrite([database])), replayed.engine.replay)
    assert content(replayed.server.databases[0]) == content(database)
