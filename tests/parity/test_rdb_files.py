"""Tests that Starling and redis-server can load each other's RDB files of random datasets, with the same
contents, TTLs and encodings.

STARLING_DATA_SETS sets the number of datasets that each server saves.
"""

from __future__ import annotations

import os
import random
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from starling.cluster.node.persistence.snapshots.rdb import PART_BYTES
from starling.protocol.rdb import codes
from tests.protocol.rdb.framing import file
from tests.protocol.rdb.kinds import EVERY_KIND
from tests.protocol.rdb.stream_values import HEAD as ONE_ENTRY
from tests.support.data_sets import Reader, data_set, differences
from tests.support.frames import parse_reply
from tests.support.oracle import to_argv
from tests.support.process import output_of
from tests.support.server_process import REDIS_7_0, STARLING, ServerProcess

pytestmark = [pytest.mark.parity, pytest.mark.xdist_group("rdb-files")]
DERIVED = frozenset([b"lag"])
"""A group's lag is not in the file, and Redis 7.0 computes it wrongly after a trim."""
DATA_SETS = int(os.environ.get("STARLING_DATA_SETS", "8"))
PARTS = 4
"""The random datasets that each server saves are divided among this many test cases."""
PENDING_BYTES = 25
"""The RDB size of a pending stream entry: its id, delivery time and delivery count."""
FILE = "dump.rdb"
SETTINGS = {
    "rdbcompression": ("yes", "no"),
    "maxmemory-policy": ("noeviction", "allkeys-lru", "allkeys-lfu"),
    "hash-max-listpack-entries": ("128", "4"),
    "zset-max-listpack-value": ("64", "8"),
    "set-max-intset-entries": ("512", "16"),
    "list-max-listpack-size": ("-2", "3", "-5"),
    "stream-node-max-entries": ("100", "5"),
}


class Side(ServerProcess):
    """A Starling or redis-server process, with the path of its RDB file."""

    def __init__(self, kind: str, folder: Path) -> None:
        super().__init__(kind, folder)
        self.file, self.reader = folder / FILE, Reader(self.client)


@pytest.fixture(scope="module")
def ours(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Side]:
    with Side(STARLING, tmp_path_factory.mktemp("ours")) as side:
        yield side


@pytest.fixture(scope="module")
def theirs(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Side]:
    with Side(REDIS_7_0, tmp_path_factory.mktemp("theirs")) as side:
        # Makes large list elements plain quicklist nodes, which by default takes a gigabyte.
        side.ok("DEBUG", "QUICKLIST-PACKED-THRESHOLD", 5000)
        yield side


@pytest.mark.parametrize("part", range(PARTS))
def test_redis_server_loads_our_file(ours: Side, theirs: Side, part: int) -> None:
    for seed in range(part, DATA_SETS, PARTS):
        carry(ours, theirs, seed)
        output_of("redis-check-rdb", theirs.file)


@pytest.mark.parametrize("part", range(PARTS))
def test_we_load_redis_servers_file(ours: Side, theirs: Side, part: int) -> None:
    for seed in range(part, DATA_SETS, PARTS):
        carry(theirs, ours, DATA_SETS + seed)


def test_a_value_that_spans_several_reads_is_loaded(ours: Side, theirs: Side) -> None:
    """Starling reads an RDB file in chunks. This stream is so large that a chunk boundary falls within its
    consumer group's pending entries.
    """
    theirs.ok("FLUSHALL")
    entries = [to_argv(("XADD", "s", f"{ms}-0", "f", ms)) for ms in range(1, 2 * PART_BYTES // PENDING_BYTES)]
    theirs.reader.ask(*entries, to_argv(("XGROUP", "CREATE", "s", "g", "0")))
    theirs.reader.ask(to_argv(("XREADGROUP", "GROUP", "g", "c", "STREAMS", "s", ">")))
    theirs.ok("SAVE")
    shutil.copy(theirs.file, ours.file)
    ours.ok("DEBUG", "RELOAD", "NOSAVE")
    assert not differences(theirs.reader.content(), ours.reader.content())
    assert ours.do("DEBUG", "DIGEST") == theirs.do("DEBUG", "DIGEST")


@pytest.mark.parametrize("version", [1, 2, 4, 5, 6, 7, 8, 9, 10])
def test_files_of_older_rdb_versions_load_identically(ours: Side, theirs: Side, version: int) -> None:
    """Starling and redis-server must load the same data from an RDB file with every value encoding since
    Redis 2.6, two databases, and expiries in seconds.
    """
    kinds = [body for body, _ in EVERY_KIND if body[0] != codes.SET_LISTPACK]
    group = b"\x01\x01g\x01\x00" + b"\x00" + b"\x00"
    kinds.append(bytes((codes.STREAM_LISTPACKS,)) + ONE_ENTRY + group)
    body = b""
    for database in (0, 3):
        body += bytes((codes.SELECT, database))
        for number, kind in enumerate(kinds):
            if number % 3 == 0:
                body += bytes((codes.EXPIRE_S,)) + (2_000_000_000 + number).to_bytes(4, "little")
            body += kind[:1] + b"\xc0" + bytes((number,)) + kind[1:]
    for side in (ours, theirs):
        side.ok("CONFIG", "SET", "maxmemory-policy", "noeviction")
        side.file.write_bytes(file(body, version))
        side.ok("DEBUG", "RELOAD", "NOSAVE")
    found = ours.reader.content()
    assert len(found) == 2 * len(kinds)
    assert not differences(found, theirs.reader.content())[:3]


def test_function_libraries_survive_a_round_trip(ours: Side, theirs: Side) -> None:
    code = b"#!lua name=mine\nredis.register_function('one', function() return 1 end)"
    theirs.reader.ask(to_argv(("FLUSHALL",)), to_argv(("FUNCTION", "LOAD", "REPLACE", code)))
    theirs.ok("SAVE")
    theirs.ok("FUNCTION", "FLUSH")
    shutil.copy(theirs.file, ours.file)
    ours.ok("DEBUG", "RELOAD", "NOSAVE")
    ours.ok("SAVE")
    shutil.copy(ours.file, theirs.file)
    theirs.ok("DEBUG", "RELOAD", "NOSAVE")
    assert theirs.reader.ask(to_argv(("FCALL", "one", 0))) == [b":1\r\n"]
    theirs.ok("FUNCTION", "FLUSH")


@pytest.mark.parametrize("source", ["ours", "theirs"])
def test_lru_and_lfu_data_survive_a_save_and_load(ours: Side, theirs: Side, source: str) -> None:
    saving, loading = (ours, theirs) if source == "ours" else (theirs, ours)
    for policy, option, value, question in (
        ("allkeys-lfu", "FREQ", 77, "FREQ"),
        ("volatile-lru", "IDLETIME", 5000, "IDLETIME"),
    ):
        for side in (saving, loading):
            side.ok("CONFIG", "SET", "maxmemory-policy", policy)
            side.ok("CONFIG", "SET", "lfu-decay-time", 0)
        saving.ok("FLUSHALL")
        saving.ok("SET", "from", "text")
        (payload,) = saving.reader.ask(to_argv(("DUMP", "from")))
        saving.ok("RESTORE", "used", 0, parse_reply(payload).text, option, value)
        saving.ok("SAVE")
        shutil.copy(saving.file, loading.file)
        loading.ok("DEBUG", "RELOAD", "NOSAVE")
        (found,) = loading.reader.ask(to_argv(("OBJECT", question, "used")))
        assert value <= int(parse_reply(found).text) < value + 100


def carry(source: Side, target: Side, seed: int) -> None:
    """Saves a random dataset on the `source` server, loads that RDB file on the `target` server, and asserts
    that their data match.

    Loading can change a value's encoding, so the source reloads the file too before encodings are compared.
    """
    rng = random.Random(seed)
    for name, values in SETTINGS.items():
        value = rng.choice(values)
        for side in (source, target):
            side.ok("CONFIG", "SET", name, value)
    source.ok("FLUSHALL")
    source.reader.ask(*data_set(rng))
    source.ok("SAVE")
    written = source.reader.content(without=DERIVED)
    shutil.copy(source.file, target.file)
    target.ok("DEBUG", "RELOAD", "NOSAVE")
    loaded = target.reader.content(without=DERIVED)
    found = differences(written, loaded, encodings=False)
    source.ok("DEBUG", "RELOAD", "NOSAVE")
    found += differences(source.reader.content(without=DERIVED), loaded)
    assert not found, f"seed {seed}: {found[:3]}"
