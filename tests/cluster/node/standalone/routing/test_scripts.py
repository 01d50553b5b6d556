"""Tests that the script caches behind one address act as one."""

import pytest

from starling.cluster.scripting.scripts import EVAL_SCRIPTS_MAX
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
