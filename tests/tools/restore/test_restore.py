"""Tests `starling restore` against real servers and clusters."""

from __future__ import annotations

import io
import json
import os
import random
import subprocess
import sys
import time
from itertools import pairwise

import pytest
from rich.console import Console

from starling.protocol.keyslot import key_slot
from starling.protocol.rdb.records import HashRecord, ListRecord
from starling.tools.lib.bulk.running import RESTORE_RULES
from starling.tools.lib.bulk.writing import passes
from starling.tools.lib.bulk.writing.passes import Passes
from starling.tools.lib.bulk.writing.router import Router
from starling.tools.lib.console import stages
from starling.tools.lib.nodes import retry
from starling.tools.lib.nodes.topology import view
from tests.support.waiting import until
from tests.tools.backup.helpers import (
    COMMAND,
    FAR_MS,
    LIBRARY,
    TIMEOUT_S,
    assert_equal,
    at,
    before,
    commands,
    contents,
    fill,
    ports,
    stream,
    write_rdb,
)

pytestmark = [pytest.mark.e2e, pytest.mark.xdist_group("backup")]


def saved(source):
    source.call("SAVE")
    return source.folder / "dump.rdb"


@pytest.fixture
def source(server):
    """A Redis server with 300 keys and a function library."""
    client = server()
    fill([client.port], commands(300))
    client.call("FUNCTION", "LOAD", LIBRARY)
    return client


def test_a_file_is_spread_over_a_cluster_by_a_user_with_the_documented_rules(source, nodes, starling):
    for node in nodes.nodes:
        node.admin.call("ACL", "SETUSER", "loader", "reset", "on", ">secret", "+info", "+cluster")
    args = ("restore", at(nodes.nodes[-1].port), saved(source), "--yes", "--user", "loader", "-a", "secret")
    assert RESTORE_RULES in starling(*args, code=1)
    for node in nodes.nodes:
        node.admin.call("ACL", "SETUSER", "loader", "-@all", *RESTORE_RULES.split())
    assert "Restored and verified 300 keys and 1 function library." in starling(*args)
    assert_equal(contents(*ports(nodes)), contents(source.port))
    assert all(node.admin.call("FCALL", "hello", 0) == b"hello" for node in nodes.primaries())


def test_every_kind_of_difference_is_a_conflict_and_nothing_is_written(source, server, starling):
    target, path, expected = server(), saved(source), contents(source.port)
    starling("restore", at(target.port), path, "--yes")
    changes = [
        ("RPUSH", "key:20", "more"),
        ("SPOP", "key:21"),
        ("ZINCRBY", "key:23", "1e-9", source.call("ZRANGE", "key:23", -1, -1)[0]),
        ("HSET", "key:24", "new", 1),
        ("XACK", "key:26", "workers", "3-1"),
        ("XADD", "key:46", "*", "field", 1),
        ("INCR", "key:27"),
        ("PERSIST", "key:30"),
        ("EXPIRE", "key:31", 1000),
        ("SET", "key:40", "not a list"),
    ]
    target.call_all([*changes, ("DEL", "key:1"), ("SET", "unrelated", 1)])
    changed = contents(target.port)
    output = starling("restore", at(target.port), path, "--yes", code=1)
    assert f"already has {len(changes)} keys with other contents" in output
    assert "Nothing was changed" in output
    assert_equal(contents(target.port), changed)
    output = starling("restore", at(target.port), path, "--yes", "--skip-existing")
    assert f"keeps its version of {len(changes)} keys" in output
    assert target.call("DEL", "key:1") == 1
    assert_equal(contents(target.port), changed)
    output = starling("restore", at(target.port), path, "--replace", code=1)
    assert f"This would replace {len(changes)} keys" in output
    starling("restore", at(target.port), path, "--yes", "--replace")
    assert target.call("DEL", "unrelated") == 1
    assert_equal(contents(target.port), expected)


@pytest.mark.parametrize(("number", "code"), [(9, -9), (15, 130)])
def test_a_killed_restore_can_be_run_again(number, code, source, server, starling):
    target, path = server(), saved(source)
    program = (
        "import os, sys; from starling.tools.lib.bulk.writing import passes; "
        "from starling.tools.cli import main; "
        f"passes.BATCH_KEYS = 100; passes._check_writes = lambda *_: os.kill(os.getpid(), {number}); "
        "sys.exit(main(sys.argv[1:]))"
    )
    args = ("restore", at(target.port), path, "--yes")
    assert subprocess.run([COMMAND[0], "-c", program, *args], check=False).returncode == code
    assert 100 <= target.call("DBSIZE") <= 200
    assert "The target already has" in starling(*args)
    assert_equal(contents(target.port), contents(source.port))


def test_verification_finds_missing_and_changed_keys(source, server, starling, monkeypatch):
    target = server()
    before(monkeypatch, Passes, "compare", lambda: target.call_all([("DEL", "key:1"), ("INCR", "key:7")]))
    output = starling("restore", at(target.port), saved(source), "--yes", code=3)
    assert "1 key missing ('key:1')" in output
    assert "1 key different ('key:7')" in output


@pytest.mark.parametrize(("policy", "advice"), [("noeviction", "OOM"), ("allkeys-lru", "is evicting")])
def test_a_target_without_enough_memory(policy, advice, server, starling, tmp_path):
    target = server("--maxmemory", "3mb", "--maxmemory-policy", policy)
    path = write_rdb(tmp_path / "a.rdb", *((0, b"%d" % each, os.urandom(10_000)) for each in range(400)))
    assert "its maxmemory is" in starling("restore", at(target.port), path, "--yes", code=1)
    target.call("CONFIG", "SET", "maxmemory", "4mb")  # Only the server's overhead exceeds this.
    output = starling("restore", at(target.port), path, "--yes", code=3)
    assert advice in output
    assert "maxmemory" in output
    target.call("CONFIG", "SET", "maxmemory", 0)
    assert "verified 400 keys" in starling("restore", at(target.port), path, "--yes")


def test_databases_are_kept_or_refused_or_selected(server, starling_nodes, starling, tmp_path):
    path = write_rdb(tmp_path / "a.rdb", (0, b"key", b"zero"), (5, b"key", b"five"))
    target = server()
    starling("restore", at(target.port), path, "--yes")
    assert [contents(target.port, database=each)[b"key"][1] for each in (0, 5)] == [b"zero", b"five"]
    conflict = starling("restore", at(target.port), path, "--yes", "--database", 5, code=1)
    assert "warning: the keys of database 5 go into database 0" in conflict and "--replace" in conflict
    where = at(starling_nodes.entry().port)
    refusal = starling("restore", where, path, "--yes", code=1)
    assert "1 key in database 5, which the target refuses" in refusal and "`cluster-databases`" in refusal
    assert not contents(*ports(starling_nodes))
    starling("restore", where, path, "--yes", "--database", 5)
    assert contents(*ports(starling_nodes))[b"key"][1] == b"five"


def test_keys_and_fields_that_expire_before_or_during_the_restore(server, starling, tmp_path, monkeypatch):
    target, soon_ms = server(kind="redis-7.4"), time.time_ns() // 10**6 + 700
    path = write_rdb(
        tmp_path / "a.rdb",
        (0, b"past", b"value", 1000),
        (0, b"soon", ListRecord([b"item"]), soon_ms),
        (0, b"emptied", HashRecord({b"a": b"1"}, expiries={b"a": soon_ms})),
        (0, b"hash", HashRecord({b"a": b"1", b"b": b"2", b"c": b"3"}, expiries={b"a": 1000, b"b": soon_ms})),
    )
    before(
        monkeypatch, Passes, "compare", lambda: until("expiry", lambda: target.call("DBSIZE") == 1, TIMEOUT_S)
    )
    assert "expired key" in starling("restore", at(target.port), path, "--yes")
    assert target.call("HGETALL", "hash") == [b"c", b"3"]


def test_a_jump_of_the_local_clock_drops_no_key(server, starling, tmp_path, monkeypatch):
    target, path = server(), write_rdb(tmp_path / "a.rdb", (0, b"key", b"value", FAR_MS))
    before(monkeypatch, Passes, "write", lambda: monkeypatch.setattr(time, "time_ns", lambda: FAR_MS * 10**7))
    starling("restore", at(target.port), path, "--yes")
    assert target.call("GET", "key") == b"value"


def test_field_ttls_are_refused_for_a_target_without_them(server, starling, tmp_path):
    record = HashRecord({b"a": b"1"}, expiries={b"a": FAR_MS})
    target, path = server(), write_rdb(tmp_path / "a.rdb", (0, b"first", b"1"), (0, b"hash", record))
    output = starling("restore", at(target.port), path, "--yes", code=1)
    assert "'hash' (the target does not support hash field TTLs)" in output
    assert target.call("DBSIZE") == 0


def test_duplicate_keys_need_replace_and_then_the_last_file_wins(server, starling, tmp_path):
    target = server()
    first = write_rdb(tmp_path / "a.rdb", (0, b"a", b"1"), (0, b"both", b"old"), (1, b"b", b"1"))
    second = write_rdb(tmp_path / "b.rdb", (0, b"both", b"new"), (0, b"b", b"2"))
    output = starling("restore", at(target.port), first, second, "--yes", code=1)
    assert f"1 duplicate key, such as 'both' in {first}" in output
    assert "verified 4 keys" in starling("restore", at(target.port), first, second, "--yes", "--replace")
    assert target.call("MGET", "a", "both", "b") == [b"1", b"new", b"2"]
    assert "verified 2 keys" in starling("restore", at(target.port), second, second, "--yes")


def test_function_libraries_conflict_with_the_target_and_between_files(server, starling, tmp_path):
    target, other = server(), LIBRARY.replace("return 'hello'", "return 'other'")
    first = write_rdb(tmp_path / "a.rdb", (0, b"a", b"1"), libraries=[LIBRARY])
    second = write_rdb(tmp_path / "b.rdb", libraries=[other])
    args = ("restore", at(target.port), first, "--yes")
    assert "different versions of the function library 'greetings'" in starling(*args, second, code=1)
    target.call("FUNCTION", "LOAD", other.replace("greetings", "rival"))
    assert "refused the function library 'greetings'" in starling(*args, code=3)
    target.call_all([("FUNCTION", "FLUSH"), ("FUNCTION", "LOAD", other)])
    assert "different function library named 'greetings'" in starling(*args, code=1)
    assert target.call("DBSIZE") == 0
    assert "mutually exclusive" in starling(*args, "--replace", "--skip-existing", code=1)
    starling(*args, "--skip-existing")
    assert target.call_all([("FCALL", "hello", 0), ("DBSIZE",)]) == [b"other", 1]
    starling(*args, "--replace")
    assert target.call("FCALL", "hello", 0) == b"hello"


def test_damaged_inputs_are_refused_before_anything_is_written(source, server, starling, tmp_path):
    target, folder = server(), tmp_path / "backup"
    starling("backup", at(source.port), folder)
    shard, manifest = folder / "shard-0.rdb", folder / "manifest.json"
    data, text = shard.read_bytes(), manifest.read_text()

    def refused(path, content, *inputs):
        original = path.read_bytes() if path.exists() else b""
        path.write_bytes(content)
        output = starling("restore", at(target.port), *(inputs or [folder]), "--yes", code=1)
        path.write_bytes(original)
        return output

    def edited(**changes):
        fields = json.loads(text)
        (fields if "version" in changes else fields["shards"][0]).update(changes)
        return json.dumps(fields).encode()

    assert "bytes instead of" in refused(shard, data[:-1])
    assert "wrong RDB checksum" in refused(shard, data[:500] + bytes([data[500] ^ 1]) + data[501:])
    assert "SHA-256" in refused(shard, data[:-8] + bytes(8))
    assert "is damaged" in refused(manifest, text.encode()[:-20])
    assert "not the manifest" in refused(manifest, b"[]")
    assert "has version 3" in refused(manifest, edited(version=3))
    assert "not the name of a file" in refused(manifest, edited(file="../dump.rdb"))
    assert "shard-1.rdb is missing" in refused(manifest, edited(file="shard-1.rdb"))
    assert "slot range" in refused(manifest, edited(slots=[[0, 16384]]))
    assert "the manifest says 301" in refused(manifest, edited(keys=301))
    loose = tmp_path / "loose.rdb"
    assert "not an RDB file" in refused(loose, b"", folder, loose)
    assert "damaged near offset" in refused(loose, data[:4000] + bytes(8), folder, loose)
    assert "RDB format version 99" in refused(loose, b"REDIS0099\xff" + bytes(8), folder, loose)
    assert "does not exist" in starling("restore", at(target.port), tmp_path / "none", code=1)
    assert target.call_all([("DBSIZE",), ("FUNCTION", "LIST")]) == [0, []]


def test_an_aof_is_refused_and_its_base_file_causes_a_warning(server, starling):
    source = server("--appendonly", "yes", "--appendfsync", "always")
    folder, where = source.folder / "appendonlydir", at(source.port)
    assert "holds an AOF" in starling("restore", where, folder, "--yes", code=1)
    assert "warning" not in starling("restore", where, *folder.glob("*.rdb"), "--yes")
    source.call("SET", "key", "later")
    assert "lacks the later writes" in starling("restore", where, *folder.glob("*.rdb"), "--yes")


def test_it_asks_before_writing(server, starling, tmp_path, monkeypatch):
    target, path = server(), write_rdb(tmp_path / "a.rdb", (0, b"key", b"1"))
    assert "pass --yes" in starling("restore", at(target.port), path, code=1)
    for answer, code in (("n", 1), ("y", 0)):
        assert target.call("DBSIZE") == 0
        terminal = io.StringIO(f"{answer}\n")
        terminal.isatty = lambda: True
        monkeypatch.setattr(sys, "stdin", terminal)
        assert f"Restore 1 key into {at(target.port)}" in starling(
            "restore", at(target.port), path, code=code
        )
    assert target.call("DBSIZE") == 1


def test_a_standalone_replica_is_refused(server, starling, tmp_path):
    replica = server("--replicaof", "127.0.0.1", str(server().port))
    path = write_rdb(tmp_path / "a.rdb", (0, b"key", b"1"))
    assert "is a replica" in starling("restore", at(replica.port), path, "--yes", code=1)


def test_moved_and_ask_redirects_are_followed(nodes, starling, tmp_path, monkeypatch):
    path = write_rdb(tmp_path / "a.rdb", (0, b"moved", b"1"), (0, b"asked", ListRecord([b"2"])))

    def redirect(key, *, finish):
        owner = nodes.primary_of(key)
        new = next(node for node in nodes.primaries() if node is not owner)
        slot, new_id = key_slot(key), view(new.admin)[0].id
        new.admin.call("CLUSTER", "SETSLOT", slot, "IMPORTING", view(owner.admin)[0].id)
        owner.admin.call("CLUSTER", "SETSLOT", slot, "MIGRATING", new_id)
        for node in (new, owner) if finish else ():
            node.admin.call("CLUSTER", "SETSLOT", slot, "NODE", new_id)
        holders[slot] = new

    holders = {}
    before(
        monkeypatch,
        Router,
        "start",
        lambda: (redirect(b"moved", finish=True), redirect(b"asked", finish=False)),
    )
    assert "verified 2 keys" in starling("restore", at(nodes.entry().port), path, "--yes")
    assert [node.admin.call("CLUSTER", "COUNTKEYSINSLOT", slot) for slot, node in holders.items()] == [1, 1]


def test_writes_that_a_failover_loses_are_repeated(source, starling_nodes, starling, monkeypatch):
    primary = starling_nodes.primaries()[0]
    [replica] = [node for node in starling_nodes.shard_of(primary) if node is not primary]

    def lose_the_primary():
        primary.kill()
        replica.admin.call("CLUSTER", "FAILOVER", "TAKEOVER")
        until("the takeover", lambda: view(replica.admin)[0].is_primary, TIMEOUT_S)
        replica.admin.call("FLUSHALL")  # As if none of the writes had been replicated.

    monkeypatch.setattr(passes, "BATCH_KEYS", 100)
    before(monkeypatch, Router, "start", lose_the_primary, call=2)
    assert "Restoring again" in starling("restore", at(primary.port), saved(source), "--yes")
    assert_equal(contents(*ports(starling_nodes)), contents(source.port))


def test_a_cluster_that_is_down_is_waited_for_but_not_forever(redis_nodes, starling, tmp_path, monkeypatch):
    path, owner = write_rdb(tmp_path / "a.rdb", (0, b"key", b"1")), redis_nodes.primary_of("key")
    args = ("restore", at(owner.port), path, "--yes")

    def slot(verb):
        return lambda: owner.admin.call("CLUSTER", verb, key_slot(b"key"))

    with monkeypatch.context() as patch:
        patch.setattr(retry, "RETRY_S", 0.2)
        before(patch, Router, "start", slot("DELSLOTS"))
        assert "gave up after retrying" in starling(*args, code=3)
    assert "no reachable primary serves the slots" in starling(*args, code=1)
    slot("ADDSLOTS")()
    before(monkeypatch, Router, "start", slot("DELSLOTS"))
    before(monkeypatch, Router, "_pause_and_reload", slot("ADDSLOTS"))
    assert "verified 1 key" in starling(*args)


def large_keys(*, field_ttls, size=2200):
    """Yields a large key of each type. At the default size, its RESTORE would exceed 1 MB."""
    rng = random.Random(1)
    members = [rng.randbytes(500) for _ in range(size)]
    fields = [("HSET", "hash", *(arg for each in members for arg in (each, 1)))]
    yield b"hash", fields + [("HPEXPIREAT", "hash", FAR_MS, "FIELDS", 9, *members[:9])] * field_ttls
    yield b"list", [("RPUSH", "list", *members), ("PEXPIREAT", "list", FAR_MS)]
    yield b"same", [("RPUSH", "same", *[b"x" * 500] * 2200)]
    yield b"set", [("SADD", "set", *members)]
    yield b"zset", [("ZADD", "zset", "inf", "top", *(a for m in members for a in (repr(rng.random()), m)))]
    yield b"stream", stream("stream", members)
    yield b"random", [("SET", "random", b"".join(members[:2000]))]
    yield b"compressed", [("SET", "compressed", b"".join(each * 2 for each in members[:1000]))]
    yield b"small", [("SET", "small", 1)]


@pytest.mark.parametrize("kind", ["starling", "valkey-9.1"])
def test_large_values_are_sent_in_pieces(kind, server, starling):
    source = server(kind="redis-8.8" if kind == "starling" else kind)
    target = server("--proto-max-bulk-len", "1mb", kind=kind)
    fill([source.port], large_keys(field_ttls=True))
    source.call_all([("MOVE", "set", 3), ("MOVE", "random", 3)])
    starling("restore", at(target.port), saved(source), "--yes")
    for database in (0, 3):
        assert_equal(contents(target.port, database=database), contents(source.port, database=database))


@pytest.mark.parametrize("entries", [1, 400])
def test_a_stream_keeps_its_idempotent_producers(entries, server, starling):
    servers = [server(kind=kind) for kind in ("redis-8.8", "starling", "redis-8.8")]
    adds = [("XADD", "s", "IDMP", "me", each, "*", "field", os.urandom(1500)) for each in range(entries)]
    last_id = servers[0].call_all(adds)[-1]
    servers[1].call("CONFIG", "SET", "rdb-format", "redis-7.0")
    for source, target in pairwise(servers):
        starling("restore", at(target.port), saved(source), "--yes")
        assert target.call(*adds[-1]) == last_id
        assert target.call("XLEN", "s") == entries


def test_large_values_are_compared_and_survive_an_interruption(server, starling, monkeypatch):
    source, target = server(), server()
    fill([source.port], large_keys(field_ttls=False, size=600))
    args, expected = ("restore", at(target.port), saved(source), "--yes"), contents(source.port)

    def interrupt():
        raise KeyboardInterrupt

    before(monkeypatch, Router, "run", interrupt, call=4)
    assert "can be run again" in starling(*args, code=130)
    assert target.call("KEYS", "*:starling-restore:*")
    starling(*args)
    assert_equal(contents(target.port), expected)
    changes = [
        ("HSET", "hash", target.call("HRANDFIELD", "hash"), 2),
        ("LSET", "list", 590, "other"),
        ("RPUSH", "same", "more"),
        ("SPOP", "set"),
        ("ZADD", "zset", 5, "top"),
        ("XACK", "stream", "workers", "3-1"),
        ("SETRANGE", "random", 290_000, "other"),
        ("EXPIRE", "compressed", 1000),
    ]
    target.call_all(changes)
    assert f"already has {len(changes)} keys with other contents" in starling(*args, code=1)
    starling(*args, "--replace")
    assert_equal(contents(target.port), expected)


def test_a_piece_that_is_sent_twice_does_not_end_up_in_the_value(
    redis_nodes, starling, tmp_path, monkeypatch
):
    items = [os.urandom(500) for _ in range(1200)]
    path, exchange, lost = (
        write_rdb(tmp_path / "a.rdb", (0, b"list", ListRecord(items))),
        Router._exchange,
        [],
    )

    def lose_one_reply(self, address, database, requests):
        replies = exchange(self, address, database, requests)
        if requests[0][0] == b"RPUSH" and not lost:
            lost.append(retry.UnstableClusterError("connection lost"))
            return lost
        return replies

    monkeypatch.setattr(Router, "_exchange", lose_one_reply)
    starling("restore", at(redis_nodes.entry().port), path, "--yes")
    assert lost
    assert contents(*ports(redis_nodes)) == {b"list": [b"list", items, -1]}


def test_a_string_above_proto_max_bulk_len_is_named_before_any_write(server, starling, tmp_path):
    target = server("--proto-max-bulk-len", "1mb")
    path = write_rdb(tmp_path / "a.rdb", (0, b"small", b"1"), (0, b"big", os.urandom(1_100_000)))
    output = starling("restore", at(target.port), path, "--yes", code=1)
    assert "'big' (needs a proto-max-bulk-len of 1,100,000 bytes)" in output
    assert target.call("DBSIZE") == 0


@pytest.mark.parametrize("is_terminal", [False, True])
def test_progress_is_a_bar_on_a_terminal_and_plain_lines_in_a_log(is_terminal, monkeypatch):
    monkeypatch.setattr(stages, "_LINE_EVERY_S", 0.01)
    output = io.StringIO()
    console = Console(file=output, force_terminal=is_terminal, _environ={"TERM": "xterm"}, highlight=False)
    with stages.Stage(console, "restoring", 200) as stage:
        stage.keys, stage.done_bytes = 1000, lambda: 50
        until("progress", lambda: "25%, 1,000 keys" in output.getvalue(), TIMEOUT_S)
    assert "restoring: 100%, 1,000 keys" in output.getvalue()
    assert ("━" in output.getvalue()) == ("\x1b" in output.getvalue()) == is_terminal
