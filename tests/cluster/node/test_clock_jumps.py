"""Tests that a jump of the wall clock changes only expiry and timestamps."""

import re
from pathlib import Path

import pytest

from starling.protocol.resp.types import OK
from starling.tools.sim.nodes.world import SimWorld
from tests.cluster.node.simulated import formed_cluster

HOUR_MS = 3_600_000
SOURCES = Path(__file__).parents[3] / "cluster"
WALL_CLOCK = re.compile(r"(clock|ctx)\.now_ms|unix_[mu]s\(\)|time\.time(_ns)?\(")
WALL_CLOCK_READERS = (
    # Expiry, and the times that streams store and replicate
    *("store/", "commands/expirations", "commands/hashes/", "commands/keys/", "commands/streams/"),
    *("engine/cron", "engine/eviction", "server/context", "server/ttl_samples"),
    *("node/migration/keys/migrate", "search/index", "search/snapshot"),
    *("search/catalog", "search/aggregation/replies", "commands/timeseries/writes"),
    # Timestamps in replies, logs and files
    *("commands/server/", "engine/executor", "server/acl_errors", "server/aof_buffer", "server/server"),
    *("node/core/host", "node/migration/atomic/", "node/persistence/", "node/shared/", "server/hot_keys"),
    *("node/replication/sync_receiver", "node/runtime/log", "node/os/tls_trials"),
    *("server/index_definitions", "node/replication/archive_points", "engine/wait_reports"),
    # Noticing that the machine was suspended
    "node/clients/stalls",
    # The clock itself
    *("node/engine_host", "node/os/world", "node/process", "node/server", "node/world"),
)

both_ways = pytest.mark.parametrize("by_ms", [-HOUR_MS, HOUR_MS], ids=["back", "forward"])


def test_no_other_module_reads_the_wall_clock():
    paths = [path for path in SOURCES.rglob("*.py") if WALL_CLOCK.search(path.read_text())]
    names = [str(path.relative_to(SOURCES)) for path in paths]
    others = [name for name in names if not name.startswith(WALL_CLOCK_READERS)]
    assert not others, "Measure intervals with Clock.monotonic_ms() or World.now_ms()."


@pytest.fixture
def cluster(monkeypatch):
    monkeypatch.setattr(SimWorld, "ahead_ms", 0, raising=False)
    monkeypatch.setattr(SimWorld, "unix_ms", lambda world: world.now_ms() + world.ahead_ms)
    made = formed_cluster(
        3, primaries=1, min_replicas_to_write="1", min_replicas_max_lag="2", repl_ping_replica_period="1"
    )
    made.simulation.run_for(2000)
    return made


def jump(hosts, by_ms):
    for host in hosts:
        host.world.ahead_ms += by_ms


@both_ways
@pytest.mark.parametrize("who", [slice(1), slice(1, 3), slice(3)], ids=["primary", "replicas", "all"])
def test_replication_goes_on_and_silent_replicas_are_noticed(cluster, who, by_ms):
    primary, *replicas = cluster.hosts
    logged = []
    cluster.on_log = lambda _host, line: logged.append(line)
    jump(cluster.hosts[who], by_ms)
    for _ in range(5):
        assert primary.call("SET", "k", "v") == OK
        cluster.simulation.run_for(1000)
    assert not logged
    for host in replicas:
        host.node.server.faults.pauses_cron = True
    jump(cluster.hosts[who], by_ms)
    cluster.simulation.run_for(4000)
    assert "NOREPLICAS" in repr(primary.call("SET", "k", "v"))


@both_ways
@pytest.mark.parametrize("commands", ["BLPOP k 2", "WAIT 3 2000", "CLIENT PAUSE 2000; GET k"])
def test_a_client_waits_as_long_as_it_asked(cluster, commands, by_ms):
    client, began_ms = cluster.client(cluster.hosts[0].host), cluster.simulation.now_ms
    for command in commands.split(";"):
        client.send(*command.split())
    cluster.simulation.run_for(500)
    jump(cluster.hosts, by_ms)
    for _ in commands.split(";"):
        client.reply()
    assert 2000 <= cluster.simulation.now_ms - began_ms < 2500


@both_ways
def test_idle_times_ignore_the_jump_and_expiry_follows_it(cluster, by_ms):
    primary = cluster.hosts[0]
    idle = cluster.client(primary.host)
    for command in ("CONFIG SET timeout 3", "CLIENT SETNAME sleeper", "SET k v", "SET brief v EX 60"):
        assert idle.call(*command.split()) == OK
    jump(cluster.hosts, by_ms)
    cluster.simulation.run_for(2100)
    assert "name=sleeper age=2 idle=2" in repr(primary.call("CLIENT", "LIST"))
    assert primary.call("OBJECT", "IDLETIME", "k") == 2
    assert primary.call("EXISTS", "brief") == (by_ms < 0)
    cluster.simulation.run_for(2500)
    assert "sleeper" not in repr(primary.call("CLIENT", "LIST"))


@both_ways
def test_a_manual_failover_loses_no_write(cluster, by_ms):
    primary, replica, _ = cluster.hosts
    jump(cluster.hosts, by_ms)
    cluster.simulation.run_for(1500)
    client, acknowledged = cluster.client(primary.host), 0
    cluster.send(replica.host, "CLUSTER", "FAILOVER")
    while acknowledged < 2000 and isinstance(reply := client.call("INCR", "n"), int):
        acknowledged = reply
    assert int(replica.call("GET", "n") or 0) == acknowledged
