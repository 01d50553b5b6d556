"""Tests that the script caches behind one address act as one."""

import pytest

from starling.cluster.scripting.scripts import EVAL_SCRIPTS_MAX
from starling.protocol.keyslot import key_slot
from tests.cluster.node.simulated import restart
from tests.cluster.node.standalone.routing.cluster import Routed, ask

pytestmark = pytest.mark.slow

SOURCE = "return(redis.call('INCR',KEYS[1]))"


@pytest.fixture
def cluster():
    return Routed(cluster_node_timeout="15000")


@pytest.fixture
def sha(cluster):
    """A script that only the last shard has."""
    return cluster.shards[2].call("SCRIPT", "LOAD", SOURCE).decode()


def test_a_new_shard_runs_an_earlier_script():
    cluster = Routed(4)
    (new,) = set(cluster.hosts) - set(cluster.shards)
    sha = cluster.plain().call("SCRIPT", "LOAD", SOURCE).decode()
    restart(new)
    cluster.scale(4, 0)
    cluster.until(lambda: len(cluster.layout()) == 4 and cluster.is_stable(), 60_000)
    assert ask(cluster.plain(new), *(f"EVALSHA {sha} 1 k{n}" for n in range(20))) == [1] * 20


def test_a_fetch_keeps_the_order_and_needs_no_permission_or_frozen_node(cluster, sha):
    key, client = cluster.shard_keys()[0], cluster.plain()
    ask(client, "ACL SETUSER app on nopass ~* +@all -script", "AUTH app x", f"EVALSHA {'0' * 40} 1 {key}")
    cluster.shards[1].world.pause()
    commands = ("INCR", key), ("EVALSHA", sha.upper(), 1, key), ("INCR", key)
    assert client.pipeline(*commands, timeout_ms=100) == [1, 2, 3]


@pytest.mark.parametrize(("between", "result"), [("GET", [1]), ("INCR", None)])
def test_a_transaction_fetches_scripts_and_keeps_its_watches(cluster, sha, between, result):
    key, client = cluster.shard_keys()[1], cluster.plain()
    assert (
        ask(client, f"WATCH {key}", f"{between} {key}", "MULTI", f"EVALSHA {sha} 1 {key}", "EXEC")[-1]
        == result
    )
    assert ask(client, "MULTI", "INCR other", "EXEC")[-1] == [1]


def test_script_subcommands_cover_all_caches(cluster, sha):
    lines = f"SCRIPT SHOW {sha}", f"SCRIPT EXISTS x {sha} {'0' * 40}", "SCRIPT FLUSH", f"SCRIPT EXISTS {sha}"
    assert ask(cluster.plain(), *lines) == [SOURCE.encode(), [0, 1, 0], b"OK", [0]]


def test_an_owner_keeps_a_loaded_script_and_gets_a_flushed_one_again(cluster, sha):
    (own, key, _), client = cluster.shard_keys(), cluster.plain(cluster.shards[2])
    run = f"EVALSHA {sha} 1 {key}"
    others = (f"EVAL return({n}) 1 {key}" for n in range(EVAL_SCRIPTS_MAX))
    assert ask(client, run, *others, run)[-1] == 2
    assert ask(client, "SCRIPT FLUSH", f"EVAL {SOURCE} 1 {own}", run) == [b"OK", 1, 3]


LISTINGS = {
    "keys": "return(redis.call('KEYS',KEYS[1]..':*'))",
    "scan": "return(redis.call('SCAN',0,'MATCH',KEYS[1]..':*')[2])",
}


@pytest.mark.parametrize("name", LISTINGS)
def test_a_script_lists_the_keys_of_its_slot_while_slots_move(name):
    cluster = Routed(5)
    client, tags = cluster.plain(), [f"{{t{number}}}" for number in range(8)]
    ask(client, *(f"SET {tag}:a 1" for tag in tags))
    cluster.scale(5, 0)
    while len(cluster.layout()) != 5 or not cluster.is_stable():
        found = ask(client, *(f"EVAL {LISTINGS[name]} 1 {tag}" for tag in tags))
        assert found == [[f"{tag}:a".encode()] for tag in tags]
        cluster.run(10)


def test_a_script_does_not_use_half_of_a_slot_that_moves_key_by_key(cluster):
    (source, target, _), key = cluster.shards, cluster.shard_keys()[0]
    tag, slot, client = f"{{{key}}}", str(key_slot(key.encode())), cluster.plain()
    ask(client, f"MSET {tag} 1 {tag}:a 1")
    assert target.call("CLUSTER", "SETSLOT", slot, "IMPORTING", source.node_id) == b"OK"
    assert source.call("CLUSTER", "SETSLOT", slot, "MIGRATING", target.node_id) == b"OK"
    assert client.call("EVAL", LISTINGS["keys"], 1, tag).startswith(b"ABORTED ")
    # The declared key is missing, so these run on the target.
    assert client.call("EVAL", f"return redis.call('INCR', '{tag}:a')", 1, f"{tag}new").startswith(
        b"ABORTED "
    )
    assert client.call("EVAL", SOURCE, 1, f"{tag}new") == 1
