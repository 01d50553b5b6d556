"""The temporary node replays a stream as its source did, whatever the source's configuration."""

import socket
from functools import partial
from pathlib import Path
from types import SimpleNamespace

import pytest
import redis

from starling.protocol.archiving import NodeState
from starling.protocol.resp.primitives import encode_command
from starling.protocol.search_definitions import DEFINE, Definitions, Stamp
from starling.protocol.spread import ALL_SPREAD
from starling.testing import Cluster, Server
from starling.tools.lib.archives.download import BASE, STREAM
from starling.tools.lib.archives.points import Share
from starling.tools.lib.archives.replay import restore_files
from starling.tools.lib.archives.temporary_node import replayed
from starling.tools.lib.bulk.reading.inputs import Inputs
from starling.tools.lib.errors import AdminError
from tests.support.oracle import to_argv
from tests.support.waiting import until
from tests.tools.backup.helpers import write_rdb

pytestmark = pytest.mark.e2e

EXAMPLES = Path(__file__).parents[3] / "docs" / "examples"


@pytest.fixture
def restored(starling):
    """Restores an archive's newest point, and returns a client of the target."""
    with Server() as target:

        def run(running):
            running.stop()
            starling("restore", f"127.0.0.1:{target.port}", running.place, "--yes")
            return target.client()

        yield run


def test_renamed_and_custom_commands(archiver, restored, tmp_path):
    (config := tmp_path / "more.conf").write_text(
        'rename-command RPUSH push\nrename-command APPEND "--x"\nrename-command SETNX APPEND\n'
        + "".join(f"load-library {each}\n" for each in sorted(EXAMPLES.glob("*.py")))
    )
    with Server(include=str(config)) as source:
        client, running = source.client(), archiver(source.port)
        running.mark(tick := partial(client.incr, "tick"))
        for request in (
            ("push", "list", "a"),
            ("--x", "text", "a"),
            ("APPEND", "other", "b"),
            ("LEASE", "lease", "me", 600_000),
            ("RATELIMIT", "limit", 5, 600_000),
            ("FCALL", "push_job", 1, "jobs", 1, "job"),
        ):
            client.execute_command(*request)
        running.mark(tick)
        target = restored(running)
        for key in ("list", "text", "other", "limit", "jobs"):
            assert target.dump(key) == client.dump(key) is not None
        assert target.hgetall("lease") == client.hgetall("lease") != {}


def test_a_new_name_that_a_restart_has_forgotten(archiver, restored, tmp_path):
    (config := tmp_path / "more.conf").write_text("rename-command RPUSH push\n")
    with Server(include=str(config), appendonly="yes") as source:
        running = archiver(source.port)
        running.mark(tick := lambda: source.client().incr("tick"))
        with socket.create_connection(("127.0.0.1", source.port)) as redis_replica:
            redis_replica.sendall(b"PSYNC ? -1\r\n")
            until("the replica", lambda: source.client().info("replication")["connected_slaves"])
        source.client().execute_command("push", "list", "a")
        running.mark(tick)
        source.restart()
        running.mark(tick)
        assert restored(running).lrange("list", 0, -1) == [b"a"]


def test_hyperloglogs_keep_the_encoding_of_their_source(archiver, restored):
    with Server(hll_sparse_max_bytes=15000) as source:
        client, running = source.client(), archiver(source.port)
        running.mark(tick := partial(client.incr, "tick"))
        client.pfadd("visitors", *range(3000))
        running.mark(tick)
        assert 3000 < restored(running).strlen("visitors") == client.strlen("visitors") < 12000


def downloaded(folder, stream, *commands, **settings):
    """Writes a shard's stream as a restore does, without a snapshot, and returns the shard."""
    (aof := folder / stream / "aof").mkdir(parents=True)
    (aof / "node.aof.manifest").write_text(f"file {STREAM} seq 1 type i\n")
    write_rdb(aof / BASE)
    (aof / STREAM).write_bytes(b"".join(encode_command(to_argv(each)) for each in commands))
    state = NodeState(True, "", 0, settings={name.replace("_", "-"): each for name, each in settings.items()})
    return SimpleNamespace(stream=stream, address="a:1", state=state, read_ms=0, spread=ALL_SPREAD)


def digest(folder, *commands, **settings):
    """Replays a stream as `starling archive verify` does."""
    shard = downloaded(folder, "shard", *commands, **settings)
    with replayed(folder, shard, "--enable-debug-command", "yes") as client:
        return client.execute_command("DEBUG", "DIGEST")


def test_the_digest_of_a_hyperloglog_depends_only_on_its_registers(tmp_path):
    """A snapshot may come from a replica that has counted it, or from before a change of the setting."""
    adding = ("PFADD", "visitors", *range(100))
    sparse = digest(tmp_path / "sparse", adding)
    assert digest(tmp_path / "dense", adding, ("PFCOUNT", "visitors"), hll_sparse_max_bytes="0") == sparse
    assert digest(tmp_path / "more", (*adding, "one more")) != sparse


def test_an_archive_sets_no_other_directive(tmp_path):
    assert digest(tmp_path / "name", ("SET", "a", 1), requirepass="secret", load_library="missing.py")
    with pytest.raises(AdminError, match="invalid value of hll-sparse-max-bytes"):
        digest(tmp_path / "value", hll_sparse_max_bytes="--requirepass secret")


@pytest.mark.parametrize(("flushed", "indexes"), [("second", [b"i"]), ("first", [])])
def test_the_indexes_after_one_shard_was_flushed(archiver, restored, starling, flushed, indexes):
    """Only a flush of the owner of slot 0 drops a cluster's indexes."""
    with Cluster(primaries=2, replicas=0, node_timeout_ms=30_000) as cluster:
        first, second = (redis.Redis("127.0.0.1", each.port) for each in cluster.nodes)
        client, running = cluster.client(), archiver(cluster.nodes[0].port)
        first.execute_command("FT.CREATE", "i", "SCHEMA", "t", "TAG")
        running.mark(tick := partial(client.incr, "tick"))
        (first if flushed == "first" else second).execute_command("FLUSHALL")
        source, target = (each.execute_command("CLUSTER", "MYID").decode() for each in (first, second))
        address = f"127.0.0.1:{cluster.nodes[0].port}"
        starling("reshard", address, "--from", source, "--to", target, "--slots", "8192", "--yes")
        running.mark(tick)
        assert [*second.execute_command("FT._LIST")] == indexes
        assert [*restored(running).execute_command("FT._LIST")] == indexes


def test_the_newest_definitions_count_if_the_owner_of_slot_0_has_older_ones(tmp_path):
    """It may have stopped answering the archiver, or have just got the slot by CLUSTER ADDSLOTS."""
    shares = []
    for slot, name in enumerate((b"old", b"new")):
        requests = [[b"FT.CREATE", name, b"SCHEMA", b"t", b"TAG"]]
        defining = (DEFINE, Definitions(requests, Stamp(1, slot + 1, (b"id",))).encoded)
        shard = downloaded(tmp_path, name.decode(), defining)
        shares.append(Share(shard, frozenset([slot])))
    assert [each[1] for each in Inputs(restore_files(shares, tmp_path), 0).index_requests()] == [b"new"]
