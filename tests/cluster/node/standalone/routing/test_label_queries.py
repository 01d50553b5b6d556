"""Every node of a cluster finds each time series once, or gives an error."""

from random import Random

import pytest

from starling.cluster.commands.querying import slices
from starling.cluster.commands.timeseries.selecting import shards as label_shards
from starling.cluster.server.node_calls import NodeCalls
from starling.protocol.gossip.capabilities import NEWER_TYPES
from starling.protocol.resp.types import LATER
from starling.tools.sim.nodes.cluster import PORT
from tests.cluster.node.simulated import is_error, restart, standalone
from tests.cluster.node.standalone.clients import Client, unsharded
from tests.cluster.node.standalone.routing.cluster import ask
from tests.cluster.node.standalone.routing.grown import Growing
from tests.support.label_queries import draw_labels, label_query
from tests.support.search_shards import TAGGED_SLOT, Both, Shards

pytestmark = pytest.mark.slow

KEYS = sorted([*(b"s%d" % number for number in range(20)), *(b"{b}%d" % number for number in range(5))])
CREATIONS = [["TS.ADD", key, "1", "1", "LABELS", "l", "v"] for key in KEYS]
QUERY = "TS.QUERYINDEX", "l=v"
SUM = "TS.MRANGE", "-", "+", "FILTER", "l=v", "GROUPBY", "l", "REDUCE", "sum"
TOTAL = [[b"l=v", [], [[1, b"%d" % len(KEYS)]]]]
SLOW_QUERY = *QUERY, *["absent="] * 1000
"""So many filters make a step of each series."""


def filled(*args, **settings):
    shards = Shards(*args, **settings)
    for request in CREATIONS:
        shards.ask(*request)
    return shards


def check(*askers):
    for each in askers:
        assert (each.call(*QUERY), each.call(*SUM)) == (KEYS, TOTAL)


@pytest.fixture
def _long_steps(monkeypatch):
    """Makes each step of a query take 5 ms, in which the cluster goes on."""
    step = slices._LongRead._step
    monkeypatch.setattr(slices, "FIRST_SLICE_NS", -1)
    monkeypatch.setattr(
        slices._LongRead, "_step", lambda read: NodeCalls((), 5) if (end := step(read)) is LATER else end
    )


@pytest.mark.parametrize("protocol", ["2", "3"])
def test_shards_give_the_bytes_of_a_single_node(protocol):
    both, random = Both(protocol), Random(protocol)
    for _ in range(150):
        sample = random.randrange(30), random.random()
        both.write("TS.ADD", random.choice(KEYS), *sample, "LABELS", *draw_labels(random))
    for _ in range(60):
        both.compare(*label_query(random))
    assert not any(host.node.server.queries.memory.size_bytes for host in both.shards.hosts)


@pytest.mark.parametrize("listed", [0, 1000])
def test_a_slot_that_moves_key_by_key_is_complete_at_each_step(monkeypatch, listed):
    monkeypatch.setattr(label_shards, "_LISTED_KEYS_MAX", listed)
    shards = filled()
    source, target = shards.hosts[0], shards.join()
    for step, _ in enumerate(shards.move_by_key(TAGGED_SLOT, source, target)):
        if step == 1:
            assert source.call("MIGRATE", target.host, str(PORT), "{b}0", "0", "5000", "COPY") == b"OK"
        check(*shards.hosts)


@pytest.mark.usefixtures("_long_steps")
def test_keys_and_slots_may_move_during_a_query():
    shards, random = filled(), Random(1)
    client, pair = shards.client(shards.hosts[2].host), shards.hosts[:2]
    for _ in range(8):
        client.send(*SLOW_QUERY)
        shards.run(random.randrange(60))
        for _ in shards.move_by_key(TAGGED_SLOT, *pair):
            shards.run(random.randrange(8))
        assert client.reply() == KEYS
        shards.until(shards.agree, 5000)
        pair.reverse()


@pytest.mark.usefixtures("_long_steps")
def test_queries_go_on_during_atomic_migrations_and_their_aborts():
    shards = filled()
    source, target = shards.hosts[0], shards.hosts[1]
    client = shards.client(shards.hosts[2].host)
    for delay_ms in (0, 3, 10, 30, None):
        client.send(*SLOW_QUERY)
        assert not is_error(target.call("CLUSTER", "MIGRATION", "IMPORT", "0", "4000"), b"")
        if delay_ms is not None:
            shards.run(delay_ms)
            target.call("CLUSTER", "MIGRATION", "CANCEL", "ALL")
        assert client.reply() == KEYS
        while any(host.core.slot_map.own_migrations for host in shards.hosts):
            check(*shards.hosts)
        if target.core.me.owned & 1:
            source, target = target, source
    check(*shards.hosts)


@pytest.mark.parametrize("fault", ["crash", "pause"])
def test_a_query_waits_for_a_failover_and_then_names_the_lost_slots(fault):
    shards = filled(4, standalone_wait_ms="8000")
    shards.run(500)
    check(*shards.hosts)
    client = shards.client(shards.hosts[1].host)
    for host, is_replaced in ((shards.hosts[0], True), (shards.hosts[2], False)):
        host.crash() if fault == "crash" else host.world.pause()
        client.send(*SUM)
        shards.run(15_000)
        reply = client.reply()
        assert (
            reply == TOTAL
            if is_replaced
            else reply.startswith(b"MASTERDOWN No shard answered for slots 10922")
        )


def test_a_primary_that_restarts_empty_does_not_answer_for_its_replica():
    shards = filled(6, standalone_wait_ms="8000")
    shards.run(500)
    restart(shards.hosts[1])
    check(shards.hosts[0], shards.hosts[1])


def test_the_access_rules_of_each_shard_apply():
    shards = filled()
    for host in shards.hosts:
        host.call("ACL", "SETUSER", "ann", "on", ">secret", "~*", "+@timeseries")
    client = shards.client(shards.hosts[1].host)
    client.call("AUTH", "ann", "secret")
    check(client)
    shards.hosts[0].call("ACL", "SETUSER", "ann", "resetkeys", "~s*")
    assert is_error(client.call(*SUM), b"NOPERM TSDB")


def test_only_a_node_of_the_previous_release_may_lack_the_commands():
    shards = Shards()
    entry, old = shards.hosts[0], shards.hosts[2]
    table = old.node.engine.command_table
    table.specs = {name: spec for name, spec in table.specs.items() if not name.startswith(b"ts.")}
    assert is_error(entry.call(*QUERY), b"ERR unknown command")
    entry.core.peers[old.node_id].capabilities &= ~NEWER_TYPES
    assert entry.call(*QUERY) == []


def in_transaction_and_script(client):
    script = "EVAL return(redis.pcall('TS.QUERYINDEX','l=v')) 0"
    *_, queued, executed, returned = ask(client, "MULTI", "TS.QUERYINDEX l=v", "EXEC", script)
    return [executed[0] if queued == b"QUEUED" else queued, returned]


def test_whole_and_spread_databases_are_complete_on_both_ports_while_a_cluster_grows():
    cluster = Growing()
    clients = [Client(cluster, host) for host in cluster.hosts for _ in range(2)]
    whole, spread = clients[::2], clients[1::2]
    for client in spread:
        client.call("SELECT", 1)
    for client in clients[:2]:
        client.pipeline(*CREATIONS)
        client.replies.clear()
    check(*clients)
    assert in_transaction_and_script(whole[-1]) == [KEYS, KEYS]
    cluster.start_growth()
    while cluster.layout() != [1] * 3:
        for host in cluster.hosts[::2]:
            client = Client(cluster, host)
            if client.call("SELECT", 1) == b"OK":
                check(client)
        cluster.run(300)
    cluster.grow()
    for host in cluster.hosts:
        plain, direct = Client(cluster, host), Client(cluster, host, PORT)
        check(plain)
        assert in_transaction_and_script(plain) == [KEYS, KEYS]
        if host is cluster.home:
            check(direct)
        else:
            assert is_error(direct.call(*QUERY), b"MOVED")
        if host in cluster.shards[1:]:
            assert all(is_error(each, b"") for each in in_transaction_and_script(direct))
        assert plain.call("SELECT", 1) == direct.call("SELECT", 1) == b"OK"
        check(plain, direct)
        for client in (plain, direct):
            assert all(is_error(each, b"ERR") for each in in_transaction_and_script(client))


def test_a_replica_of_an_unsharded_cluster_treats_a_query_like_any_read():
    cluster = unsharded()
    Client(cluster, cluster.primary, PORT).pipeline(*CREATIONS)
    cluster.run(100)
    client = Client(cluster, cluster.replica, PORT)
    assert is_error(client.call(*QUERY), b"MOVED")
    client.call("READONLY")
    check(client)


@pytest.mark.parametrize("load", ["disabled", "swapdb"])
def test_a_full_sync_and_a_restart_replace_the_index(load):
    cluster, (primary, replica) = standalone(2, repl_diskless_sync_delay="0", repl_diskless_load=load)
    Client(cluster, primary, PORT).pipeline(*CREATIONS)
    replica.call("TS.CREATE", "own", "LABELS", "l", "v")
    replica.call("REPLICAOF", primary.host, str(PORT))
    cluster.until(lambda: replica.node.server.replica_side.link_up, 10_000)
    primary.call("SAVE")
    restart(primary)
    cluster.run(100)
    check(primary, replica)
