"""The checksums in the AOF of real nodes: their size, and a return to the latest release."""

from __future__ import annotations

import signal

import pytest

from starling.protocol.aof import ANNOTATION_BYTES_MAX
from starling.protocol.aof_trailers import parse_trailer
from starling.tools.lib.client.connection import info
from starling.tools.lib.errors import AdminError
from tests.e2e.mixed import MixedUnshardedCluster
from tests.support import releases
from tests.support.server_process import REDIS_7_0, STARLING
from tests.support.waiting import until

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(300)]

AOF = ("--appendonly", "yes", "--appendfsync", "no")
OK = b"+OK\r\n"
WRITES = 1000
SHAPES = (
    "SET key:{:012} xxx",  # 45 bytes
    "INCR counter:{:012}",
    "HSET user:{:06} name value",
    "SET key:{:012} xxx EX 1000",
)


def increment(folder):
    return max(folder.glob("appendonlydir/*.incr.aof"), key=lambda path: int(path.name.split(".")[2]))


def is_in_run(folder):
    data = increment(folder).read_bytes()
    trailer = parse_trailer(data[-ANNOTATION_BYTES_MAX:], len(data))
    return trailer is not None and trailer.database < 0


def bytes_per_write(nodes, shape):
    """Returns the growth of each AOF while one client of the first node waits for each reply."""
    sizes = []
    for count in (1, WRITES):
        for number in range(count):
            nodes[0].run(shape.format(number))
        if len(nodes) > 1:
            assert nodes[0].do("WAIT", len(nodes) - 1, 30_000) == b":1\r\n"
        sizes.append([increment(each.folder).stat().st_size for each in nodes])
    return [(after - before) / WRITES for before, after in zip(*sizes, strict=True)]


def shard(launch, replicas, *args):
    """Starts a sharded cluster with one primary, and returns that and its replicas."""
    primary, *others = [
        launch(STARLING, "--cluster-enabled", "yes", *AOF, *args) for _ in range(replicas + 1)
    ]
    primary.run("CLUSTER ADDSLOTSRANGE 0 16383")
    node_id = primary.do("CLUSTER", "MYID").split()[1]
    for each in others:
        each.run(f"CLUSTER MEET 127.0.0.1 {primary.port}")
        until("the handshake", lambda each=each: each.do("CLUSTER", "REPLICATE", node_id) == OK)
        each.catch_up(primary)
        each.wait_for("persistence", "aof_rewrite_in_progress", "0")
    until("a write", lambda: primary.do("SET", "first", "write") == OK)
    return primary, *others


@pytest.mark.parametrize(("replicas", "acks"), [(0, "0"), (1, "0"), (1, "1")])
@pytest.mark.ci_cases(1)
def test_a_lone_writer_s_aof_is_at_most_1_4_times_that_of_redis(launch, replicas, acks):
    redis = launch(REDIS_7_0, *AOF)
    nodes = shard(launch, replicas, "--cluster-write-acks", acks, "--cluster-write-acks-timeout-ms", "5000")
    for shape in SHAPES:
        (theirs,), ours = bytes_per_write([redis], shape), bytes_per_write(nodes, shape)
        print(shape, ours, theirs)
        assert all(theirs <= each <= 1.4 * theirs for each in ours), (shape, ours, theirs)


def increase(cluster, port, times):
    """Returns the last value of the counter."""
    client = cluster.client(port)
    until("reads", lambda: [client.call("KEYS", "none")], despite=AdminError)
    return [client.call("INCR", "n") for _ in range(times)][-1]


@pytest.mark.parametrize(("acks", "fsync"), [("1", "always"), ("0", "everysec")])
@pytest.mark.ci_cases(1)
def test_the_latest_release_resumes_from_the_runs_of_crashed_nodes(tmp_path, acks, fsync):
    """It must elect a copy with the last write, and serve the stopped replica from the runs in its AOF."""
    options = {
        "cluster-write-acks": acks,
        "appendonly": "yes",
        "appendfsync": fsync,
    }
    with MixedUnshardedCluster(tmp_path, **options) as cluster:
        # One node keeps the latest release, because no node can return once all are upgraded.
        stopped, (primary, other) = cluster.wait_for_roles()
        for port in (primary, other):
            cluster.replace_by_the_guide(port)
        cluster.wait_for_roles()
        cluster.fail_over_to(primary)
        assert cluster.wait_for_roles()[0] == primary
        folders = [cluster.node_dir(port).folder for port in cluster.ports]
        until("a run on each node", lambda: increase(cluster, primary, 1) and all(map(is_in_run, folders)))
        cluster.kill(stopped)
        count = increase(cluster, primary, 40)
        cluster.signal(primary, signal.SIGSTOP)
        cluster.kill(other, primary)
        assert is_in_run(cluster.node_dir(primary).folder)
        for upgraded in (set(), {*cluster.ports}):
            cluster.upgraded = upgraded
            cluster.restart(stopped, other, primary)
            owner, replicas = cluster.wait_for_roles()
            count += 20
            assert increase(cluster, owner, 20) == count
            assert cluster.client(owner).call("WAITAOF", 1, 2, 30_000) == [1, 2]
            assert {info(cluster.client(port))["sync_full"] for port in cluster.ports} == {"0"}
            cluster.kill(owner, *replicas)
        assert not any("Wrong AOF checksum" in cluster.log(port) for port in cluster.ports)
        assert any("from the AOF" in cluster.log(port) for port in cluster.ports)


def test_a_replica_returns_to_the_latest_release_with_a_partial_resync(launch):
    primary, replica = shard(launch, 1)
    primary.run(*["INCR n", "WAIT 1 0"] * 40)
    until("the replica's run", lambda: is_in_run(replica.folder))
    replica.kill()
    primary.run("INCR n")
    replica.command = releases.node_command()
    replica.start()
    replica.catch_up(primary)
    assert (primary.info("stats", "sync_full"), replica.run("READONLY", "GET n")) == ("1", b"$2\r\n41\r\n")


def test_a_standalone_aof_is_small_and_other_servers_continue_it(launch):
    redis, node = launch(REDIS_7_0, *AOF), launch(STARLING, *AOF)
    for shape in SHAPES:
        (theirs,), (ours,) = bytes_per_write([redis], shape), bytes_per_write([node], shape)
        print(shape, ours, theirs)
        assert theirs < ours <= 1.4 * theirs
    ours = node.command
    for count, command in enumerate((redis.command, ours, releases.node_command(), ours), 1):
        node.kill()
        node.command = command
        node.start()
        assert node.do("INCR", "starts") == b":%d\r\n" % count
        assert node.do("EXISTS", "user:000999") == b":1\r\n"
    assert "Wrong AOF checksum" not in node.log
