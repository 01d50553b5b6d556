"""Tests, on simulated nodes, that MIGRATING and IMPORTING slots survive failovers and restarts."""

from __future__ import annotations

import pytest

from starling.protocol.resp.types import ErrorReply
from starling.tools.sim.nodes.cluster import PORT
from tests.cluster.node.endpoints import Connection
from tests.cluster.node.migrating import KEY, OTHER, Migrating, is_primary
from tests.cluster.node.simulated import restart
from tests.support.managed import id_of

pytestmark = pytest.mark.slow

ITEMS = [b"one", b"two", b"three"]

with_and_without_acks = pytest.mark.parametrize("acks", [0, 1])


def half_moved(acks, **options):
    """Sets up a half-migrated slot: KEY has moved and was modified on the target, and OTHER is still on the
    source.
    """
    run = Migrating(acks, **options)
    assert run.call("RPUSH", KEY, "one", "two") == 2
    assert run.call("SET", OTHER, "stays") == b"OK"
    run.open()
    assert run.migrate(KEY) == b"OK"
    assert run.call("RPUSH", KEY, "three") == 3
    run.run(50)
    return run


def assert_no_data_lost(run):
    assert run.call("LRANGE", KEY, "0", "-1") == ITEMS
    assert run.call("GET", OTHER) == b"stays"


@with_and_without_acks
@pytest.mark.parametrize("how", ["crash", "manual"])
@pytest.mark.parametrize("sides", ["source", "target", "source target", "target source"])
@pytest.mark.ci_cases(6)
def test_moved_keys_are_served_after_a_failover(acks, how, sides):
    run = half_moved(acks)
    for side in sides.split():
        primary, replica = getattr(run, side), getattr(run, f"{side}_replica")
        run.fail_over(primary, replica, how)
        assert_no_data_lost(run)
        setattr(run, side, replica)
        if how == "crash":
            primary.start()
            run.settle()
    assert f"[0->-{id_of(run.target)}]".encode() in run.source.call("CLUSTER", "NODES")
    assert f"[0-<-{id_of(run.source)}]".encode() in run.target.call("CLUSTER", "NODES")
    assert sorted(run.open_slots()) == sorted([run.source.host, run.target.host])
    run.finish()
    assert_no_data_lost(run)
    assert not run.open_slots()


@with_and_without_acks
def test_a_slot_stays_open_when_the_old_primary_takes_over_again(acks):
    run = half_moved(acks)
    run.fail_over(run.source, run.source_replica, "manual")
    run.run(2500)
    run.fail_over(run.source_replica, run.source, "manual")
    assert_no_data_lost(run)


@pytest.mark.parametrize("diskless", ["disabled", "swapdb"])
def test_a_full_sync_carries_the_open_slots(diskless):
    run = half_moved(0, repl_diskless_load=diskless, enable_debug_command="yes")
    restart(run.source_replica)
    run.source.call("DEBUG", "CHANGE-REPL-ID")
    run.settle()
    assert run.source.node.server.primary_side.full_syncs == 2
    run.fail_over(run.source, run.source_replica)
    assert_no_data_lost(run)


@with_and_without_acks
def test_a_closed_slot_is_not_opened_again_by_a_failover(acks):
    run = half_moved(acks)
    run.finish()
    run.fail_over(run.source, run.source_replica)
    run.fail_over(run.target, run.target_replica)
    assert run.owners() == {id_of(run.target_replica)}
    assert not run.open_slots()
    assert_no_data_lost(run)


@with_and_without_acks
@pytest.mark.parametrize("how", ["crash", "manual"])
def test_a_primary_that_imports_its_first_slot_is_failed_over(acks, how):
    run = half_moved(acks, new_shard=True)
    run.fail_over(run.target, run.target_replica, how)
    assert_no_data_lost(run)
    if how == "crash":
        run.target.start()
    run.until(lambda: run.target.node.core.me.primary_id == id_of(run.target_replica))
    run.settle()
    run.finish(target=run.target_replica)
    assert_no_data_lost(run)


@with_and_without_acks
def test_other_replicas_replicate_the_successor_of_a_primary_without_slots(acks):
    run = half_moved(acks, new_shard=True, replicas=2)
    replicas = run.cluster.hosts[-2:]
    run.target.crash()
    run.until(lambda: any(map(is_primary, replicas)))
    run.settle()
    winner, other = sorted(replicas, key=is_primary, reverse=True)
    assert other.node.core.me.primary_id == id_of(winner)
    assert run.call("RPUSH", KEY, "four") == 4


@with_and_without_acks
def test_a_primary_that_imports_its_first_slot_does_not_empty_its_replica_by_a_quick_restart(acks):
    run = half_moved(acks, new_shard=True)
    restart(run.target)
    run.until(lambda: is_primary(run.target_replica))
    run.settle()
    assert_no_data_lost(run)


def test_a_replaced_primary_without_slots_serves_no_stale_read():
    run = half_moved(1, new_shard=True, replicas=2)
    run.isolate(run.target)
    run.until(lambda: any(map(is_primary, run.cluster.hosts[-2:])))
    run.until(lambda: run.source.node.core.migrating[0] != id_of(run.target))
    run.run(1500)
    assert run.call("RPUSH", KEY, "four") == 4
    client = run.cluster.client(run.target.host)
    client.call("ASKING")
    assert isinstance(client.call("LLEN", KEY), ErrorReply)


def test_a_target_that_missed_the_importing_state_learns_it_from_the_source():
    """The migration target fails over before its replica has received the IMPORTING state. The new primary
    must learn it from the source node, or clients would be redirected in a loop.
    """
    run = Migrating(0)
    run.cluster.network.cut([run.target.host], [run.target_replica.host])
    run.open()
    run.target.crash()
    run.until(lambda: is_primary(run.target_replica))
    run.cluster.network.heal()
    run.settle()
    run.until(lambda: 0 in run.target_replica.node.core.importing)
    assert run.call("SET", KEY, "new") == b"OK"


@with_and_without_acks
def test_setslot_replies_once_the_replica_has_the_new_slot_state(acks):
    run = Migrating(acks)
    run.cluster.network.conditions.latency_us = 20_000
    before = run.target.node.replication.offset
    assert run.target.call("CLUSTER", "SETSLOT", "0", "IMPORTING", id_of(run.source)) == b"OK"
    (replica,) = run.target.node.server.primary_side.replicas
    assert replica.ack_offset >= before + len(b"slot-state:")
    assert 0 in run.target_replica.node.core.slot_map.replicated_marks
    assert bool(run.third.node.core.votes.records) == bool(acks), "only write acks restrict elections"


@pytest.mark.parametrize(("acks", "reply"), [(0, b"OK"), (1, b"UNCERTAIN")])
def test_setslot_times_out_if_the_replica_is_unreachable(acks, reply):
    run = Migrating(acks)
    run.isolate(run.target)
    assert run.target.call("CLUSTER", "SETSLOT", "0", "IMPORTING", id_of(run.source)).startswith(reply)


def test_setslot_works_in_a_transaction():
    run = half_moved(1)
    client = run.cluster.client(run.source.host)
    client.call("MULTI")
    client.call("CLUSTER", "SETSLOT", "0", "STABLE")
    assert client.call("EXEC") == [b"OK"]
    run.until(lambda: not run.source_replica.node.core.slot_map.replicated_marks)


def test_a_replica_redirects_a_read_of_a_moved_key():
    run = half_moved(0)
    client = run.cluster.client(run.source_replica.host)
    client.call("READONLY")
    assert client.call("GET", OTHER) == b"stays"
    assert client.call("LLEN", KEY) == b"ASK 0 %s:%d" % (run.target.host.encode(), PORT)


def test_no_ask_until_the_replica_knows_that_the_key_is_gone():
    """The source of a migration must not answer ASK for a moved key until its replica has received the DEL.
    Otherwise a client could update the key on the target, and a failover of the source would bring back the
    old value.
    """
    run = half_moved(1)
    run.cluster.network.cut([run.source.host], [run.source_replica.host])
    assert run.migrate(OTHER).startswith(b"UNCERTAIN")
    assert run.source.call("GET", OTHER).startswith(b"NOREPLICAS")
    assert run.source.call("CLUSTER", "GETKEYSINSLOT", "0", "10").startswith(b"NOREPLICAS")


def test_a_replaced_target_does_not_win_its_old_slots_back():
    run = half_moved(1, replicas=2)
    assert run.migrate(OTHER) == b"OK"
    assert run.source.call("CLUSTER", "BUMPEPOCH").startswith((b"BUMPED", b"STILL"))
    run.settle()
    old = run.target
    epoch = old.node.core.me.config_epoch
    # The target's replicas receive the new slot state, but no voter receives its request for an epoch.
    replicas = [run.cluster.hosts[4], run.cluster.hosts[7]]
    run.isolate(old, *replicas)
    assert old.call("CLUSTER", "SETSLOT", "0", "NODE", id_of(old)).startswith(b"UNCERTAIN")
    assert old.node.core.me.config_epoch == epoch
    run.cluster.network.heal()
    run.isolate(old)
    run.until(lambda: any(map(is_primary, replicas)))
    run.cluster.network.heal()
    run.until(lambda: not is_primary(old))
    run.settle()
    # The new primary completes the slot assignment that the old one had accepted.
    winner = next(filter(is_primary, replicas))
    run.until(lambda: run.owners() == {id_of(winner)})
    assert_no_data_lost(run)


@with_and_without_acks
@pytest.mark.parametrize("new_shard", [False, True])
@pytest.mark.parametrize("side", ["source", "target"])
@pytest.mark.parametrize("delay_ms", [0, 1, 2, 4])
@pytest.mark.ci_cases(8)
def test_a_crash_during_setslot_node_loses_nothing(acks, new_shard, side, delay_ms):
    run = half_moved(acks, new_shard=new_shard)
    assert run.migrate(OTHER) == b"OK"
    run.cluster.send(run.target.host, "CLUSTER", "SETSLOT", "0", "NODE", id_of(run.target))
    run.run(delay_ms)
    run.fail_over(getattr(run, side), getattr(run, f"{side}_replica"))
    run.run(2000)
    assert_no_data_lost(run)
    getattr(run, side).start()
    run.settle()
    assert_no_data_lost(run)
    assert len(run.owners()) == 1


@with_and_without_acks
def test_a_primary_that_loses_its_last_slot_keeps_the_keys_that_it_imports(acks):
    run = half_moved(acks, new_shard=True)
    last = "16383"
    for source, target in ((run.third, run.target), (run.target, run.third)):
        assert target.call("CLUSTER", "SETSLOT", last, "IMPORTING", id_of(source)) == b"OK"
        assert source.call("CLUSTER", "SETSLOT", last, "MIGRATING", id_of(target)) == b"OK"
        for host in (target, source):
            assert host.call("CLUSTER", "SETSLOT", last, "NODE", id_of(target)) == b"OK"
        run.settle()
    assert is_primary(run.target)
    assert run.target_replica.node.core.me.primary_id == id_of(run.target)
    assert_no_data_lost(run)


def test_the_aof_reopens_a_slot_that_is_missing_in_nodes_conf():
    """With `appendfsync always` and cluster-write-acks off, nodes.conf is fsynced up to a second later than
    the AOF. After a power cut, only the AOF may have the MIGRATING state.
    """
    run = half_moved(0, appendonly="yes", appendfsync="always")
    files, mark = run.source.disk.contents, f" [0->-{id_of(run.target)}]".encode()
    run.until(lambda: mark in files["nodes.conf"])
    run.source_replica.crash()
    run.source.crash()
    files["nodes.conf"] = files["nodes.conf"].replace(mark, b"")
    run.source.start()
    run.settle()
    assert_no_data_lost(run)


def pipeline(run, host, *commands):
    """Sends the commands as one pipeline, and returns their replies and the elapsed milliseconds."""
    began_ms = run.cluster.simulation.now_ms
    replies = Connection(run.cluster, host).pipeline(*map(str.split, commands))
    return replies, run.cluster.simulation.now_ms - began_ms


@with_and_without_acks
def test_pipelined_setslots_share_one_wait_and_keep_their_order(acks):
    run = Migrating(acks)
    run.cluster.network.conditions.latency_us = 10_000
    source, target = id_of(run.source), id_of(run.target)
    slots = [*range(10), 6000, *range(10, 20)]
    replies, took_ms = pipeline(run, run.target, *(f"CLUSTER SETSLOT {n} IMPORTING {source}" for n in slots))
    assert replies == [b"OK"] * 10 + [b"ERR I'm already the owner of hash slot 6000"] + [b"OK"] * 10
    assert took_ms < 100, "one simulated round trip to the replica, not twenty"
    claims = [f"CLUSTER SETSLOT {slot} NODE {target}" for slot in range(20)]
    replies, took_ms = pipeline(run, run.target, *claims, f"SET {KEY} 1", f"GET {KEY}")
    assert replies == [b"OK"] * 21 + [b"1"]
    assert took_ms < 200


def test_a_dead_replica_does_not_block_setslot_forever():
    run = half_moved(1, replicas=2)
    run.source_replica.crash()
    run.fail_over(run.target, run.target_replica, "manual")
    assert run.source.call("CLUSTER", "SETSLOT", "0", "MIGRATING", id_of(run.target_replica)) == b"OK"


@with_and_without_acks
def test_shutdown_failover_hands_over_a_first_slot_that_is_being_imported(acks):
    run = half_moved(acks, new_shard=True)
    run.target.node.shutdown(save=None, now=False, force=False, failover=True)
    run.until(lambda: not run.target.world.alive)
    assert is_primary(run.target_replica)
    assert_no_data_lost(run)


@with_and_without_acks
@pytest.mark.parametrize(("side", "other"), [("source", "target"), ("target", "source")])
def test_a_slot_stays_open_when_the_other_sides_new_primary_is_forgotten_and_met_again(acks, side, other):
    run = half_moved(acks)
    promoted, peer = getattr(run, f"{side}_replica"), getattr(run, other)
    run.fail_over(getattr(run, side), promoted, "manual")
    assert peer.call("CLUSTER", "FORGET", id_of(promoted)) == b"OK"
    assert peer.call("CLUSTER", "MEET", promoted.host, str(PORT)) == b"OK"
    run.settle()
    assert_no_data_lost(run)


def test_votes_about_slots_that_have_left_a_shard_do_not_block_their_new_owner():
    run = half_moved(1)
    run.fail_over(run.source, run.source_replica, "manual")
    run.fail_over(run.source_replica, run.source, "manual")
    run.finish()
    run.fail_over(run.source, run.source_replica, "manual")
    voter = run.third.node.core
    assert not voter._components.records.has_voted_against(voter.peers[id_of(run.target)])
    assert run.target.call("CLUSTER", "SETSLOT", "1", "IMPORTING", id_of(run.source_replica)) == b"OK"
    assert run.target.call("CLUSTER", "SETSLOT", "1", "NODE", id_of(run.target)) == b"OK"


def test_a_target_that_is_refused_a_new_epoch_gets_the_slot_through_an_election():
    run = half_moved(1)
    for voter in (run.source, run.third):
        core = voter.node.core
        slots = core.peers[id_of(run.target)].owned
        core.votes.granted.grant("0" * 40, "1" * 40, core.current_epoch + 1, slots, 0)
    assert run.migrate(OTHER) == b"OK"
    assert run.third.call("CLUSTER", "BUMPEPOCH").startswith((b"BUMPED", b"STILL"))
    run.settle()
    run.target.call("CLUSTER", "SETSLOT", "0", "NODE", id_of(run.target))
    run.until(lambda: run.owners() == {id_of(run.target)})
    assert_no_data_lost(run)


@pytest.mark.parametrize(("option", "reply"), [((), b"OK"), (("TIMEOUT", "100"), b"UNCERTAIN")])
def test_setslot_with_a_timeout_reports_a_missing_ack(option, reply):
    run = Migrating(0)
    migrating = ("MIGRATING", id_of(run.target), *option)
    assert run.source.call("CLUSTER", "SETSLOT", "0", *migrating) == b"OK"
    run.cluster.network.cut([run.source.host], [run.source_replica.host])
    assert run.source.call("CLUSTER", "SETSLOT", "1", *migrating).startswith(reply)


@with_and_without_acks
def test_a_list_of_slots_moves_with_one_epoch_and_survives_a_failover(acks):
    run = Migrating(acks)
    moved, listed = {*range(1, 2000), 3000}, "1-1999,3000"

    def set_slots(host, action, other):
        return host.call("CLUSTER", "SETSLOT", listed, action, id_of(other))

    assert set_slots(run.target, "IMPORTING", run.source) == b"OK"
    assert set_slots(run.source, "MIGRATING", run.target) == b"OK"
    run.fail_over(run.target, target := run.target_replica)
    core = target.node.core
    assert core.importing.keys() == run.source.node.core.migrating.keys() == moved
    epoch = core.me.config_epoch
    assert set_slots(target, "NODE", target) == b"OK"
    assert {core.owners.id_of(slot) for slot in moved} == {id_of(target)}
    assert set_slots(run.source, "NODE", target) == b"OK"
    run.settle()
    assert not run.open_slots() and core.me.config_epoch <= epoch + 1


def test_a_list_of_slots_changes_all_or_none():
    run = Migrating(0)
    assert run.call("SET", KEY, "stays") == b"OK"
    for host, slots, action, other, error in (
        (run.source, "0-9", "NODE", run.target, "Can't assign hashslot 0 "),
        (run.source, "0-9,16000", "MIGRATING", run.target, "not the owner of hash slot 16000"),
        (run.third, "0-9,16000", "IMPORTING", run.source, "already the owner of hash slot 16000"),
        (run.source, "9-1", "MIGRATING", run.target, "greater than end slot"),
        *((run.source, each, "NODE", run.target, "Invalid or out") for each in ("1,", "1-", "-1", "1-16384")),
    ):
        assert error in str(host.call("CLUSTER", "SETSLOT", slots, action, id_of(other)))
    assert not run.open_slots() and run.source.node.core.owners.id_of(9) == id_of(run.source)
