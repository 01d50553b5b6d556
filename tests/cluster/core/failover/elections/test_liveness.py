"""Tests that a shard serves again by itself while one of its nodes has every acknowledged write, and that the
nodes report why when they need an operator.
"""

from __future__ import annotations

import pytest

from starling.protocol.gossip.messages import Vote
from tests.cluster.node.replication.outages import lose_primary_while_another_shard_is_stopped, obstacle
from tests.cluster.node.replication.shard import KEY, TIMEOUT_MS, Shard, is_down
from tests.cluster.node.simulated import crash_all, is_error, owns_slots

pytestmark = pytest.mark.slow

IN_DOUBT = "{06S}in-doubt"


def test_an_in_sync_replica_is_elected_however_old_its_data_is():
    shard = Shard(cluster_write_acks="1")
    lose_primary_while_another_shard_is_stopped(shard)
    shard.until(lambda: owns_slots(shard.replica) and shard.is_ok(shard.replica), 6 * TIMEOUT_MS)
    shard.run(TIMEOUT_MS)
    assert shard.replica.call("LRANGE", KEY, "0", "-1") == shard.written


@pytest.mark.parametrize("replica_acks", ["0", "1"])
def test_old_data_needs_an_operator_if_the_primary_had_no_write_acks(replica_acks):
    shard = Shard()
    assert shard.replica.call("CONFIG", "SET", "cluster-write-acks", replica_acks) == b"OK"
    lose_primary_while_another_shard_is_stopped(shard)
    shard.run(10 * TIMEOUT_MS)
    assert not owns_slots(shard.replica)
    assert obstacle(shard.replica) == "data-too-old"


def test_no_obstacle_is_reported_during_an_ordinary_failover():
    shard = Shard(replicas=2, cluster_write_acks="1")
    shard.write()
    shard.primary.crash()
    shard.until(
        lambda: (
            any(map(owns_slots, shard.replicas))
            or any(host.node.core.failover_obstacle for host in shard.alive())
        ),
        3 * TIMEOUT_MS,
    )
    assert [obstacle(host) for host in shard.alive()] == [None] * 8


def test_a_replica_that_may_not_fail_over_says_so():
    shard = Shard(cluster_replica_no_failover="yes")
    assert obstacle(shard.replica) is None
    shard.primary.crash()
    shard.run(3 * TIMEOUT_MS)
    assert obstacle(shard.replica) == "no-failover"


def test_a_restarted_replica_of_a_dead_primary_says_that_it_lacks_data():
    shard = Shard(cluster_write_acks="1")
    shard.primary.crash()
    shard.restart(shard.replica)
    shard.run(3 * TIMEOUT_MS)
    assert obstacle(shard.replica) == "no-data"


def test_a_replica_outside_the_in_sync_set_learns_that_from_the_voters():
    shard = Shard(replicas=2, cluster_write_acks="1")
    lagging, other = shard.replicas
    shard.isolate(lagging)
    shard.write()
    shard.primary.crash()
    other.crash()
    shard.network.heal()
    shard.run(4 * TIMEOUT_MS)
    assert obstacle(lagging) == "not-in-sync"
    assert lagging.call("CLUSTER", "FAILOVER", "TAKEOVER") == b"OK"
    assert obstacle(lagging) is None


def test_a_restarted_primary_says_that_it_waits_for_a_dead_replica():
    shard = Shard(cluster_write_acks="1")
    shard.write()
    shard.replica.crash()
    shard.restart(shard.primary)
    assert obstacle(shard.primary) is None
    shard.run(3 * TIMEOUT_MS)
    assert obstacle(shard.primary) == "waiting-for-replica"
    shard.replica.start()
    shard.settle()
    assert obstacle(shard.primary) is None


def stall_replicas(shard, *write, fault="pause"):
    """Leaves the first primary with a write that no replica has acknowledged, for several node timeouts."""
    shard.write()
    for replica in shard.replicas:
        {"pause": replica.world.pause, "crash": replica.crash, "partition": lambda: None}[fault]()
    if fault == "partition":
        shard.isolate(*shard.replicas)
    assert is_error(shard.primary.call(*(write or ("SET", IN_DOUBT, "new"))), b"UNCERTAIN")
    shard.run(3 * TIMEOUT_MS)


@pytest.mark.parametrize(("replicas", "acks"), [(1, "1"), (2, "1"), (2, "2")])
@pytest.mark.parametrize(("fault", "repl_timeout"), [("pause", "60"), ("partition", "2")])
@pytest.mark.ci_cases(3)
def test_the_last_replicas_stay_electable_while_they_are_stalled(replicas, acks, fault, repl_timeout):
    links = {"repl_timeout": repl_timeout, "repl_ping_replica_period": "1"}
    shard = Shard(replicas=replicas, cluster_write_acks=acks, cluster_allow_replica_migration="no", **links)
    stall_replicas(shard, fault=fault)
    assert is_error(shard.primary.call("GET", IN_DOUBT), b"NOREPLICAS")
    shard.primary.crash()
    shard.run(TIMEOUT_MS)
    shard.network.heal()
    shard.replica.world.resume()
    shard.until(lambda: owns_slots(shard.replica), 4 * TIMEOUT_MS)
    shard.run(3 * TIMEOUT_MS)
    shard.replicas[-1].world.resume()
    shard.primary.start()
    shard.assert_nothing_lost()


def test_only_the_keys_in_doubt_are_unreadable_while_the_replica_is_stalled():
    shard = Shard(cluster_write_acks="1")
    script = f"redis.call('SET', KEYS[1], 1) redis.call('SET', '{IN_DOUBT}', 1)"
    stall_replicas(shard, "EVAL", script, "1", "{06S}declared")
    call = shard.primary.call
    assert call("LRANGE", KEY, "0", "-1") == shard.written
    assert call("GET", "{06S}missing") is None
    assert call("PUBLISH", "channel", "message") == 0
    assert is_error(call("DBSIZE"), b"NOREPLICAS")
    assert is_error(call("MGET", "{06S}missing", "{06S}declared"), b"NOREPLICAS")
    assert is_error(call("GET", IN_DOUBT), b"NOREPLICAS")
    assert is_error(call("EVAL_RO", f"return redis.call('GET', '{IN_DOUBT}')", "1", KEY), b"NOREPLICAS")
    assert call("SET", KEY, "x") == b"NOREPLICAS Not enough good replicas to write."


@pytest.mark.parametrize("write", [("FLUSHALL",), ("SET", IN_DOUBT, "x" * 2_000_000)], ids=["flush", "large"])
def test_no_key_is_readable_if_the_writes_in_doubt_cannot_be_listed(write):
    shard = Shard(cluster_write_acks="1", repl_backlog_size="16384")
    stall_replicas(shard, *write)
    assert is_error(shard.primary.call("GET", IN_DOUBT), b"NOREPLICAS")


@pytest.mark.parametrize("how", ["crash", "forget"])
def test_all_keys_are_readable_once_the_replica_is_gone(how):
    shard = Shard(cluster_write_acks="1")
    stall_replicas(shard, fault="crash" if how == "crash" else "pause")
    if how == "forget":
        assert shard.primary.call("CLUSTER", "FORGET", shard.replica.node.core.me.node_id) == b"OK"
    assert shard.primary.call("GET", IN_DOUBT) == b"new"


def test_a_new_replica_takes_the_place_of_a_stalled_one():
    shard = Shard(cluster_write_acks="1")
    stall_replicas(shard)
    new = shard.add_host()
    assert new.call("CLUSTER", "MEET", shard.primary.host, "7000") == b"OK"
    shard.until(lambda: shard.is_ok(new), TIMEOUT_MS)
    assert new.call("CLUSTER", "REPLICATE", shard.primary.node.core.me.node_id) == b"OK"
    shard.until(lambda: shard.primary.node.core.agreed_in_sync == (new.node.core.me.node_id,), TIMEOUT_MS)
    shard.write()
    assert shard.primary.call("GET", IN_DOUBT) == b"new"


def test_a_replaced_primary_waits_for_a_successor_that_has_died_while_it_was_away():
    """The successor may have shown writes that had not reached the old primary's disk."""
    shard = Shard(cluster_write_acks="1")
    shard.write()
    shard.primary.world.pause()
    shard.until(lambda: owns_slots(shard.replica), 3 * TIMEOUT_MS)
    assert shard.replica.call("LLEN", KEY) == 3  # This read waits for the first in-sync set.
    shard.run(3 * TIMEOUT_MS)
    assert shard.replica.call("LRANGE", KEY, "0", "-1") == shard.written
    assert is_error(shard.replica.call("RPUSH", KEY, "x"), b"NOREPLICAS")
    shard.replica.crash()
    shard.run(TIMEOUT_MS)
    shard.primary.world.resume()
    shard.until(lambda: shard.primary.node.core.me.is_replica, TIMEOUT_MS)
    shard.run(4 * TIMEOUT_MS)
    assert not owns_slots(shard.primary)
    shard.replica.start()
    shard.assert_nothing_lost()


@pytest.mark.parametrize("endpoint", ["ip", "unknown-endpoint"])
def test_a_wiped_primary_does_not_redirect_clients_to_itself(endpoint):
    shard = Shard(cluster_preferred_endpoint_type=endpoint)
    wiped = shard.primary
    wiped.crash()
    wiped.disk.contents.clear()
    wiped.start()
    assert wiped.call("CLUSTER", "MEET", shard.hosts[1].host, "7000") == b"OK"
    shard.until(lambda: shard.is_ok(wiped), TIMEOUT_MS)
    assert is_down(wiped.call("GET", KEY))
    assert wiped.call("GET", "a").startswith(b"MOVED 15495 ")
    shard.until(lambda: owns_slots(shard.replica), 4 * TIMEOUT_MS)
    shard.run(TIMEOUT_MS)
    assert wiped.call("GET", KEY).startswith(b"MOVED 0 ")


@pytest.mark.parametrize(("shards", "loss"), [(3, 0), (3, 0.1), (5, 0)])
@pytest.mark.parametrize("seed", range(3))
@pytest.mark.ci_cases(3)
def test_writes_resume_within_a_node_timeout_after_all_primaries_restart_empty(shards, loss, seed):
    shard = Shard(shards, seed=seed, cluster_write_acks="1", cluster_node_timeout="5000")
    for key in range(40):
        shard.set(str(key), "x")
    shard.network.conditions.loss, shard.network.conditions.jitter_us = loss, 100_000
    shard.restart(*shard.hosts[:shards])
    shard.settle(5000)
    assert all(map(owns_slots, shard.hosts[shards:]))


def test_a_restarted_primary_does_not_compete_with_the_replica_that_it_has_chosen(monkeypatch):
    shard = Shard(cluster_write_acks="1")
    shard.write()
    shard.run(TIMEOUT_MS)
    core, epoch = shard.replica.node.core, shard.primary.node.core.me.config_epoch
    receive = core.receive
    monkeypatch.setattr(core, "receive", lambda *args: isinstance(args[-1], Vote) or receive(*args))
    shard.restart(shard.primary)
    shard.run(TIMEOUT_MS)
    assert shard.hosts[1].node.core.epochs.last_vote > epoch
    assert shard.primary.node.core.me.config_epoch == epoch


def test_a_new_voter_still_waits_for_the_lease_of_a_primary_that_has_not_stepped_down():
    shard = Shard(cluster_write_acks="1")
    shard.write()
    shard.run(TIMEOUT_MS)
    shard.isolate(shard.primary)
    assert shard.replica.call("CLUSTER", "FAILOVER", "FORCE") == b"OK"
    shard.until(lambda: owns_slots(shard.replica), 500)
    shard.run(100)
    shard.restart(*shard.hosts[1:3])
    shard.until(lambda: shard.replica.node.core.agreed_in_sync is not None, 4 * TIMEOUT_MS)
    assert shard.primary.node.core.read_lease_ends_ms() < shard.primary.world.now_ms()


@pytest.mark.parametrize("voter", ["restarts", "is replaced"])
def test_a_vote_in_a_lost_election_is_withdrawn_after_its_voter_has_changed(monkeypatch, voter):
    """The vote keeps a live primary from counting toward majorities. With a dead one, none would be left."""
    shard = Shard(5, cluster_write_acks="1")
    shard.run(TIMEOUT_MS)
    candidate, changed = shard.hosts[6], shard.hosts[2]
    core, voted_against = candidate.node.core, shard.hosts[1].node.core.me.node_id
    monkeypatch.setattr(core._components.candidate, "receive_vote", lambda *_: None)
    assert candidate.call("CLUSTER", "FAILOVER", "FORCE") == b"OK"
    shard.run(20)
    candidate.world.pause()
    shard.hosts[1].world.pause()  # Otherwise it has itself re-elected.
    if voter == "restarts":
        shard.restart(changed)
    else:
        changed = shard.hosts[7]
        assert changed.call("CLUSTER", "FAILOVER") == b"OK"
        shard.until(lambda: owns_slots(changed), 1000)
    assert voted_against in changed.node.core._components.records.voted_out()
    crash_all((shard.primary, shard.hosts[4]))
    shard.restart(candidate)
    shard.hosts[1].world.resume()
    shard.until(lambda: owns_slots(shard.replica) and owns_slots(shard.hosts[9]), 8 * TIMEOUT_MS)


def test_a_replica_whose_acks_always_cross_a_ping_becomes_in_sync(monkeypatch):
    shard = Shard(cluster_write_acks="1")
    stall_replicas(shard, fault="crash")
    assert shard.primary.call("GET", IN_DOUBT) == b"new"
    node = shard.primary.node
    on_ack = node.engine.on_ack

    def ping_first(session, argv):
        node.replication.feed_control([b"PING"])
        on_ack(session, argv)

    monkeypatch.setattr(node.engine, "on_ack", ping_first)
    shard.replica.start()
    shard.settle(2 * TIMEOUT_MS)
    shard.write()


@pytest.mark.parametrize("seed", range(4))
def test_a_restarted_replica_takes_over_from_the_primary_with_the_greatest_epoch(seed):
    shard = Shard(seed=seed, cluster_write_acks="1")
    assert shard.replica.call("CLUSTER", "FAILOVER") == b"OK"
    shard.run(TIMEOUT_MS)
    dead, replica = shard.replica, shard.primary
    dead.crash()
    shard.restart(replica)
    shard.run(2 * TIMEOUT_MS)
    assert replica.call("CLUSTER", "FAILOVER", "TAKEOVER") == b"OK"
    assert replica.node.core.me.config_epoch > dead.node.core.me.config_epoch
    dead.start()
    shard.settle()
    assert shard.owner() is replica


def test_turning_write_acks_off_answers_the_writes_that_wait():
    shard = Shard(cluster_write_acks="1")
    shard.replica.world.pause()
    client = shard.client(shard.primary.host)
    client.send("SET", IN_DOUBT, "new")
    shard.run(10)
    shard.primary.call("CONFIG", "SET", "cluster-write-acks", "0")
    assert client.reply() == b"OK"
