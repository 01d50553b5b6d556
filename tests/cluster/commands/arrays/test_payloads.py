"""Tests for arrays in payloads, RDB files and rewritten AOFs."""

from random import Random

import pytest

from starling.cluster.store import dump
from starling.cluster.store.digest import dataset_digest
from starling.cluster.store.rewrite import commands_for
from starling.protocol.checksum import crc64
from starling.protocol.rdb import versions
from starling.protocol.rdb.errors import CorruptFile
from tests.support.local import Local
from tests.support.types.array import KEYS, Requests

pytestmark = pytest.mark.both_builds


def filled(count):
    local = Local()
    local.call("ARINSERT", "a", *(b"%d" % each if each % 3 else b"text %d" % each for each in range(count)))
    local.call("ARMSET", "a", 1 << 63, "x" * 100, 1 << 40, "1.5")
    return local


def digest(local):
    return dataset_digest(local.server.databases)


def load(data, step):
    databases = [Local().server.databases[0].empty_copy()]
    loader = dump.Loader(databases, [])
    for start in range(0, len(data), step):
        loader.feed(data[start : start + step])
        list(loader.steps())
    loader.end()
    list(loader.steps())
    assert loader.is_done
    return databases


@pytest.mark.parametrize("name", ["auto", *versions.BY_NAME])
def test_a_payload_always_has_the_version_of_redis_8_8(name):
    local = filled(3)
    local.call("CONFIG", "SET", "rdb-format", name)
    payload = local.call("DUMP", "a")
    local.call("RESTORE", "b", 0, payload)
    assert (payload[0], payload[-10], local.written[-1][3]) == (28, versions.REDIS_8_8, payload)


def test_only_a_dataset_with_an_array_needs_that_version():
    local = filled(3)
    local.call("SET", "s", "v")
    assert dump.newest_value(local.server.databases) == (versions.REDIS_8_8, 0, b"a")
    local.call("DEL", "a")
    assert dump.newest_value(local.server.databases) is None


def test_a_large_array_is_saved_loaded_and_rewritten_in_steps():
    local, replayed = filled(1000), Local()
    local.call("ARSET", "a", 500, *(Random(each).randbytes(3000) for each in range(400)))
    chunks = [*dump.snapshot(local.server.databases, {}, version=versions.REDIS_8_8, compress=False)]
    assert len(chunks) > 2
    loaded = load(b"".join(chunks), 9973)
    requests = [*commands_for(b"a", local.server.databases[0].get(b"a"), versions.REDIS_7_0)]
    for argv in requests:
        replayed.call(*argv)
    assert len(requests) > 9
    assert digest(local) == dataset_digest(loaded) == digest(replayed)
    replayed.call("ARSEEK", "a", 1)
    assert digest(local) != digest(replayed)


def test_the_same_type_number_is_no_array_in_a_file_of_valkey():
    with pytest.raises(CorruptFile):
        load(b"VALKEY080\x1c\x01a\x01\x00\x00\x03\x01x\xff" + bytes(8), 100)


def test_a_damaged_payload_is_refused_or_gives_a_sound_array():
    rng, local, requests = Random(0), Local(), Requests(0)
    body, loaded = filled(6).call("DUMP", "a")[:-10], 0
    for _ in range(400):
        damaged = bytearray(body)
        for _ in range(rng.randint(1, 3)):
            at = rng.randrange(1, len(damaged))
            damaged[at : at + rng.randrange(2)] = rng.choice((rng.randbytes(1), b"\2", b"\x81" + b"\xff" * 8))
        damaged += b"\x0e\0"
        reply = local.raw(
            "RESTORE", KEYS[0], 0, bytes(damaged) + crc64(damaged).to_bytes(8, "little"), "REPLACE"
        )
        assert reply in (b"+OK\r\n", b"-ERR Bad data format\r\n")
        if reply == b"+OK\r\n":
            loaded += 1
            assert local.call("ARCOUNT", KEYS[0]) == len(local.call("ARGREP", KEYS[0], "-", "+", "MATCH", ""))
            for name, *args in (requests.request() for _ in range(6)):
                assert b"internal" not in local.raw(name, KEYS[0], *args[1:])[:40]
    assert loaded > 20
