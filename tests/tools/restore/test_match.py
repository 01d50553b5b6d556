"""Tests restores of only some keys."""

from __future__ import annotations

import re

import pytest

from starling.protocol.keyslot import key_slot
from starling.tools.lib.bulk.reading.inputs import InputFile, Inputs
from starling.tools.lib.bulk.reading.rdb_file import RdbFile
from starling.tools.lib.bulk.writing.passes import Passes
from tests.tools.backup.helpers import LIBRARY, at, before, contents, field, fill, ports, write_rdb

pytestmark = [pytest.mark.e2e, pytest.mark.xdist_group("backup")]


@pytest.fixture
def file(tmp_path):
    keys = [(0, name, b"old") for name in (b"cart:1", b"cart:2", b"cart:3", b"user:1", b"user:2")]
    return write_rdb(tmp_path / "dump.rdb", *keys, (0, b"big", bytes(8 << 20)), libraries=[LIBRARY])


def test_only_matching_keys_are_replaced_and_only_on_request(file, starling_nodes, starling):
    held = {b"cart:1": b"bad", b"cart:2": b"old", b"cart:9": b"new", b"user:2": b"new"}
    fill(ports(starling_nodes), [(key, [("SET", key, value)]) for key, value in held.items()])
    args = ("restore", at(starling_nodes.nodes[0].port), file, "--match", "cart:*", "--match", "u?er:[1]")

    def values():
        return {key: found[1] for key, found in contents(*ports(starling_nodes)).items()}

    output = starling(*args, "--yes", code=1)
    assert "2 missing, 1 different, 1 equal" in output and "Pass --replace" in output
    assert "would replace 1 key: 'cart:1'" in starling(*args, "--replace", code=1)
    assert "no key matches 'x*'" in starling(*args[:3], "--match", "x*", "--yes", code=1)
    assert values() == held
    assert "Restored and verified 4 keys." in starling(*args, "--replace", "--yes")
    assert values() == held | dict.fromkeys([b"cart:1", b"cart:3", b"user:1"], b"old")
    assert not any(node.admin.call("FUNCTION", "LIST") for node in starling_nodes.primaries())


def test_a_few_keys_take_one_pass_over_the_file(file, server, starling, monkeypatch):
    target, passes, parts = server(), [], RdbFile.parts
    target.call("SET", "cart:1", "bad")
    monkeypatch.setattr(RdbFile, "parts", lambda self: passes.append(self) or parts(self))
    starling("restore", at(target.port), file, "--yes", "--replace", "--match", "cart:1")
    assert (target.call("GET", "cart:1"), len(passes)) == (b"old", 1)


def test_a_small_target_in_use_takes_the_keys_that_fit(file, server, starling, monkeypatch):
    target = server("--maxmemory", "4mb")
    args = ("restore", at(target.port), file, "--yes", "--match")
    assert "maxmemory" in starling(*args, "*", code=1) and not target.call("DBSIZE")
    before(monkeypatch, Passes, "compare", lambda: target.call("APPEND", "cart:1", "er"))
    assert "warning: 1 key different ('cart:1') after the restore" in starling(*args, "cart:*")
    assert target.call("MGET", "cart:1", "cart:2") == [b"older", b"old"]


@pytest.mark.parametrize("kind", ["starling", "redis-7.0"])
def test_missing_keys_must_fit_beside_those_of_the_target(kind, file, server, starling):
    target = server(kind=kind)
    target.call("SETRANGE", "other", 8 << 20, "x")  # The query buffer of a SET would count for a moment.
    target.call("CONFIG", "SET", "maxmemory", int(field(target, "memory", "used_memory")) + (4 << 20))
    args = ("restore", at(target.port), file, "--yes", "--match")
    output = starling(*args, "big", code=1)
    assert "with those that it has" in output and target.call("DBSIZE") == 1
    assert "Restored and verified 3 keys" in starling(*args, "cart:*")


@pytest.mark.parametrize("policy", ["noeviction", "volatile-lru", "allkeys-lru"])
def test_values_that_grow_back_must_fit_without_evictions(policy, tmp_path, server, starling):
    names = [b"cart:%d" % number for number in range(100)]
    file = write_rdb(tmp_path / "dump.rdb", *((0, name, bytes(60_000)) for name in names))
    target = server("--maxmemory-policy", policy, kind="starling")
    args = ("restore", at(target.port), file, "--yes", "--replace", "--match", "cart:*")
    for size, code in ((0, 1), (59_000, 0)):
        target.call("CONFIG", "SET", "maxmemory", 0)
        target.call("SET", "session", bytes(8 << 20), "EX", 9000)
        for name in names:
            target.call("SET", name, bytes(size))
        target.call("CONFIG", "SET", "maxmemory", int(field(target, "memory", "used_memory")) + (4 << 20))
        assert ("Raise that first" in starling(*args, code=code)) == bool(code)
        assert target.call("DBSIZE") == 101 and target.call("STRLEN", names[0]) == (0 if code else 60_000)


@pytest.mark.parametrize(
    ("create", "change"),
    [
        (("ZADD", *(each for n in range(1000) for each in (n, f"u{n}"))), ("ZREM", "u1")),
        (("JSON.SET", "$", f'{{"v":1,"text":"{"words " * 10_000}"}}'), ("JSON.SET", "$.v", 2)),
    ],
    ids=["small elements", "compressible document"],
)
def test_a_small_repair_fits_where_the_whole_values_do_not(create, change, tmp_path, server, starling):
    target, names = server(kind="starling"), [f"k:{n}" for n in range(50)]
    for name in names:
        target.call(create[0], name, *create[1:])
    starling("backup", at(target.port), tmp_path / "copy")
    args = ("restore", at(target.port), tmp_path / "copy", "--yes", "--replace", "--match", "k:*")
    for (command, *rest), code in ((change, 0), (("DEL",), 1)):
        target.call("CONFIG", "SET", "maxmemory", 0)
        for name in names:
            target.call(command, name, *rest)
        # The pure-Python build caches used_memory, and a large write makes it notice what was freed.
        target.call("SET", "other", bytes(40 << 20))
        target.call("CONFIG", "SET", "maxmemory", int(field(target, "memory", "used_memory")) + (2 << 20))
        assert ("Raise that first" in starling(*args, code=code)) == bool(code)


@pytest.mark.parametrize(("keys", "fields", "changed"), [(1, 10_000, 1), (20, 700, 700)])
def test_large_values_need_room_beside_the_damaged_ones(keys, fields, changed, tmp_path, server, starling):
    target, names = server("--maxmemory-policy", "allkeys-lru", kind="starling"), range(keys)

    def fill(count, value):
        for name in names:
            target.call("HSET", f"k:{name}", *(each for field in range(count) for each in (field, value)))

    fill(fields, bytes(1000))
    starling("backup", at(target.port), tmp_path / "copy")
    fill(changed, "")
    target.call("SET", "other", bytes(40 << 20))
    target.call("CONFIG", "SET", "maxmemory", int(field(target, "memory", "used_memory")) + (3 << 20))
    args = ("restore", at(target.port), tmp_path / "copy", "--yes", "--replace", "--match", "k:*")
    assert "Raise that first" in starling(*args, code=1)
    assert target.call("DBSIZE") == keys + 1


def test_the_advised_maxmemory_has_room_for_a_string_that_grows_in_pieces(tmp_path, server, starling):
    target = server("--maxmemory-policy", "allkeys-lru", kind="starling")
    file = write_rdb(tmp_path / "dump.rdb", (0, b"big", bytes(20 << 20)))
    target.call("SETRANGE", "other", 40 << 20, "x")
    target.call("CONFIG", "SET", "maxmemory", int(field(target, "memory", "used_memory")) + (3 << 20))
    args = ("restore", at(target.port), file, "--yes", "--match", "big")
    advised = re.search(r"to about ([\d.]+) MB", starling(*args, code=1))[1]
    target.call("CONFIG", "SET", "maxmemory", int(float(advised) * 2**20))
    starling(*args)
    assert target.call("DBSIZE") == 2


def test_a_shard_gives_only_the_keys_of_its_slots_that_are_not_skipped(file):
    def keys(*owned, skipped=()):
        shard = InputFile(RdbFile(file), owned=frozenset(map(key_slot, owned)), skipped=skipped)
        return [key.key for _, key in Inputs([shard], None).all_keys()]

    assert keys() == []
    assert keys(b"cart:1", b"cart:2", skipped={(0, b"cart:1"), (1, b"cart:2")}) == [b"cart:2"]
