"""Tests that subcommands say what they would lose, and ask. No test has a terminal unless it says so."""

import io

import pytest

from tests.cluster.node.replication.shard import AOF, TIMEOUT_MS, Shard
from tests.tools.admin.autopilot.addresses import at

pytestmark = pytest.mark.slow


def written(**settings):
    shard = Shard(**settings)
    shard.write()
    return shard


def refusal(starling, shard, line):
    error = starling(shard, line, code=1).err
    assert "pass --yes" in error
    return error


def answering(monkeypatch, text, meanwhile=lambda: None):
    def answer(_question):
        meanwhile()
        return text == "y"

    terminal = io.StringIO()
    terminal.isatty = lambda: True
    monkeypatch.setattr("sys.stdin", terminal)
    monkeypatch.setattr("typer.confirm", answer)


def paused_shard():
    shard = written(replicas=1, **AOF)
    for host in (shard.primary, shard.replica):
        host.world.pause()
    shard.run(3 * TIMEOUT_MS)
    return shard, f"fix {at(shard.hosts[1])} --with-unreachable-primaries"


def resume(shard):
    for host in (shard.primary, shard.replica):
        host.world.resume()


def test_fix_asks_before_it_gives_up_a_paused_shard(starling, monkeypatch):
    shard, line = paused_shard()
    error = refusal(starling, shard, line)
    assert at(shard.primary) in error
    assert "5,461 slots [0-5460] would be lost. Their number is unknown" in error
    answering(monkeypatch, "n")
    assert "nothing was deleted" in starling(shard, line, code=1).err
    resume(shard)
    shard.assert_nothing_lost()


def test_fix_prints_no_count_of_the_keys_that_it_gives_up(starling):
    shard, line = paused_shard()
    done = starling(shard, f"{line} --yes")
    assert "assigned 5,461 slots\n" in done.out
    assert " keys" not in done.out
    assert "would be lost" in done.err


def test_fix_keeps_a_shard_that_returns_while_it_asks(starling, monkeypatch):
    shard, line = paused_shard()
    answering(monkeypatch, "y", lambda: resume(shard))
    starling(shard, line)
    shard.assert_nothing_lost()


def test_fix_does_not_ask_if_only_a_replica_is_down(starling):
    shard = written()
    shard.replica.crash()
    assert "lost" not in starling(shard, f"fix {at(shard.primary)} --with-unreachable-primaries").err


@pytest.mark.parametrize(("flag", "acks"), [("--takeover", "0"), ("--takeover", "1"), ("--force", "0")])
def test_a_failover_that_can_lose_writes_asks(starling, flag, acks):
    shard = written(cluster_write_acks=acks)
    line = f"failover {at(shard.replica)} {flag}"
    assert "has 1 key, and is not ahead" in refusal(starling, shard, line)
    assert shard.owner() is shard.primary
    shard.replica.call("CONFIG", "SET", "cluster-replica-no-failover", "yes")
    shard.primary.crash()
    assert "how many writes only it has is unknown" in refusal(starling, shard, line)
    starling(shard, f"{line} --yes", code=0)
    assert shard.owner() is shard.replica


@pytest.mark.parametrize("is_down", [False, True])
def test_a_forced_failover_with_write_acks_does_not_ask(starling, is_down):
    shard = written(cluster_write_acks="1")
    shard.replica.call("CONFIG", "SET", "cluster-replica-no-failover", "yes")
    if is_down:
        shard.primary.crash()
    assert not starling(shard, f"failover {at(shard.replica)} --force", code=0).err


@pytest.mark.parametrize("shards", [1, 3])
def test_a_forced_failover_does_not_promote_a_replica_that_was_left_out(starling, shards):
    shard = written(shards=shards, real_defaults=True)
    shard.replica.crash()
    shard.run(TIMEOUT_MS)
    shard.write()
    shard.primary.crash()
    shard.replica.start()
    shard.run(2 * TIMEOUT_MS)
    starling(shard, f"failover {at(shard.replica)} --force", code=1)
    shard.primary.start()
    shard.assert_nothing_lost()


def test_a_takeover_on_a_serving_primary_is_refused_without_a_question(starling):
    shard = written()
    error = starling(shard, f"failover {at(shard.primary)} --takeover", code=1).err
    assert "is a primary" in error
    assert "lose" not in error


def test_del_node_asks_only_if_the_replicas_primary_is_down(starling):
    shard = written(replicas=3, cluster_replica_no_failover="yes")
    first, second, _ = shard.replicas
    assert not starling(shard, f"del-node {at(shard.hosts[1])} {first.node_id}", code=0).err
    shard.primary.crash()
    line = f"del-node {at(shard.hosts[1])} {second.node_id}"
    assert "would delete its 1 key" in refusal(starling, shard, line)
    assert second.call("DBSIZE") == 1
    starling(shard, f"{line} --yes", code=0)
    assert second.call("DBSIZE") == 0


@pytest.mark.parametrize("acks", ["0", "auto"])
@pytest.mark.parametrize("method", ["atomic", "keys"])
def test_draining_a_shard_sets_nothing_aside(starling, method, acks):
    shard = written(cluster_write_acks=acks, **AOF)
    source, target = at(shard.primary), at(shard.hosts[1])
    for number in range(300):
        shard.set(f"key{number}", "value")
    # Key by key, a whole shard would take a minute to simulate.
    for slots, how in ((5261, "atomic"), (200, method)):
        line = f"reshard {target} --from {source} --to {target} --slots {slots} --method {how} --yes"
        starling(shard, line, code=0)
    assert not shard.primary.core.me.owned
    shard.run(3 * TIMEOUT_MS)
    assert not [name for host in shard.hosts for name in host.disk.contents if "set-aside" in name]
