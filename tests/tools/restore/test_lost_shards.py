"""Tests `restore --lost-shards` on real processes."""

from __future__ import annotations

import re
import shlex
import subprocess
from contextlib import closing, contextmanager, suppress

import pytest

from starling.protocol.keyslot import key_slot
from starling.testing import Server
from starling.tools.lib.archives.catalog import open_catalog
from starling.tools.lib.archives.points import choose_shares, stale_slots
from starling.tools.lib.bulk.writing.passes import Passes
from starling.tools.lib.client.connection import Client, ServerError, checked
from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes.keyspace import database_sizes, in_database
from starling.tools.lib.nodes.topology import own_view
from starling.tools.lib.storage.locations import Folder
from starling.tools.testing.cluster import Cluster
from starling.tools.testing.options import Options
from tests.support.process import CLI, output_of
from tests.support.waiting import repeating, until
from tests.tools.backup.helpers import at, before, connect

pytestmark = [pytest.mark.e2e, pytest.mark.slow]

SLOTS = range(5361, 5461)
"""What is left of the shard that gets lost, so that its slots are reassigned quickly."""
KEYS = [key for key in (b"key%d" % number for number in range(20_000)) if key_slot(key) in SLOTS]
LARGE = b"{%s}large" % KEYS[0]
SOURCE, SUMS = (b"{%s}%s" % (KEYS[0], each) for each in (b"source", b"sums"))
DATA = {key: key for key in KEYS} | {LARGE: bytes(3 << 20)}


@contextmanager
def small_shard(tmp_path, **options):
    """Yields a cluster, the nodes of a shard with the data, and the address of another primary."""
    with Cluster(tmp_path / "cluster", Options(**options)) as cluster:
        primary = cluster.primary_of(KEYS[0])
        shard = cluster.shard_of(primary)
        entry = next(node for node in cluster.primaries() if node not in shard)
        cluster.move_slots(SLOTS.start, primary, entry, "atomic")
        primary.admin.call_all([("SET", *pair) for pair in DATA.items()])
        yield cluster, shard, at(entry.port)


@contextmanager
def archiving(where, archive):
    with subprocess.Popen([*CLI, "archive", "run", where, archive, "--interval", "100ms"]) as process:
        try:
            await_point(archive, stale=())
            yield
        finally:
            process.kill()


def await_point(archive, stale):
    def found():
        point = open_catalog(Folder(archive)).point_at(None)
        return stale_slots(choose_shares(point.shards)) == {*stale}

    until("a restore point", found, pause_s=0.05, despite=(AdminError, FileNotFoundError))


def held(nodes):
    """Returns what these nodes serve of the data. A missing key is None."""
    found = {}
    for node in nodes:
        with suppress(AdminError), closing(connect(node.port)) as client:
            replies = zip(DATA, client.pipeline([("GET", key) for key in DATA]), strict=True)
            found |= {key: reply for key, reply in replies if not isinstance(reply, ServerError)}
    return found


def add_rule(admin):
    admin.call_all([("TS.CREATE", SOURCE), ("TS.CREATE", SUMS)])
    admin.call("TS.CREATERULE", SOURCE, SUMS, "AGGREGATION", "sum", 10)
    admin.call("TS.MADD", SOURCE, 1, 1, SOURCE, 11, 2)


def assert_rule_continues(cluster, entry):
    with cluster.client(entry) as client:
        client.execute_command("TS.MADD", SOURCE, 12, 4, SOURCE, 21, 8)
        assert [float(value) for _, value in client.ts().range(SUMS, "-", "+")] == [1, 6]


def interrupt():
    raise KeyboardInterrupt


def test_an_archive_brings_a_shard_back_despite_an_interruption_and_a_failover(
    tmp_path, starling, monkeypatch
):
    archive = tmp_path / "archive"
    with small_shard(tmp_path, replicas=1, write_acks="auto", directives={"appendonly": "yes"}) as (
        cluster,
        shard,
        where,
    ):
        restore = "restore", where, archive, "--lost-shards", "--yes"
        others = [node for node in cluster.nodes if node not in shard]
        receiver = next(node for node in cluster.primaries() if node in others and at(node.port) != where)
        (successor,) = (node for node in cluster.shard_of(receiver) if node is not receiver)

        def never_empty():
            assert None not in held(others).values()

        def fail_over():
            successor.admin.call("CLUSTER", "FAILOVER", "TAKEOVER")
            until("the failover", lambda: receiver.admin.call("ROLE")[0] != b"master")

        with archiving(where, archive):
            add_rule(cluster.primary_of(SOURCE).admin)
            refusal = starling(*restore, code=1)
            assert "no shard is lost" in refusal
            assert f"{archive} --at TIME --slots RANGES --skip-existing" in refusal
            for node in shard:
                node.kill()
            await_point(archive, stale=SLOTS)
            until("the advice", lambda: "ARCHIVE --lost-shards" in run("status", where), pause_s=0.2)
            assert "--lost-shards" in starling("fix", where, "--with-unreachable-primaries", code=1)
            receiver.admin.call("CONFIG", "SET", "maxmemory", 1)
            assert "maxmemory" in starling(*restore, code=1)
            receiver.admin.call("CONFIG", "SET", "maxmemory", 0)
            assert "-<-" not in receiver.admin.text("CLUSTER", "NODES")
            with repeating(never_empty, 0.02):
                before(monkeypatch, Passes, "compare", interrupt)
                assert "can be run again" in starling(*restore, code=130)
                before(monkeypatch, Passes, "write", fail_over)
                output = starling(*restore)
            assert f"Restored and verified {len(DATA) + 2} keys" in output
            assert len({*re.findall(r"replaying \S+", output)}) <= 1
            until("the keys", lambda: held(others) == DATA)
            assert_rule_continues(cluster, successor)
            await_point(archive, stale=())
        with Server() as copy:
            assert "warning" not in starling("restore", at(copy.port), archive, "--yes")
            assert held([copy]) == DATA

        with cluster.client(successor) as client:
            client.delete(KEYS[0])
        for node in shard:
            node.start()
        until("the old keys", lambda: "-<-" in shard[0].admin.text("CLUSTER", "NODES"), despite=AdminError)
        until(
            "the question", lambda: "brings deleted keys back" in starling("fix", where, code=1), pause_s=0.2
        )
        assert held(cluster.nodes) == DATA | {KEYS[0]: None}


def test_a_whole_shard_takes_a_few_requests(tmp_path, starling, count_setslots):
    backup, directives = tmp_path / "backup", {"appendonly": "yes", "appendfsync": "always"}
    with Cluster(tmp_path / "cluster", replicas=1, write_acks="auto", directives=directives) as cluster:
        primary = cluster.primary_of(KEYS[0])
        shard = cluster.shard_of(primary)
        owners = [node for node in cluster.primaries() if node not in shard]
        primary.admin.call_all([("SET", *pair) for pair in DATA.items()])
        starling("backup", at(primary.port), backup)
        lost_epoch = own_view(primary.admin).epoch
        for node in shard:
            node.kill()
        sizes = count_setslots(Client)
        starling("restore", at(owners[0].port), backup, "--lost-shards", "--yes")
        assert sum(sizes) == 6, "each new owner opens its part, claims it, and hears of the other's"
        until("the keys", lambda: held(owners) == DATA)
        for node in owners:
            assert own_view(node.admin).epoch > lost_epoch and not own_view(node.admin).importing


def run(*args):
    return output_of(*CLI, *args, input="", code=None)


def test_a_shard_that_returns_midway_keeps_its_newer_data(tmp_path, starling, monkeypatch):
    backup, foreign = tmp_path / "backup", tmp_path / "foreign"
    with Server() as other:
        starling("backup", at(other.port), foreign)
    options = {"replicas": 0, "write_acks": 0, "directives": {"cluster-databases": 4}}
    with small_shard(tmp_path, **options) as (cluster, (lost,), where):
        restore = "restore", where, "--lost-shards", "--yes"
        checked(in_database(lost.admin, 3, [("SET", KEYS[1], "other")]))
        starling("backup", where, backup)
        lost.admin.call("DEL", KEYS[0])
        checked(in_database(lost.admin, 3, [("DEL", KEYS[1])]))
        lost.admin.call("SAVE")
        lost.kill()
        until("the failure", lambda: "no-successor" in run("status", where), pause_s=0.2)
        assert "of another cluster" in starling(*restore, foreign, code=1)
        before(monkeypatch, Passes, "compare", interrupt)
        starling(*restore, backup, code=130)
        lost.start()
        cluster.wait_ok()
        assert "drops its restored keys" in starling("fix", where)
        assert held(cluster.nodes) == DATA | {KEYS[0]: None}
        assert not any(3 in database_sizes(node.admin) for node in cluster.nodes)

        lost.kill()
        assert f"Restored and verified {len(DATA) + 1} keys" in starling(*restore, backup)
        until("the keys", lambda: held(cluster.nodes) == DATA)
        assert in_database(cluster.primary_of(KEYS[1]).admin, 3, [("GET", KEYS[1])]) == [b"other"]


def test_after_fix_the_errors_and_warnings_name_the_command_that_adds_the_keys(tmp_path, starling):
    archive = tmp_path / "archive"
    with small_shard(tmp_path, replicas=0, write_acks=0) as (cluster, (lost,), where):
        with archiving(where, archive):
            lost.kill()
            await_point(archive, stale=SLOTS)
            assert "All 16384 slots covered" in run("fix", where, "--with-unreachable-primaries", "--yes")
            await_point(archive, stale=())
        with Server() as copy:
            assert "may lack a whole shard" in starling("restore", at(copy.port), archive, "--yes")
        with cluster.client(cluster.primaries()[0]) as client:
            client.set(KEYS[0], "newer")
        (command,) = re.findall(
            "`starling (.*)`", starling("restore", where, archive, "--lost-shards", code=1)
        )
        assert "--slots 5361-5460 " in command
        starling(*shlex.split(command), "--yes")
        assert held(cluster.nodes) == DATA | {KEYS[0]: b"newer"}
