"""Imports real clusters and servers into real shards, with faults at each step."""

import io
import os
import pty
import re
import shlex
import subprocess
import sys
from contextlib import suppress
from unittest.mock import patch

import pytest

from starling.testing import Cluster
from starling.tools.importing import source_shards
from starling.tools.importing.subcommands import IMPORT_RULES
from starling.tools.lib.errors import WaitTimeoutError
from starling.tools.lib.local.ports import free_port
from tests.peers.workloads import fill
from tests.support.server_process import REDIS_7_0
from tests.support.waiting import until
from tests.tools.importing.sides import HOST, KILLED_AT, Side, application, key_in, redis_cluster

pytestmark = [pytest.mark.e2e, pytest.mark.xdist_group("move"), pytest.mark.timeout(900)]

DATABASES = 3
LIBRARY = "#!lua name=lib\nredis.register_function('f', function() return 1 end)"
COPYING, CLOSING = "CLUSTER IMPORT START", "CONFIG SET min-replicas-to-write"
STAGES = [COPYING, "CLUSTER IMPORTAPPLY", CLOSING, "CLUSTER IMPORT COMPLETE", "CLUSTER IMPORT END"]
FIRST, MIDDLE, LAST = map(key_in, (0, 6000, 16383))


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    options = {"appendonly": "yes", "cluster_fast_failover": "yes", "node_timeout_ms": 5000}
    options["cluster_databases"] = DATABASES
    with Cluster(tmp_path_factory.mktemp("target"), primaries=4, replicas=1, **options) as started:
        yield started


@pytest.fixture
def new(cluster):
    side = Side(cluster.nodes)
    for node in side.primaries():
        side.ask(node, ("CLUSTER", "IMPORT", "END", "FORCE"))
    cluster.reset()
    return side


@pytest.fixture
def old(launch):
    side = redis_cluster(launch, REDIS_7_0)
    for key in (FIRST, MIDDLE, LAST):
        side.run(f"SET {key} 1")
    return side


@pytest.fixture
def server(launch):
    side = Side([launch(REDIS_7_0, "--repl-diskless-sync-delay", "0", config="")])
    side.run(f"MSET {FIRST} 1 {MIDDLE} 1 {LAST} 1")
    return side


@pytest.fixture
def move(starling, new):
    return lambda old, *flags, code=0: starling(
        "import", old.address, new.address, "--yes", *flags, code=code
    )


def assert_moved(old, new, counters=None, databases=1):
    until(
        "the cluster",
        lambda: all(b"state:fail" not in node.do("CLUSTER", "INFO") for node in old.primaries()),
    )
    assert not old.accepts_writes()
    assert new.content(databases) == old.content(databases)
    assert {key: int(new.run(f"GET {key}")) for key in counters or ()} == (counters or {})
    assert all(b"import_stage" not in new.ask(node, ("INFO",))[0] for node in new.primaries())


def assert_undone(old, new):
    assert old.accepts_writes()
    assert new.accepts_writes()
    assert new.content() == {"functions": []}


def promote(replica):
    def attempt():
        """Redis can miss the votes if its bus links are new."""
        if not replica.do("CLUSTER", "FAILOVER").startswith(b"+OK"):
            return replica.info("replication", "role") == "master"
        with suppress(WaitTimeoutError):
            return until("the election", lambda: replica.info("replication", "role") == "master", 6)

    until("the failover", attempt)


@pytest.mark.parametrize("kind", [REDIS_7_0, "redis-8.8", "valkey-9.1"])
@pytest.mark.ci_cases(1)
def test_a_cluster_moves_under_load_and_stays_closed(kind, launch, new, move, before, starling):
    old = redis_cluster(launch, kind)
    old.run("SETRANGE large 900000 x")
    before(COPYING, lambda: [node.do("FUNCTION", "LOAD", LIBRARY) for node in old.primaries()])
    with application(old) as counters:
        output = move(old, *["--rewrite-config"] * (kind != REDIS_7_0))
    assert "warning" not in output
    assert_moved(old, new, counters)
    assert new.run(f"SET {FIRST} mine") == b"OK"
    assert "The target accepts writes" in move(old)
    assert new.run(f"GET {FIRST}") == b"mine"
    replica = old.nodes[3]
    replica.kill()
    replica.start()
    replica.wait_for("replication", "master_link_status", "up")
    promote(replica)
    until("the refusal", lambda: replica.do("DEL", FIRST).startswith(b"-NOREPLICAS"))
    starling(*shlex.split(output.splitlines()[-1])[1:])
    assert replica.do("SET", FIRST, 1) == b"+OK\r\n"
    assert "not empty" in move(old, code=1)


def test_one_server_is_split_into_shards(launch, new, move, before):
    primary, replica = servers = [launch("redis-8.8", config="") for _ in range(2)]
    fill(primary, "redis-8.8")
    primary.run("SELECT 3", "FLUSHDB", "SELECT 0", "SET moved 1", "MOVE moved 1", "SWAPDB 1 1")
    primary.do("VCARD", "absent")
    primary.run("MGET a b")
    replica.replicate(primary)
    writes = "MSET a 1 b 2 c 3 d 4", "MULTI", "INCR a", "INCR b", "EXEC", "DEL c d", "MSETNX e 1 f 2"
    writes += "MSETEX 2 g 1 h 2 NX EX 999", "COPY a {a}2 DB 0", "SWAPDB 1 1", "SELECT 2", "FLUSHDB"
    writes += "MSET a 5 b 6", "MOVE a 1", "COPY b {b}2 DB 1", "COPY b b DB 0 REPLACE", "SELECT 0"
    before(COPYING, lambda: primary.run(*writes))
    output = move(Side(servers))
    refused = re.search("would refuse: .*", output)[0]
    assert "VCARD (1 call)" in refused and "SWAPDB" in refused and not re.search(r"\bMOVE", refused)
    assert re.search("share a slot.*MGET", output)
    assert_moved(Side(servers), new, databases=DATABASES)
    replica.run("REPLICAOF NO ONE")
    assert not Side(servers).accepts_writes()


@pytest.mark.ci_cases(3)
@pytest.mark.parametrize(
    ("writes", "message"),
    [
        (["SET a 1", "RENAME a b"], "RENAME on .a., .b."),
        (["RPUSH l 1", "SORT l BY w* STORE {l}2"], r"SORT on .*w\*"),
        (["SELECT 3", "SET a 1"], "uses database 3.*`cluster-databases`.*--database"),
        (["SET a 1", "MOVE a 3"], "uses database 3"),
        (["SWAPDB 0 1"], "SWAPDB on .0., .1., which shards refuse"),
        (["DEBUG POPULATE 1"], "verification failed"),
    ],
)
def test_a_write_that_shards_cannot_repeat_stops_the_import(writes, message, server, new, move, before):
    before(COPYING, lambda: server.run(*writes))
    assert re.search(message, move(server, code=3))
    assert_undone(server, new)


def test_one_database_is_selected(server, new, move, before):
    server.run("SELECT 3", "MSET a 1 b 2")
    assert "--database" in move(server, code=1)
    assert "no keys in database 4" in move(server, "--database", 4, code=1)
    before(
        COPYING, lambda: server.run("SET a 9", "FLUSHDB", "SELECT 3", "INCR a", "MOVE b 1", "COPY a a DB 2")
    )
    move(server, "--database", 3)
    assert new.content() == {(0, b"a"): (b"2", -1), "functions": []}
    assert "not empty" in move(server, "--database", 1, code=1)
    for node in new.primaries():
        new.ask(node, ("FLUSHALL",))
    with patch("starling.tools.importing.settings.SettingsCopy.copy_before_switch") as copy_settings:
        refusal = move(server, "--database", 3, code=1)
    assert "only 0 of the source's 1 keys. If the rest has expired" in refusal and not copy_settings.called
    assert "already refuses writes" in move(server, "--database", 1)
    assert new.run("GET b") == b"2"


def test_flushall_clears_only_the_slots_of_its_shard(old, new, move, before):
    old.run(f"SET {key_in(5000)} 1")
    before(COPYING, lambda: old.nodes[0].run("FLUSHALL", f"SET {key_in(1)} 1"))
    move(old)
    assert new.run(f"GET {MIDDLE}") == b"1"
    assert_moved(old, new)


def test_the_databases_of_a_valkey_cluster_are_kept(launch, new, move, before):
    old = redis_cluster(launch, "valkey-9.1", 0, "--cluster-databases", "16")
    for key in (FIRST, key_in(5000), MIDDLE, LAST):
        old.run(f"SET {key} 0", "SELECT 1", f"SET {key} 1")

    def write():
        old.run("SELECT 1", f"COPY {FIRST} {FIRST} DB 2")
        old.run("MULTI", "SELECT 1", f"MOVE {LAST} 2", "SELECT 2", f"INCR {LAST}", "EXEC")
        old.ask(old.nodes[0], ("SELECT", 1), ("FLUSHDB",))

    before(COPYING, write)
    move(old)
    assert_moved(old, new, databases=DATABASES)
    assert [new.run(f"SELECT {at}", f"GET {key}") for at, key in ((1, MIDDLE), (2, LAST))] == [b"1", b"2"]


def test_a_rehearsal_changes_neither_side(server, new, starling):
    output = starling("import", server.address, new.address, "--rehearse")
    assert re.search(r"verified 3 keys. A switch would pause writes for about \d+ ms", output)
    assert not server.nodes[0].config.read_text()
    assert_undone(server, new)


def test_a_source_without_a_config_file_is_reported_first(launch, new, starling):
    output = starling("import", launch(REDIS_7_0).address, new.address, code=1)
    assert "cannot save its configuration" in output


def test_renewed_ttls_do_not_expire_and_slots_do_not_move(launch, new, move, before):
    old = Side([launch("redis-8.8", config="")])

    def outlive():
        at_ms = old.run("PEXPIRETIME k")
        assert old.run("HPEXPIRE h 999000 FIELDS 1 f", "PEXPIRE k 999000") == 1
        until("the old expiry", lambda: int(new.run("TIME")[0]) * 1000 > at_ms)

    def reshard():
        refusals.extend(str(new.ask(node, ("CLUSTER", "DELSLOTS", 0))[0]) for node in new.primaries())

    refusals = []
    before("REPLCONF capa", lambda: old.run("HSETEX h PX 3000 FIELDS 1 f v", "SET k 1 PX 3000"))
    before(COPYING, outlive)
    before(CLOSING, reshard)
    move(old)
    assert all("until `starling import`" in each for each in refusals)
    assert new.run("HGET h f") == b"v"
    assert_moved(old, new)


def test_a_full_target_stops_the_import_instead_of_evicting(server, new, move, before):
    def limit(size):
        for node in new.nodes:
            new.ask(node, ("CONFIG", "SET", "maxmemory-policy", "allkeys-lru", "maxmemory", size))

    before(CLOSING, lambda: limit(1))
    try:
        assert "maxmemory" in move(server, code=3)
        assert all(b"evicted_keys:0" in new.ask(node, ("INFO",))[0] for node in new.nodes)
        assert "its maxmemory is 1" in move(server, code=1)
    finally:
        limit(0)
    assert_undone(server, new)


def test_a_reshard_of_the_source_stops_the_import(old, new, move, before):
    source, target = old.nodes[:2]
    source_id, target_id = (old.ask(each, ("CLUSTER", "MYID"))[0].decode() for each in (source, target))

    def migrate():
        target.run(f"CLUSTER SETSLOT 0 IMPORTING {source_id}")
        source.run(f"CLUSTER SETSLOT 0 MIGRATING {target_id}", f"MIGRATE {HOST} {target.port} {FIRST} 0 5000")

    before(COPYING, migrate)
    assert "being resharded" in move(old, code=3)
    assert_undone(old, new)
    assert "open slots [0]" in move(old, code=1)


def test_broken_links_and_failovers_resume_without_a_second_copy(old, new, move, before):
    before(COPYING, lambda: (old.nodes[1].run("CLIENT KILL TYPE replica"), promote(old.nodes[3])))
    with application(old) as counters:
        output = move(old)
    assert "again" not in output
    assert_moved(old, new, counters)


def test_a_shard_that_cannot_resume_is_copied_again(old, new, move, before):
    writes = "DEBUG CHANGE-REPL-ID", "CLIENT KILL TYPE replica", f"DEL {FIRST}", f"SET {key_in(5000)} 1"
    before(COPYING, lambda: old.nodes[0].run(*writes))
    assert "Copying the slots [0-5460] again" in move(old)
    assert_moved(old, new)


def test_a_source_that_restarts_empty_does_not_replace_the_copy(server, new, move, before):
    before(COPYING, lambda: (server.nodes[0].kill(), server.nodes[0].start()))
    assert "only 0 of its 3 keys" in move(server, code=3)
    assert new.run(f"GET {LAST}") == b"1"


def test_the_switch_needs_every_node_of_the_source(old, new, move, starling):
    old.nodes[3].kill()
    output = move(old, "--timeout", 0, code=3)
    assert_undone(old, new)
    starling("call", *re.search("`starling call (.*?)`", output)[1].split(), code=1)
    move(old)
    assert_moved(old, new)


@pytest.mark.parametrize(
    "step",
    [f"{STAGES[4]}+1", f"{CLOSING}+4", f"{STAGES[3]}+2", f"{COPYING}+2", f"{STAGES[1]}+2", *STAGES[2:]],
)
@pytest.mark.release
def test_a_killed_tool_can_be_run_again(step, old, new, move):
    args = [sys.executable, "-c", KILLED_AT, step, "import", old.address, new.address, "--yes"]
    with application(old) as counters:
        assert subprocess.run(args, timeout=120).returncode == -9
        # Until its import has started, a shard is just part of an empty cluster.
        assert not (old.accepts_writes() and new.accepts_writes()) or step.startswith(COPYING)
        is_open = new.run(f"SET {{{FIRST}}}mine 1") == b"OK"
        move(old)
    assert new.run(f"DEL {{{FIRST}}}mine") == is_open == (step == f"{STAGES[4]}+1")
    assert_moved(old, new, counters)


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize("step", [CLOSING, "REPLCONF capa", *STAGES[:2], *STAGES[3:]])
def test_the_import_outlasts_the_loss_of_a_source_primary(step, old, new, move, before):
    def fail_over():
        old.nodes[0].kill()
        old.nodes[3].wait_for("replication", "role", "master")
        old.nodes[0].start()
        old.nodes[0].wait_for("replication", "master_link_status", "up")

    before(step, fail_over)
    with application(old):
        move(old)
    assert_moved(old, new)
    promote(old.nodes[0])
    assert not old.accepts_writes()


@pytest.mark.parametrize("step", STAGES[::-1])
@pytest.mark.ci_cases(1)
def test_the_import_outlasts_the_loss_of_a_target_primary(step, server, new, cluster, move, before):
    node = cluster.primary_of(MIDDLE)

    def fail_over():
        node.kill()
        until("the failover", lambda: len(new.primaries()) == 4)
        assert not new.accepts_writes() or step == COPYING
        node.restart()

    before(step, fail_over)
    with application(server) as counters:
        assert "Trying again" in move(server)
    assert_moved(server, new, counters)


def test_a_shard_that_restarts_without_files_is_copied_again(server, starling, before, tmp_path):
    with Cluster(tmp_path / "target", replicas=0, write_acks=0, node_timeout_ms=5000, save="") as target:
        new, node = Side(target.nodes), target.primary_of(FIRST)
        before(STAGES[4], lambda: (node.kill(), node.restart()))
        starling("import", server.address, new.address, "--yes")
        assert_moved(server, new)


def test_a_target_that_has_lost_its_copy_is_not_reported_as_finished(server, new, move):
    server.run("DEBUG POPULATE 100")
    move(server)
    assert "103 keys, and the source 103" in move(server)
    new.ask(new.primaries()[0], ("FLUSHALL",), *(("SET", key_in(slot), 1) for slot in range(0, 16384, 4096)))
    assert "of the source's 103 keys" in move(server, code=1)


def test_a_delete_on_an_opened_shard_survives_the_next_run(server, new, move):
    args = [sys.executable, "-c", KILLED_AT, f"{STAGES[4]}+1", "import", server.address, new.address, "--yes"]
    assert subprocess.run(args, timeout=120).returncode == -9
    assert new.run(f"DEL {FIRST}") == 1
    move(server)
    assert [new.run(f"INCR {key}") for key in (FIRST, LAST)] == [1, 2]


def test_a_source_that_was_reopened_by_hand_is_copied_again(server, new, move):
    args = [sys.executable, "-c", KILLED_AT, STAGES[4], "import", server.address, new.address, "--yes"]
    assert subprocess.run(args, timeout=120).returncode == -9
    assert "cannot rehearse" in move(server, "--rehearse", "--database", 0, code=1)
    assert server.run("CONFIG SET min-replicas-to-write 0", "SET late 1") == b"OK"
    move(server)
    assert_moved(server, new)


def test_the_operator_picks_the_moment(server, new):
    keyboard, terminal = pty.openpty()
    args = [sys.executable, "-c", KILLED_AT, "NEVER", "import", server.address, new.address]
    with subprocess.Popen(args, stdin=terminal, stdout=subprocess.PIPE, text=True) as tool:
        try:
            for answer in (b"y\n", b"n\n"):
                os.write(keyboard, answer)
                assert any("switch to the target now?" in line for line in tool.stdout)
            assert server.run("SET late 1") == b"OK"
            until("the write", lambda: new.run("GET late") == b"1")
            assert not new.accepts_writes()
            os.write(keyboard, b"y\n")
            assert "Point the clients" in tool.stdout.read()
        finally:
            tool.kill()
            os.close(keyboard)
            os.close(terminal)
    assert_moved(server, new)


def test_starling_clusters_move_in_both_directions(new, move, starling, tmp_path, before):
    with Cluster(tmp_path, unsharded=True, node_timeout_ms=5000, cluster_settle_ms=200) as unsharded:
        old = Side(unsharded.nodes)
        assert old.run("HSETEX h EX 9999 FIELDS 1 f v") == 1

        def interrupt():
            raise KeyboardInterrupt

        before("CLUSTER SHARED CONFIG SET", lambda: before("CONFIG GET", interrupt))
        move(old, code=130)
        assert_undone(old, new)
        with application(old) as counters:
            output = move(old)
        assert not old.accepts_writes()
        assert new.content() == (expected := old.content())
        assert {key: int(new.run(f"GET {key}")) for key in counters} == counters
        assert "same cluster" in move(new, code=1)
        starling(*shlex.split(output.splitlines()[-1])[1:])
        until("writes", lambda: old.run("FLUSHALL") == b"OK")
        output = starling("import", new.address, old.address, "--yes")
        assert not new.accepts_writes()
        starling(*shlex.split(output.splitlines()[-1])[1:])
        assert old.content() == expected


def test_each_side_has_its_own_user_and_tls(launch, starling, tmp_path, monkeypatch):
    with Cluster(tmp_path / "target", replicas=0, write_acks=0, tls=True, password="other") as target:
        tls, port, new = target.tls, free_port(), Side(target.nodes, target.access)
        directives = tls.options(port) | {"cluster-enabled": "yes", "cluster-announce-ip": HOST}
        old = launch(REDIS_7_0, config="".join(f"{name} {value}\n" for name, value in directives.items()))
        old.run("CLUSTER ADDSLOTSRANGE 0 16383", f"ACL SETUSER old on >one {source_shards.RULES} -config|set")
        until("the cluster", lambda: old.do("SET", "a", 1) == b"+OK\r\n")
        for node in new.nodes:
            new.ask(node, ("ACL", "SETUSER", "new", "on", ">two", *IMPORT_RULES.split()))
        files = f"ssl_ca_certs={tls.ca_file}&ssl_certfile={tls.certificate}&ssl_keyfile={tls.key}"
        args = [f"rediss://old:one@{HOST}:{port}?{files}", new.address, "--user", "new", "-a", "two"]
        assert "does not allow CONFIG SET" in starling("import", *args, *tls.cli_args(), code=1)
        old.run("ACL SETUSER old +config")
        way_back = starling("import", *args, "--yes", *tls.cli_args()).out.splitlines()[-1]
        assert new.run("INCR a") == 2
        assert old.do("INCR", "a").startswith(b"-NOREPLICAS")
        monkeypatch.setattr(sys, "stdin", io.StringIO("one\n"))
        starling(*shlex.split(way_back)[1:])
        assert old.do("INCR", "a") == b":2\r\n"
