"""Tests for `starling check --data` and `--repair` on real processes."""

import os
import re
import subprocess
import time
from contextlib import ExitStack, closing, contextmanager

import psutil
import pytest

from starling.protocol.keyslot import key_slot
from starling.tools.lib.client.connection import Client, info
from starling.tools.lib.local.cluster import HOST
from tests.e2e.cluster import REDIS_CLI, RunningCluster
from tests.e2e.unsharded import UnshardedCluster
from tests.support.mixed_load import MixedLoad
from tests.support.process import CLI
from tests.support.waiting import repeating, until

KEYS = int(os.environ.get("STARLING_CHECKED_KEYS", "10000"))
UNPROPAGATED = ("EVAL", "redis.set_repl(redis.REPL_NONE) return redis.call(unpack(ARGV))", 0)
"""Runs the command that follows without sending it to the replicas or the AOF."""
LIBRARY = "#!lua name=lib\nredis.register_function('f', function() return 1 end)"
FAST_SYNC = {"repl-diskless-sync-delay": "0"}


def begin(port, *args):
    command = [*CLI, "check", f"{HOST}:{port}", "--data", *args]
    return subprocess.Popen(
        command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
    )


def finish(process, code):
    output, _ = process.communicate(timeout=300)
    assert process.returncode == code, output
    assert "Traceback" not in output
    return output


def check(port, *args, code=0):
    return finish(begin(port, *args), code)


def named(output):
    return [line.strip() for line in output.splitlines() if line.startswith("  ")]


def wait_for_fork(client):
    before = info(client, "stats")["total_forks"]
    until("a fork", lambda: info(client, "stats")["total_forks"] != before)


@contextmanager
def sending(port, *request):
    """Sends a request over and over. Yields the list of its durations in seconds."""
    durations = []

    def send():
        began_s = time.monotonic()
        client.call(*request)
        durations.append(time.monotonic() - began_s)

    with closing(Client((HOST, port), timeout_s=60)) as client, repeating(send, 0.001):
        yield durations


@pytest.fixture
def serve(launch):
    """Starts a plain server, as a replica `of` another one if given."""

    def run(*args, of=None, kind="starling"):
        replicaof = ("--replicaof", HOST, str(of.port)) if of else ()
        server = launch(kind, *args, *replicaof)
        if of:
            server.wait_for("replication", "master_link_status", "up")
        return server

    return run


def test_differences_are_named_and_repaired_for_good(serve):
    primary = serve("--appendonly", "yes")
    replica = serve(
        "--repl-diskless-load", "swapdb", "--save", "3600 1", "--replica-read-only", "no", of=primary
    )
    chained = serve(of=replica)
    primary.ok("MSET", "extra", 1, "ttl", 1, "same", 1)
    primary.ok("XGROUP", "CREATE", "stream", "g", 0, "MKSTREAM")
    for request in ("DEL extra", "EXPIRE ttl 9999", "INCR hot", "XGROUP CREATECONSUMER stream g c"):
        primary.do(*UNPROPAGATED, *request.split())
    primary.ok("SELECT", 9)
    primary.ok(*UNPROPAGATED, "SET", b'\xff\n"[b]', "v")
    replica.do("FUNCTION", "LOAD", LIBRARY)
    replica.save()
    keys = [
        'db 0 "extra": only on the replica',
        'db 0 "hot": the value differs',
        'db 0 "stream": the value differs',
        'db 0 "ttl": the TTL differs',
        r'db 9 "\xff\n\"[b]": missing on the replica',
    ]
    with sending(primary.port, "INCR", "hot"):
        assert named(check(chained.port, code=1)) == [
            *keys,
            'function library "lib": only on the replica',
            *keys,
        ]
        assert "would lose its version of at least" in check(primary.port, "--repair", code=1)
        assert replica.do("EXISTS", "extra") == b":1\r\n"
        assert check(primary.port, "--repair", "--yes").count("[OK]") == 2
    replica.kill()
    replica.start()
    assert replica.do("EXISTS", "extra", "same") == b":1\r\n"
    primary.kill()
    primary.start()
    assert primary.do("EXISTS", "extra", "same") == b":1\r\n"


def test_the_list_of_keys_is_capped(serve):
    primary = serve()
    serve(of=primary)
    primary.ok(*UNPROPAGATED, "MSET", *range(1000))
    assert named(check(primary.port, code=1))[100:] == ["and 400 more"]


def test_a_replica_with_other_settings_is_equal_while_clients_write(serve):
    primary = serve("--maxmemory-policy", "allkeys-lfu", "--lfu-log-factor", "0", "--lfu-decay-time", "0")
    limits = (
        "hash-max-listpack-entries",
        "set-max-intset-entries",
        "zset-max-listpack-entries",
        "stream-node-max-entries",
        "hll-sparse-max-bytes",
    )
    replica = serve("--databases", "20", *(arg for name in limits for arg in (f"--{name}", "1")), of=primary)
    expiring = """
        local n = redis.call('INCR', 'hot')
        redis.call('SET', 'brief' .. n, n, 'PX', 20)
        redis.call('HSETEX', 'fields', 'PX', 20, 'FIELDS', 1, n, n)
    """
    primary.ok("SELECT", 15)
    with MixedLoad(primary.port, 1) as load, sending(primary.port, "EVAL", expiring, 0):
        load.wait_for(500)
        assert "[OK]" in check(replica.port)
    primary.ok("SET", "cold", 1)
    frequency = primary.do("OBJECT", "FREQ", "cold")
    assert "Resync" not in check(primary.port, "--repair")
    assert primary.do("OBJECT", "FREQ", "cold") == frequency


def test_replicas_that_cannot_be_compared_are_reported_and_unharmed(serve):
    primary = serve()
    assert "nothing was compared" in check(primary.port, code=1)
    serve(of=primary)
    other = serve(of=primary, kind="redis-server")
    unlinked = serve("--replicaof", HOST, str(primary.port), "--masterauth", "wrong")
    output = check(unlinked.port, "--timeout", "2", code=1)
    assert (output.count("[OK]"), output.count("could not be compared")) == (1, 2)
    assert f"{unlinked.port}: its link to the primary is down" in output
    primary.ok("SET", "k", "v")
    assert primary.do("WAIT", 2, 30_000) == b":2\r\n"
    assert re.search(f"{other.port} .*is not Starling", output)
    assert other.do("GET", "k") == b"$1\r\nv\r\n"
    assert "Connection with master lost" not in other.log
    assert other.info("stats", "unexpected_error_replies") == "0"


@pytest.mark.portable
def test_an_interrupted_check_leaves_no_child(serve):
    primary = serve("--enable-debug-command", "yes")
    primary.ok("DEBUG", "POPULATE", 100_000)
    primary.ok("REPLCONF", "data-check", "prepare", primary.info("replication", "master_replid"), "token")
    primary.ok("REPLCONF", "data-check", "start")
    (child,) = until("the child", psutil.Process(primary.process.pid).children)
    child.suspend()
    primary.client.close()
    until("the child to end", lambda: not child.is_running())


def test_a_repair_stops_when_the_primary_dies(serve):
    primary = serve()
    replicas = serve(of=primary), serve(of=primary)
    primary.ok("SET", "k", 1)
    primary.do(*UNPROPAGATED, "INCR", "k")
    primary.ok("CONFIG", "SET", "repl-diskless-sync-delay", 3600)
    process = begin(primary.port, "--repair", "--yes")
    primary.wait_for_log("Delay next BGSAVE")
    primary.kill()
    assert "the repair has stopped" in finish(process, 1)
    assert [each.do("GET", "k") for each in replicas] == [b"$1\r\n1\r\n"] * 2
    assert sum("Full resync requested" in each.log for each in replicas) == 1


def test_an_unsharded_cluster_through_its_standalone_port_with_tls_and_a_user(tmp_path):
    with UnshardedCluster(tmp_path, tls=True) as cluster:
        primary, replicas = cluster.wait_for_roles()
        until("the read lease", lambda: cluster.client(primary).pipeline([("GET", "k")]) == [None])
        for port in (primary, *replicas):
            rules = "on >secret +info +replconf +cluster|nodes +config|get +bgrewriteaof +bgsave"
            cluster.client(port).call("ACL", "SETUSER", "checker", *rules.split())
            cluster.client(port).call("ACL", "SETUSER", "reader", *rules.split(), "-replconf")
        cluster.client(primary).call_all([("SELECT", 3), (*UNPROPAGATED, "SET", "k", "v")])
        entry = cluster.standalone_ports[replicas[0]], *cluster.local.tls.cli_args(), "-a", "secret"
        assert "NOPERM" in check(*entry, "--user", "reader", code=1)
        output = check(*entry, "--user", "checker", "--repair", "--yes")
        assert named(output) == ['db 3 "k": missing on the replica'] * 2
        assert output.count("[OK]") == 2
        cluster.kill(replicas[1])
        assert f"{replicas[1]} could not be compared" in check(*entry, "--user", "checker", code=1)


def test_a_replica_that_is_loading_its_repair_replaces_a_killed_primary(tmp_path, request):
    cluster = RunningCluster(tmp_path, **FAST_SYNC, **{"cluster-write-acks": "1", "key-load-delay": "5000"})
    request.addfinalizer(cluster.stop)
    owner = next(each for each in cluster.primaries() if key_slot(b"k") in each.slots)
    primary, replica = cluster.client(owner.address[1]), cluster.client(cluster.replica_of(owner).address[1])
    primary.call("MSET", *(f"{{k}}{number}" for number in range(1000)))
    primary.call(*UNPROPAGATED, "SET", "k", "v")
    process = begin(cluster.port, "--repair", "--yes")
    until("the load", lambda: info(replica, "persistence")["loading"] == "1")
    cluster.kill(owner.address[1])
    assert "writes wait or fail meanwhile" in finish(process, 1)
    until("the failover", lambda: info(replica, "replication")["role"] == "master")
    assert replica.call("DBSIZE") == 501


def fill(cluster):
    for primary in cluster.primaries():
        keys = [key for key in map(b"key:%d".__mod__, range(KEYS)) if key_slot(key) in primary.slots]
        for first in range(0, len(keys), 1000):
            cluster.client(primary.address[1]).call_all(
                [("SET", key, key) for key in keys[first : first + 1000]]
            )


def redis_cli_writes(cluster):
    """Keeps redis-cli sending plain writes, scripts, and writes that follow a read-only script."""
    script = "redis.call('RPUSH', KEYS[1], redis.call('TIME')[2]) redis.call('LTRIM', KEYS[1], -5, -1)"
    lines = "".join(
        f'EVAL_RO "return 1" 1 n{n}\nINCR n{n}\nEVAL "{script}" 1 list{n}\nSET brief{n} v PX 50\n'
        for n in range(50)
    )
    return repeating(lambda: cluster.redis_cli("-c", "-p", str(cluster.port), input=lines, code=None), 0.05)


@pytest.mark.timeout(300 + KEYS // 1000)
@pytest.mark.skipif(REDIS_CLI is None, reason="redis-cli is not installed")
def test_a_cluster_passes_after_a_reshard_and_a_kill_and_one_changed_key_is_found(tmp_path):
    with ExitStack() as stack:
        cluster = RunningCluster(tmp_path, **FAST_SYNC, **{"cluster-node-timeout": "3000"})
        stack.callback(cluster.stop)
        fill(cluster)
        stack.enter_context(redis_cli_writes(cluster))
        victim = max(cluster.primaries(), key=lambda one: one.address)
        for method, slots in (("atomic", "1000"), ("keys", "200")):
            process = begin(cluster.port)
            cluster.starling(
                "reshard", cluster.address, "--to", victim.id, "--slots", slots, "--method", method, "--yes"
            )
            assert finish(process, 0).count("[OK]") == 3

        successor = cluster.client(cluster.replica_of(victim).address[1])
        process = begin(cluster.port, "--timeout", "120")
        wait_for_fork(cluster.client(cluster.port))
        cluster.kill(victim.address[1])
        assert "differs" not in finish(process, 0)
        until("the failover", lambda: info(successor, "replication")["role"] == "master")
        cluster.restart(victim.address[1])
        cluster.wait_until_ok(120)

        primaries = cluster.primaries()
        waits = [stack.enter_context(sending(each.address[1], "PING")) for each in primaries]
        began_s = time.monotonic()
        assert check(cluster.port).count("[OK]") == 3
        passed_s = time.monotonic()
        owner = next(each for each in primaries if key_slot(b"key:7") in each.slots)
        cluster.client(owner.address[1]).call(*UNPROPAGATED, "SET", "key:7", "key:8")
        assert named(check(cluster.port, code=1)) == ['db 0 "key:7": the value differs']
        print(
            f"{KEYS} keys: passed in {passed_s - began_s:.1f} s, "
            f"found the key in {time.monotonic() - passed_s:.1f} s, "
            f"longest client wait {1000 * max(map(max, waits)):.0f} ms"
        )
        assert check(cluster.port, "--repair", "--yes").count("Resynced") == 1
        assert int(cluster.redis_cli("-c", "-p", str(cluster.port), "GET", "n0")) > 1
