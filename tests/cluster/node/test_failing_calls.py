"""Runs a workload on simulated nodes many times, each time making a different I/O call fail. Afterwards the
node must work and must have lost no acknowledged write.
"""

from __future__ import annotations

import random
from collections import Counter

import pytest

from starling.cluster.node.clients.ports import StartError
from starling.protocol.keyslot import key_slot
from starling.protocol.resp.types import ErrorReply
from starling.tools.sim.nodes.cluster import PORT, NoReplyError, SimCluster
from starling.tools.sim.nodes.injection import ALL_CALLS, CALLS_BY_ERROR, ERRORS
from tests.cluster.node.simulated import formed_cluster, logged

pytestmark = pytest.mark.slow

REPEATS_MAX = 4
"""A failure is injected into at most this many evenly spaced occurrences of a frequent I/O call, such as a
socket read.
"""
FREQUENT = {"link.read", "datagram.send", "accept", "file.write", "allocated"}
NEVER_RAISE = {"link.read", "datagram.send", "accept", "connect", "child", "file.sync_soon"}
"""The I/O calls that never raise: they pass a failure to a callback as text, or ignore it. Injecting
different exception types into them would make no difference.
"""
IDLE = {
    "loading": 0,
    "rdb_bgsave_in_progress": 0,
    "aof_enabled": 1,
    "aof_rewrite_in_progress": 0,
    "aof_rewrite_scheduled": 0,
    "aof_last_write_status": "ok",
    "aof_buffer_length": 0,
    "aof_pending_bio_fsync": 0,
    "current_save_keys_total": 0,
}


class Workload:
    """Clients that tolerate errors, and remember which of their writes were acknowledged."""

    def __init__(self, count, **settings):
        self.cluster = SimCluster(1, count, appendonly="yes", repl_diskless_sync_delay="0", **settings)
        self.hosts = self.cluster.hosts
        self.wait = self.cluster.simulation.run_for
        self.acknowledged = []
        self._written = 0

    def attempt(self, host, command):
        try:
            return host.call(*command.split())
        except NoReplyError:
            return ErrorReply(b"disconnected")

    def write(self, host):
        self._written += 1
        if isinstance(self.attempt(host, f"RPUSH list {self._written}"), int):
            self.acknowledged.append(b"%d" % self._written)

    def step(self, host, command, writer, wait_ms=10):
        self.attempt(host, command)
        self.write(writer)
        self.wait(wait_ms)
        self.write(writer)

    def check(self, primary, replica):
        """Asserts that, once fault injection has ended, no node is stuck, the cron runs, and the primary and
        the replica both have the acknowledged writes on disk.
        """
        for host in self.hosts:
            self.cluster.until(lambda host=host: is_idle(host), 130_000)
        self.cluster.until(lambda: is_in_sync(primary, replica), 10_000)
        assert primary.call("SET", "short", "lived", "PX", "50") == b"OK"
        assert not primary.call("BLPOP", "nothing", "0.05")
        count = len(self.acknowledged)
        self.write(primary)
        assert len(self.acknowledged) == count + 1
        self.wait(1300)
        assert b"short" not in primary.node.server.databases[0].slot_keys(key_slot(b"short"), 10)
        items = primary.call("LRANGE", "list", "0", "-1")
        assert [item for item in items if item in self.acknowledged] == self.acknowledged
        assert len(set(items)) == len(items)
        for host in (primary, replica):
            host.crash()
            host.disk.cut_power(random.Random(1))
        for host in (primary, replica):
            host.start()
            assert list(host.node.server.databases[0].peek(b"list").value) == items


def is_idle(host):
    fields = host.node.engine_host.info_fields("persistence")
    return all(fields.get(name, 0) == value for name, value in IDLE.items())


def is_in_sync(primary, replica):
    ours, theirs = primary.node.replication, replica.node.replication
    return (
        replica.node.server.replica_side.link_up
        and theirs.offset == ours.offset
        and [each.is_online for each in primary.node.server.primary_side.replicas] == [True]
    )


class Standalone(Workload):
    """A workload that covers the AOF and its rewrite, BGSAVE, both kinds of full sync, and MIGRATE."""

    def __init__(self, **settings):
        super().__init__(3, cluster_enabled="no", databases="1", **settings)
        self.hosts[0].call("SET", "moved", "value")

    def run(self):
        primary, replica, target = self.hosts
        self.step(primary, "BGREWRITEAOF", primary)
        self.step(primary, "BGSAVE", primary, 1100)
        self.step(replica, f"REPLICAOF {primary.host} {PORT}", primary, 300)
        self.step(primary, f"MIGRATE {target.host} {PORT} moved 0 200", primary)
        self.step(primary, "CONFIG SET repl-diskless-sync no oom-score-adj yes", primary)
        self.step(replica, "REPLICAOF NO ONE", primary)
        self.step(replica, "SET diverged 1", primary)
        self.step(replica, f"REPLICAOF {primary.host} {PORT}", primary, 1100)
        for command in ("CONFIG SET appendonly no", "SAVE", "CONFIG SET appendonly yes", "INFO"):
            self.step(primary, command, primary)

    def verify(self):
        primary, replica, target = self.hosts
        assert all(host.world.alive for host in self.hosts)
        assert b"value" in (primary.call("GET", "moved"), target.call("GET", "moved"))
        # These commands may have failed during the run. If they did not, repeating them changes nothing.
        assert primary.call("CONFIG", "SET", "appendonly", "yes") == b"OK"
        assert replica.call("REPLICAOF", primary.host, str(PORT)).startswith(b"OK")
        self.check(primary, replica)


class Clustered(Workload):
    """A cluster workload with slot changes and a manual failover, which needs a vote and a new epoch."""

    def __init__(self):
        super().__init__(2, cluster_write_acks="1", cluster_node_timeout="2000")
        self.cluster.form(1)
        self.cluster.until(lambda: self.hosts[0].node.core.agreed_in_sync, 10_000)

    def run(self):
        first, second = self.hosts
        self.step(first, "CLUSTER BUMPEPOCH", first)
        self.step(first, "CLUSTER DELSLOTS 0", first)
        self.step(first, "CLUSTER ADDSLOTS 0", first, 1100)
        self.step(second, "CLUSTER FAILOVER", first, 300)
        self.step(second, "CLUSTER SAVECONFIG", second, 1100)

    def verify(self):
        for host in self.hosts:
            if not host.world.alive:
                assert {error for _, error in host.disk.errors.failed} <= {"EIO", "ENOSPC"}
                assert logged(host, "can't update cluster config file")
                host.start()
        self.wait(6000)
        primary, replica = sorted(self.hosts, key=lambda host: host.node.core.me.is_replica)
        primary.call("CLUSTER", "ADDSLOTS", "0")  # The first attempt may have failed.
        self.cluster.until(lambda: self.cluster.agree() and all(map(self.cluster.is_ok, self.hosts)), 30_000)
        self.cluster.until(lambda: primary.call("DEL", "nothing") == 0, 30_000)
        self.check(primary, replica)


def injection_points(make, victim):
    """Yields (call name, occurrence number) for the I/O calls to inject failures into. They are found by
    tracing the node with index `victim` through a fault-free run of the workload.
    """
    workload = make()
    workload.hosts[victim].disk.errors.trace = trace = []
    workload.run()
    for call, count in sorted(Counter(trace).items()):
        stride = -(-count // REPEATS_MAX) if call in FREQUENT else 1
        yield from ((call, skip) for skip in range(0, count, stride))


def survive(workload, victim, error, calls=None, **when):
    errors = workload.hosts[victim].disk.errors
    errors.fail(error, calls, **when)
    try:
        workload.run()
        errors.clear()
        assert errors.failed
        workload.verify()
    except Exception as failure:
        failure.add_note(
            f"{error} in {calls} {when}:\n" + "\n".join(workload.hosts[victim].world.lines[-40:])
        )
        raise


@pytest.mark.parametrize("victim", [0, 1], ids=["primary", "replica"])
@pytest.mark.parametrize("make", [Standalone, Clustered])
@pytest.mark.parametrize(
    "is_first", [True, pytest.param(False, marks=pytest.mark.release)], ids=["first", "later"]
)
def test_a_node_recovers_from_the_failure_of_any_single_call(make, victim, is_first):
    """CI fails the first call of each kind, and the release run the later ones too."""
    for number, (call, skip) in enumerate(injection_points(make, victim)):
        if is_first != (skip == 0):
            continue
        # One errno per call is enough: callers distinguish OSError from MemoryError, but rarely errnos.
        errnos = [error for error in ERRORS[:-1] if call in CALLS_BY_ERROR[error]]
        if errnos:
            survive(make(), victim, errnos[number % len(errnos)], [call], skip=skip, times=1)
        if call not in NEVER_RAISE:
            survive(make(), victim, "MemoryError", [call], skip=skip, times=1)


@pytest.mark.parametrize("probability", [1, 0.3])
@pytest.mark.parametrize("error", ERRORS)
@pytest.mark.parametrize("victim", [0, 1], ids=["primary", "replica"])
@pytest.mark.parametrize("make", [Standalone, Clustered])
def test_a_node_recovers_from_persistently_failing_calls(make, victim, error, probability):
    # Accepts and reads must succeed, or no command would reach the node.
    survive(make(), victim, error, ALL_CALLS - {"accept", "link.read"}, probability=probability)


@pytest.mark.parametrize("error", ["EIO", "MemoryError"])
@pytest.mark.parametrize("appendonly", ["yes", "no"])
def test_a_start_with_a_failing_call_serves_all_data_or_none_and_destroys_nothing(appendonly, error):
    cluster = formed_cluster(1, primaries=1, appendonly=appendonly)
    (host,) = cluster.hosts
    identity = host.node.core.me.node_id
    for command in ("SET key value", "BGREWRITEAOF", "SAVE"):
        host.call(*command.split())
    host.crash()
    files, errors = dict(host.disk.contents), host.disk.errors
    errors.trace = trace = []
    host.start()
    errors.trace = None
    assert "files.read_parts" in trace
    for skip in range(len(trace)):
        host.crash()
        host.disk.contents = dict(files)
        errors.fail(error, ALL_CALLS, skip=skip, times=1)
        try:
            host.start()
        except StartError, OSError, MemoryError:
            host.crash()
        cluster.simulation.run_for(10)
        errors.clear()
        if not host.world.alive:
            host.start()
        assert host.node.core.me.node_id == identity
        assert host.call("DBSIZE") == 1, trace[skip]
