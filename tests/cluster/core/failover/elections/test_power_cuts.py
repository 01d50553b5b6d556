"""Tests that a shard serves again when all its nodes stop and only some of them return."""

from __future__ import annotations

import random
import re
from dataclasses import replace

import pytest

from tests.cluster.node.replication.outages import obstacle, shut_down
from tests.cluster.node.replication.shard import AOF, ASYNC, KEY, TIMEOUT_MS, Shard
from tests.cluster.node.replication.unsharded import Unsharded
from tests.cluster.node.simulated import config_set, crash_all, set_fault, start_all

pytestmark = pytest.mark.slow

DURABLE = AOF | {"cluster_write_acks": "1"}
in_both_modes = pytest.mark.parametrize("settings", [DURABLE, ASYNC], ids=["acks", "async"])


def cut_power(shard, *hosts):
    for host in hosts or shard.alive():
        host.crash()
        host.disk.cut_power(random.Random(1))
    shard.run(20)


def write_to_disk(shard):
    shard.write()
    shard.run(1200)


def assert_serves(shard, within_ms=TIMEOUT_MS + 500):
    def is_writable(node):
        return node.core.me.owned & 1 and node.core.is_ok and not node.server.lacks_in_sync_replicas

    shard.until(lambda: any(is_writable(host.node) for host in shard.alive()), within_ms)
    shard.write()
    shard.assert_nothing_lost()


def assert_waits_for_the_primary(shard):
    shard.run(2 * TIMEOUT_MS)
    assert all(host.node.core.me.is_replica and obstacle(host) for host in shard.replicas)
    shard.primary.start()
    shard.assert_nothing_lost()


@in_both_modes
@pytest.mark.parametrize("count", [3, 5])
@pytest.mark.parametrize("with_primary", [False, True])
@pytest.mark.ci_cases(4)
def test_any_majority_serves_and_the_others_rejoin(settings, count, with_primary):
    shard = Unsharded(count, cluster_replicas=str(count - 1), **settings)
    shard.until(lambda: len(shard.voters()) == count, 20_000)
    write_to_disk(shard)
    cut_power(shard)
    hosts = sorted(shard.hosts, key=lambda host: (host is shard.primary) != with_primary)
    start_all(hosts[: count // 2 + 1])
    assert_serves(shard)
    start_all(hosts[count // 2 + 1 :])
    shard.run(1000)
    shard.assert_nothing_lost()


@in_both_modes
@pytest.mark.parametrize("is_empty", [False, True])
def test_the_replicas_of_a_killed_shard_serve(settings, is_empty):
    shard = Shard(replicas=2, **settings)
    shard.write(0 if is_empty else 3)
    shard.primary.crash()
    shard.restart(*shard.replicas)
    assert_serves(shard, TIMEOUT_MS + 1000)


@pytest.mark.parametrize("seed", range(2))
def test_repeated_power_cuts_at_any_moment_of_the_recovery(seed):
    shard = Unsharded(seed=seed, cluster_node_timeout="1000", cluster_replace_after_ms="600000", **DURABLE)
    rng = random.Random(seed)
    shard.write()
    for _ in range(4):
        cut_power(shard)
        start_all(rng.sample(shard.hosts, 2))
        shard.run(rng.randrange(2500))
        cut_power(shard)
        start_all(rng.sample(shard.hosts, 2))
        assert_serves(shard, 10_000)


@pytest.mark.parametrize("changes", range(0, 40, 10))
@pytest.mark.parametrize("work", ["rewrite", "full sync"])
def test_a_power_cut_while_the_aof_is_replaced(work, changes):
    shard = Unsharded(**DURABLE)
    shard.write()
    for host in shard.replicas:
        host.disk.changes_left = changes
        if work == "rewrite":
            shard.send(host.host, "BGREWRITEAOF")
        else:
            host.node.server.replica_side.link.wants_full_sync = True
            shard.send(host.host, "CLIENT", "KILL", "TYPE", "master")
    shard.run(300)
    cut_power(shard, *shard.hosts)
    for host in shard.replicas:
        host.disk.changes_left = None
        host.start()
    assert_serves(shard)


def test_a_second_power_cut_before_the_successor_has_a_replica():
    shard = Shard(replicas=2, **DURABLE)
    hosts = [shard.primary, *shard.replicas]
    shard.write()
    cut_power(shard, *hosts)
    for host in shard.replicas:
        host.disk.rewrite_ms = 1000
        host.start()
    shard.until(lambda: any(host.node.core.me.owned for host in shard.replicas), 2 * TIMEOUT_MS)
    shard.run(500)
    others = [host for host in hosts if host is not shard.owner()]
    cut_power(shard, *hosts)
    start_all(others)
    assert_serves(shard, 3 * TIMEOUT_MS)


def test_a_restarted_successor_leaves_its_absent_predecessor_the_vote():
    shard = Unsharded(cluster_replace_after_ms="600000", **DURABLE)
    shard.primary.crash()
    assert_serves(shard, 2 * TIMEOUT_MS)
    shard.restart(*shard.replicas)
    assert_serves(shard)
    shard.run(1000)
    assert shard.primary in shard.voters()


@pytest.mark.parametrize("after_ms", [3, 110])
@pytest.mark.parametrize("victim", [0, 1], ids=["source", "target"])
def test_a_shard_loses_power_during_a_slot_migration(victim, after_ms):
    shard = Shard(replicas=2, cluster_node_timeout="1000", **DURABLE)
    shard.write()
    target_id = shard.hosts[1].node.core.me.node_id
    assert shard.primary.call("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", "0", "0", "NODE", target_id) == b"OK"
    shard.run(after_ms)
    primary, *replicas = shard.hosts[victim::3]
    cut_power(shard, primary, *replicas)
    start_all(replicas)
    shard.settle()
    shard.until(lambda: not any(host.node.core.slot_map.migrations for host in shard.alive()), 10_000)
    shard.write()
    assert shard.ask("LRANGE", KEY, "0", "-1") == shard.written


def aof_of(host):
    return {name: data for name, data in host.disk.contents.items() if name.startswith("appendonlydir")}


def damage(host, kind, old):
    files = host.disk.contents
    last = max(name for name in files if name.endswith("incr.aof"))
    if kind == "truncated":
        files[last] = files[last][: files[last].rindex(b"RPUSH")]
    elif kind == "repaired":
        files[last] = files[last][: files[last].rindex(b"*3")]
    elif kind == "no ack log":
        del files["nodes.conf.acked"]
    elif kind == "no proof":
        files["nodes.conf"] = re.sub(rb" savedData \S+", b"", files["nodes.conf"])
    else:
        for name in aof_of(host):
            del files[name]
        files.update(old if kind == "restored" else {})


def kill_and_damage(shard, kind, *hosts):
    shard.write()
    backups = list(map(aof_of, hosts))
    shard.write()
    crash_all(shard.hosts)
    for host, old in zip(hosts, backups, strict=True):
        damage(host, kind, old)


@pytest.mark.parametrize("kind", ["truncated", "repaired", "deleted", "restored", "no ack log", "no proof"])
def test_damaged_files_prove_nothing_even_after_another_restart(kind):
    shard = Unsharded(**DURABLE)
    kill_and_damage(shard, kind, *shard.replicas)
    start_all(shard.replicas)
    shard.run(500)
    shut_down(shard, shard.replica)
    shard.restart(*shard.replicas)
    assert_waits_for_the_primary(shard)


@in_both_modes
@pytest.mark.parametrize(("damaged", "intact"), [(0, 1), (1, 0), (1, 2)])
def test_one_intact_copy_is_enough(settings, damaged, intact):
    shard = Unsharded(**settings)
    hosts = [shard.primary, *shard.replicas]
    kill_and_damage(shard, "repaired", hosts[damaged])
    start_all([hosts[damaged], hosts[intact]])
    assert_serves(shard, TIMEOUT_MS + 1000)


def test_empty_replicas_wait_for_the_primary_even_without_acks():
    shard = Unsharded(**ASYNC)
    kill_and_damage(shard, "deleted", *shard.replicas)
    start_all(shard.replicas)
    assert_waits_for_the_primary(shard)


@pytest.mark.parametrize("acks", ["0", "1"])
@pytest.mark.parametrize("setting", [("appendfsync", "no"), ("appendonly", "no")])
def test_the_settings_before_the_restart_count(setting, acks):
    shard = Unsharded(**DURABLE)
    shard.write()
    config_set(shard.replicas, *setting)
    shard.write()
    cut_power(shard)
    shard.changed = {"cluster-write-acks": acks}
    start_all(shard.replicas)
    assert_waits_for_the_primary(shard)


def test_the_aof_stays_on_while_the_proof_cannot_be_withdrawn():
    shard = Unsharded(**DURABLE)
    shard.write()
    shard.replica.disk.fault = "read-only"
    for _ in range(2):
        assert b"cluster config file" in shard.replica.call("CONFIG", "SET", "appendonly", "no")
    shard.replica.disk.fault = None
    write_to_disk(shard)
    cut_power(shard)
    start_all(shard.replicas)
    assert_serves(shard)


def test_appendfsync_always_counts_from_when_it_is_set():
    shard = Unsharded(appendonly="yes")
    shard.write()
    config_set(shard.replicas, "appendfsync", "always")
    shard.write()
    cut_power(shard)
    start_all(shard.replicas)
    assert_serves(shard)


@pytest.mark.parametrize(("appendonly", "how"), [("yes", "NOSAVE"), ("no", "SAVE"), ("no", "NOSAVE")])
def test_a_clean_shutdown_is_proof_if_it_saves(appendonly, how):
    shard = Unsharded(appendonly=appendonly)
    shard.write()
    for host in shard.replicas:
        shut_down(shard, host, how)
    shut_down(shard, shard.primary, "SAVE", "NOW")
    start_all(shard.replicas)
    (assert_waits_for_the_primary if (appendonly, how) == ("no", "NOSAVE") else assert_serves)(shard)


def test_the_proof_of_a_clean_shutdown_ends_with_the_next_start():
    shard = Unsharded()
    shard.write()
    for host in shard.replicas:
        shut_down(shard, host, "SAVE")
        host.start()
        shard.settle()
    shard.write()
    shard.primary.call("SAVE")
    cut_power(shard)
    start_all(shard.replicas)
    assert_waits_for_the_primary(shard)


@in_both_modes
@pytest.mark.parametrize("lead_ms", [None, 0, 2 * TIMEOUT_MS])
def test_a_stale_replica_loses_although_it_is_up_first(settings, lead_ms):
    shard = Unsharded(**settings)
    stale, best = shard.replicas
    shard.write()
    shard.isolate(stale)
    write_to_disk(shard)
    cut_power(shard, shard.primary, best)
    stale.call("CLIENT", "KILL", "TYPE", "master")
    if lead_ms is not None:
        shard.restart(stale)
    shard.network.heal()
    shard.run(lead_ms or 0)
    best.start()
    assert_serves(shard, 2 * TIMEOUT_MS)


def test_a_failed_primary_that_starts_after_its_stale_replica_keeps_its_writes():
    shard = Shard(**ASYNC)
    write_to_disk(shard)
    shard.replica.crash()
    write_to_disk(shard)
    shard.primary.crash()
    shard.run(TIMEOUT_MS + 1500)
    shard.replica.start()
    shard.run(1000)
    shard.primary.start()
    assert_serves(shard, 3 * TIMEOUT_MS)


def test_a_restarted_replica_remembers_whose_data_its_files_hold():
    shard = Unsharded(**DURABLE)
    shard.write()
    primary = shard.primary.node.core.me
    cut_power(shard)
    shard.replica.start()
    assert shard.replica.node.core.local_copy.data_source == (primary.node_id, primary.config_epoch)


@in_both_modes
def test_a_replica_from_another_shard_is_not_elected_with_its_old_files(settings):
    shard = Shard(cluster_allow_replica_migration="no", **settings)
    shard.write()
    cut_power(shard, shard.primary, shard.replica)
    mover = shard.hosts[4]
    assert mover.call("CLUSTER", "REPLICATE", shard.primary.node.core.me.node_id) == b"OK"
    shard.restart(mover)
    shard.run(3 * TIMEOUT_MS)
    assert obstacle(mover) == "no-data"


def test_a_primary_with_complete_files_serves_reads_without_its_replica():
    shard = Shard(**DURABLE)
    shard.write()
    cut_power(shard, shard.primary, shard.replica)
    shard.primary.start()
    shard.run(2 * TIMEOUT_MS)
    assert shard.primary.call("LRANGE", KEY, "0", "-1") == shard.written


@pytest.mark.parametrize("has_caught_up", [False, True])
def test_the_validity_factor_counts_the_time_for_which_a_replica_was_down(has_caught_up):
    shard = Shard(cluster_replica_validity_factor="1", **ASYNC)
    write_to_disk(shard)
    cut_power(shard, shard.replica)
    shard.run(5 * TIMEOUT_MS)
    if has_caught_up:
        shard.replica.start()
        shard.run(2 * TIMEOUT_MS)
        write_to_disk(shard)
        cut_power(shard, shard.primary, shard.replica)
        shard.replica.start()
        assert_serves(shard, TIMEOUT_MS + 1000)
    else:
        write_to_disk(shard)
        cut_power(shard, shard.primary)
        shard.replica.start()
        assert_waits_for_the_primary(shard)


def test_a_voter_whose_old_vote_kept_the_record_out_still_elects_a_replica_in_it():
    shard = Unsharded(**DURABLE)
    shard.write()
    voter, primary = shard.replica.node.core, shard.primary.node.core.me
    shard.replica.call("CONFIG", "SET", "replica-priority", "0")
    shard.run(100)
    shard.primary.crash()
    record = voter.votes.records[primary.node_id]
    voter.votes.records[primary.node_id] = replace(
        record,
        config_epoch=record.config_epoch - 1,
        vote_fence=record.config_epoch + 1,
        members=(voter.me.node_id,),
    )
    assert_serves(shard, 3 * TIMEOUT_MS)


def test_a_replica_is_electable_as_soon_as_its_new_primary_lists_it():
    shard = Shard(replicas=2, cluster_fast_failover="yes", **DURABLE)
    write_to_disk(shard)
    shard.primary.crash()
    shard.until(lambda: any(host.core.me.owned for host in shard.replicas), 10_000)
    successor = shard.owner()
    [replica] = set(shard.replicas) - {successor}
    set_fault([replica], "slow", 40)
    shard.until(lambda: successor.core.proposed_in_sync, 10_000)
    cut_power(shard, replica)
    assert successor.core.agreed_in_sync == (replica.node_id,)
    cut_power(shard, successor)
    replica.start()
    shard.until(lambda: replica.core.me.owned, 3 * TIMEOUT_MS)
    shard.primary.start()
    shard.assert_nothing_lost()


def test_a_replica_without_an_aof_acknowledges_without_waiting_for_its_disk():
    shard = Shard(**DURABLE | {"appendonly": "no"})
    write_to_disk(shard)
    set_fault([shard.primary], "slow", 4000)
    shard.replica.call("CLUSTER", "FAILOVER")
    shard.until(lambda: shard.replica.core.me.owned, 1000)
    shard.write()
