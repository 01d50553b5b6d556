"""Tests power cuts just after SETSLOT NODE, whose change of nodes.conf is not fsynced without write acks."""

import pytest

from tests.cluster.node.migrating import Migrating
from tests.cluster.node.simulated import restart, start_all

pytestmark = pytest.mark.slow

KEYS = {0: "{06S}k", 1: "{Qi}k", 2: "{5L5}k"}
"""A key for each of the first slots. The later ones are empty."""
SLOTS = 8


def setslot(hosts, slot, state, node):
    for host in hosts:
        assert host.call("CLUSTER", "SETSLOT", str(slot), state, node.node_id) == b"OK"


def move(shards, slot, told):
    source, target = shards.source, shards.target
    setslot([target], slot, "IMPORTING", source)
    setslot([source], slot, "MIGRATING", target)
    if slot in KEYS:
        assert source.call("CLUSTER", "KEYSLOT", KEYS[slot]) == slot
        assert shards.migrate(KEYS[slot]) == b"OK"
    setslot(told, slot, "NODE", target)


def filled(replicas=0, **settings):
    shards = Migrating(0, replicas=replicas, appendonly="yes", repl_diskless_sync_delay="0", **settings)
    for key in KEYS.values():
        assert shards.call("SET", key, "saved") == b"OK"
    shards.run(1500)
    return shards


def saved_config(host):
    assert host.call("CLUSTER", "SAVECONFIG") == b"OK"
    return host.disk.contents["nodes.conf"]


def cut_power(shards, host, config):
    """Cuts the power as if no save of nodes.conf had ended since `config`."""
    host.crash()
    host.disk.cut_power(shards.cluster.simulation.random)
    host.disk.contents["nodes.conf"] = config
    host.disk.contents.pop("nodes.conf.recent", None)


def cut_in_reshard(replicas=0, **settings):
    shards = filled(replicas, **settings)
    told = (shards.target, shards.source)
    move(shards, 0, told)
    config = saved_config(shards.target)
    for slot in range(1, SLOTS):
        move(shards, slot, told)
    cut_power(shards, shards.target, config)
    return shards


def assert_recovers(shards):
    shards.run(5000)
    shards.settle()
    assert [shards.call("GET", key) for key in KEYS.values()] == [b"saved"] * len(KEYS)
    assert not shards.open_slots()


@pytest.mark.parametrize("replicas", [0, 1])
@pytest.mark.parametrize("down_ms", [0, 1100, 5000])
@pytest.mark.ci_cases(3)
def test_the_target_gets_back_the_slots_that_it_has_forgotten(replicas, down_ms):
    shards = cut_in_reshard(replicas)
    shards.run(down_ms)
    shards.target.start()
    assert_recovers(shards)


@pytest.mark.parametrize("last", ["source", "target"])
def test_it_gets_them_back_if_all_nodes_restart(last):
    shards = cut_in_reshard()
    shards.run(50)
    shards.source.crash()
    shards.third.crash()
    start_all(host for host in shards.cluster.hosts if host is not getattr(shards, last))
    shards.run(8000)
    getattr(shards, last).start()
    assert_recovers(shards)


def test_a_drained_source_reminds_a_target_whose_claim_never_left():
    shards = filled(1, new_shard=True)
    move(shards, 0, (shards.target, shards.source))
    shards.cluster.hosts[5].crash()  # This replica would replace the next target.
    shards.run(2000)
    shards.source, shards.target = shards.target, shards.third
    config = saved_config(shards.target)
    move(shards, 0, ())
    shards.target.disk.fault = "hanging-fsync"
    setslot((shards.target, shards.source), 0, "NODE", shards.target)
    assert shards.source.core.me.is_replica
    cut_power(shards, shards.target, config)
    shards.target.disk.fault = None
    shards.target.start()
    assert_recovers(shards)


def test_a_deleted_slot_stays_unassigned_after_a_restart():
    shards = filled()
    shards.source.call("CLUSTER", "BUMPEPOCH")
    assert shards.source.call("CLUSTER", "DELSLOTS", "100") == b"OK"
    shards.run(500)
    restart(shards.source)
    shards.run(5000)
    assert not any(host.core.owners.id_of(100) for host in shards.cluster.hosts)


@pytest.mark.parametrize("was_older", [False, True])
def test_a_restarted_source_does_not_get_the_slot_back(was_older):
    shards = filled()
    source = shards.source
    source.call("CLUSTER", "BUMPEPOCH")
    shards.run(500)
    move(shards, 0, ())
    shards.target.crash()
    setslot([source], 0, "NODE", shards.target)
    epoch, config = source.core.me.config_epoch, saved_config(source)
    if was_older:
        config = config.replace(b" handOverEpoch 1", b"")
        config = config.replace(b"currentEpoch %d" % (epoch + 1), b"currentEpoch %d" % epoch)
    cut_power(shards, source, config)
    start_all((source, shards.target))
    shards.run(5000)
    assert not source.core.me.claims & 1
