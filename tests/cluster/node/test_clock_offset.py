"""DEBUG CLOCK-OFFSET moves the time of commands, and not that of the cluster."""

import pytest

from starling.cluster.node.clients.ports import StartError
from starling.tools.sim.nodes.cluster import PORT
from tests.cluster.node.simulated import formed_cluster, is_error, restart, standalone

pytestmark = pytest.mark.both_builds
DAY_MS = 86_400_000


def move(offset_ms, *hosts):
    assert {host.call("DEBUG", "CLOCK-OFFSET", str(offset_ms)) for host in hosts} == {b"OK"}


def test_what_is_due_has_happened_before_the_reply():
    cluster, (host,) = standalone(1, enable_debug_command="yes")
    call, began_s = cluster.client(host.host).call, int(host.call("TIME")[0])
    call("DEBUG", "PAUSE-CRON", "1")
    short, long = cluster.client(host.host), cluster.client(host.host)
    short.send("BLPOP", "list", "100")
    long.send("BLPOP", "list", "200")
    call("HSET", "hash", "gone", "1", "kept", "1")
    call("HEXPIRE", "hash", "100", "FIELDS", "1", "gone")
    call("EVAL", "for n = 1, 500 do redis.call('SET', n, n, 'EX', 100) end", "0")
    call("DEBUG", "CLOCK-OFFSET", "100000")
    assert (len(host.node.server.databases[0]), len(host.node.server.waiters)) == (1, 1)
    assert (call("OBJECT", "IDLETIME", "hash"), call("HLEN", "hash"), short.reply()) == (100, 1, None)
    assert int(call("TIME")[0]) == int(call("XADD", "stream", "*", "a", "1")[:-5]) == began_s + 100
    assert int(call("EVAL", "return redis.call('TIME')", "0")[0]) == began_s + 100
    move(200_000, host)
    assert long.reply() is None
    move(0, host)
    assert int(call("TIME")[0]) == began_s


def test_a_ttl_keeps_its_length_through_migrate_and_a_restart():
    _, (source, target) = standalone(2, enable_debug_command="yes")
    move(DAY_MS, source, target)
    source.call("SET", "key", "1", "EX", "100")
    assert source.call("MIGRATE", target.host, str(PORT), "key", "0", "1000") == target.call("SAVE")
    restart(target, debug_clock_offset_ms=str(DAY_MS))
    assert target.call("TTL", "key") == 100
    restart(target, debug_clock_offset_ms=str(2 * DAY_MS))
    assert target.call("DBSIZE") == 0


@pytest.mark.slow
def test_a_jump_causes_no_failover_and_ends_no_lease():
    cluster = formed_cluster(6, primaries=3, enable_debug_command="yes", cluster_write_acks="1")
    cluster.run(8000)
    epochs = [host.core.current_epoch for host in cluster.hosts]
    for offset_ms in (365 * DAY_MS, 0):
        move(offset_ms, *cluster.hosts)
        assert all(
            host.node.write_acks.read_lease_ends_ms() > host.world.now_ms() for host in cluster.hosts[:3]
        )
        cluster.set("key", "1")
        cluster.run(3000)
    assert [host.core.current_epoch for host in cluster.hosts] == epochs


def test_a_production_node_and_bad_offsets_are_refused():
    _, (host,) = standalone(1)
    assert is_error(host.call("DEBUG", "CLOCK-OFFSET", "1"), b"ERR DEBUG command not allowed")
    assert is_error(host.call("CONFIG", "SET", "debug-clock-offset-ms", "1"), b"ERR")
    with pytest.raises(StartError, match="enable-debug-command"):
        restart(host, debug_clock_offset_ms="1")
    restart(host, enable_debug_command="yes")
    for text in ("-1", "x", "9" * 15):
        assert is_error(host.call("DEBUG", "CLOCK-OFFSET", text), b"ERR The offset")
