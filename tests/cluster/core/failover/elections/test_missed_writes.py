"""Tests that a replica which cannot sync does not replace a primary that has newer writes on disk."""

import pytest

from tests.cluster.node.replication.outages import obstacle, terminate
from tests.cluster.node.replication.shard import ASYNC, KEY, TIMEOUT_MS, Shard
from tests.cluster.node.replication.unsharded import Unsharded
from tests.cluster.node.simulated import break_link, config_set

pytestmark = pytest.mark.slow

restarted_or_not = pytest.mark.parametrize("restarts", [False, True], ids=["running", "restarted"])


def lock_out(shard, *replicas, restarts=False):
    shard.write()
    for host in replicas or shard.replicas:
        if restarts:
            terminate(shard, host, failover=False)
            shard.changed = {"masterauth": "wrong"}
            host.start()
            shard.changed = {}
        else:
            break_link(host)
    shard.run(2500)
    assert not shard.replica.node.server.replica_side.link_up
    return shard


def write_and_crash(shard):
    shard.written.append(b"last")
    assert shard.primary.call("RPUSH", KEY, "last") == len(shard.written)
    shard.primary.crash()


def let_in(shard):
    config_set(shard.replicas, "masterauth", "")


def assert_waits(shard, reason="missed-writes"):
    shard.run(2 * TIMEOUT_MS)
    assert {obstacle(host) for host in shard.replicas} == {reason}
    let_in(shard)
    shard.primary.start()
    shard.assert_nothing_lost()


def assert_fails_over(shard):
    shard.until(lambda: any(host.node.core.me.owned for host in shard.replicas), 3 * TIMEOUT_MS)


@restarted_or_not
@pytest.mark.parametrize("kind", [Shard, Unsharded])
def test_a_write_just_before_a_crash_is_kept_and_failovers_resume_after_a_sync(kind, restarts):
    shard = lock_out(kind(**ASYNC), restarts=restarts)
    write_and_crash(shard)
    assert_waits(shard)
    shard.primary.crash()
    assert_fails_over(shard)


@pytest.mark.parametrize("appendonly", ["yes", "no"])
def test_a_write_before_a_clean_stop_is_kept(appendonly):
    shard = lock_out(Unsharded(**ASYNC | {"appendonly": appendonly}), restarts=True)
    shard.write()
    terminate(shard, shard.primary, failover=True)
    assert_waits(shard)


def test_another_restart_does_not_make_the_replica_forget():
    shard = lock_out(Shard(**ASYNC))
    write_and_crash(shard)
    shard.run(300)
    shard.restart(shard.replica)
    assert_waits(shard, "no-data")


@restarted_or_not
def test_a_replica_that_has_missed_only_pings_and_messages_is_elected(restarts):
    shard = Shard(replicas=2, repl_ping_replica_period="1", **ASYNC)
    lock_out(shard, shard.replica, restarts=restarts)
    shard.primary.call("PUBLISH", "news", "hello")
    shard.run(300)
    shard.replicas[1].crash()
    shard.primary.crash()
    assert_fails_over(shard)
    shard.assert_nothing_lost()


def test_a_sibling_that_is_in_sync_is_elected():
    shard = Unsharded(**ASYNC)
    lock_out(shard, shard.replica).write()
    shard.primary.crash()
    assert_fails_over(shard)
    let_in(shard)
    shard.assert_nothing_lost()


def test_with_write_acks_the_write_is_refused_and_a_replica_is_elected():
    shard = lock_out(Unsharded(appendonly="yes"), restarts=True)
    assert shard.primary.call("RPUSH", KEY, "last").startswith(b"NOREPLICAS")
    shard.primary.crash()
    assert_fails_over(shard)


@pytest.mark.parametrize("settings", [{"appendonly": "no"}, {"cluster_replica_validity_factor": "0"}])
def test_nobody_waits_for_a_primary_without_files_or_if_any_age_is_allowed(settings):
    shard = lock_out(Unsharded(**ASYNC | settings))
    write_and_crash(shard)
    assert_fails_over(shard)


@pytest.mark.parametrize(
    ("kind", "option"), [(Shard, "FORCE"), (Unsharded, "FORCE"), (Unsharded, "TAKEOVER")]
)
def test_an_operator_can_give_up_the_writes(kind, option):
    shard = lock_out(kind(**ASYNC), restarts=True)
    write_and_crash(shard)
    shard.until(lambda: obstacle(shard.replica), 3 * TIMEOUT_MS)
    assert shard.replica.call("CLUSTER", "FAILOVER", option) == b"OK"
    assert_fails_over(shard)


def test_nobody_waits_for_a_primary_that_is_back_with_an_empty_disk():
    shard = lock_out(Unsharded(**ASYNC))
    write_and_crash(shard)
    shard.until(lambda: obstacle(shard.replica) == "missed-writes", 3 * TIMEOUT_MS)
    shard.primary.disk.contents.clear()
    shard.primary.start()
    assert_fails_over(shard)
