"""Every node of a sharded cluster has the same indexes, and finds each document once."""

import pytest

from starling.cluster.commands.querying.fan_out import Coverage
from starling.cluster.commands.search.shards import share
from starling.cluster.node.standalone.routing.index_offers import IndexOffers
from starling.cluster.search.catalog import Catalog
from starling.cluster.server.node_calls import NodeCall, NodeCalls
from starling.tools.lib.client.connection import ServerError
from starling.tools.lib.nodes.retry import is_transient
from starling.tools.sim.nodes.cluster import PORT
from tests.cluster.node.endpoints import Connection
from tests.cluster.node.simulated import config_set, crash_all, is_error, restart, start_all
from tests.support.search_shards import CREATE, TAGGED_SLOT, Shards, names

pytestmark = pytest.mark.slow
QUERY = "FT.TAGVALS", "idx", "tag"


@pytest.mark.parametrize("acks", ["0", "1"])
def test_any_node_changes_and_queries_the_indexes(acks):
    shards = Shards(6, cluster_write_acks=acks)
    hosts = shards.hosts
    shards.check()
    assert hosts[1].call(*CREATE) == b"Index already exists"
    assert hosts[2].call("FT.ALIASADD", "other", "idx") == b"OK"
    assert hosts[3].call("FT.ALTER", "idx", "SCHEMA", "ADD", "more", "TAG") == b"OK"
    shards.check(index="other")
    assert [host.call("FT._LIST") for host in hosts] == [[b"idx"]] * 6
    assert len({host.node.server.search.definitions().version for host in hosts}) == 1
    assert hosts[4].call("FT.DROPINDEX", "other", "DD") == b"OK"
    assert {host.call(*QUERY) for host in hosts} == {b"Unknown Index name"}
    assert {host.call("DBSIZE") for host in hosts} == {0}


def test_one_of_several_concurrent_definitions_wins():
    shards = Shards()
    clients = [shards.client(host.host) for host in shards.hosts * 2]
    for number, client in enumerate(clients):
        client.send("FT.CREATE", f"new{number % 2}", "SCHEMA", f"f{number}", "TAG")
    replies = [client.reply() for client in clients]
    assert sorted(replies) == [b"Index already exists"] * 4 + [b"OK"] * 2
    for host in shards.hosts:
        fields = {each[3] for each in host.node.server.search.commands()[1:]}
        assert fields == {b"f%d" % number for number, reply in enumerate(replies) if reply == b"OK"}


def test_a_slot_that_moves_key_by_key_to_a_new_shard_is_complete_at_each_step():
    shards = Shards()
    source, target = shards.hosts[0], shards.join()
    for step, _ in enumerate(shards.move_by_key(TAGGED_SLOT, source, target)):
        if step == 1:
            assert source.call("MIGRATE", target.host, str(PORT), "doc:{b}0", "0", "5000", "COPY") == b"OK"
        shards.check()


def test_documents_are_deleted_on_both_sides_of_an_open_slot():
    shards = Shards()
    steps = shards.move_by_key(TAGGED_SLOT, shards.hosts[0], shards.join())
    for _ in range(4):
        next(steps)
    assert shards.hosts[1].call("FT.DROPINDEX", "idx", "DD") == b"OK"
    assert {host.call("DBSIZE") for host in shards.hosts} == {0}


def test_queries_and_changes_go_on_while_slot_0_moves_atomically():
    shards = Shards()
    target, created = shards.join(), [b"idx"]
    shards.until(lambda: names(target), 5000)
    assert not is_error(target.call("CLUSTER", "MIGRATION", "IMPORT", "0", "4000"), b"")
    while not target.core.me.owned or shards.hosts[0].core.slot_map.own_migrations:
        created.append(b"new%d" % len(created))
        assert shards.hosts[1].call("FT.CREATE", created[-1], "PREFIX", "1", "x", *CREATE[5:]) == b"OK"
        shards.check()
        assert len(created) < 200
    assert [names(host) for host in shards.hosts] == [sorted(created)] * 4


def test_a_query_waits_for_a_failover_and_then_names_the_lost_slots():
    shards = Shards(4, standalone_wait_ms="8000")
    shards.hosts[0].crash()
    shards.check()
    shards.hosts[2].crash()
    for request in (QUERY, ("FT.DROPINDEX", "idx")):
        assert is_error(shards.hosts[1].call(*request), b"MASTERDOWN No shard answered for slots 10922-16383")
    assert names(shards.hosts[3]) == [b"idx"]


@pytest.mark.parametrize("preamble", ["yes", "no"])
@pytest.mark.parametrize("stale", [0, 1])
def test_old_files_bring_back_no_dropped_index(preamble, stale):
    shards = Shards(appendonly="yes", aof_use_rdb_preamble=preamble)
    files = shards.hosts[stale].copy_directory()
    assert shards.hosts[2].call("FT.DROPINDEX", "idx") == b"OK"
    for host in shards.hosts:
        host.call("BGREWRITEAOF")
    shards.run(2000)
    crash_all(shards.hosts)
    shards.hosts[stale].restore_directory(files)
    start_all(shards.hosts)
    assert names(shards.hosts[stale]) == [b"idx"]
    shards.until(lambda: not any(map(names, shards.hosts)), 20_000)


def test_a_flush_drops_the_indexes_with_the_first_shard_and_a_reset_forgets_them():
    shards = Shards()
    first, second, third = shards.hosts
    for host in (second, third):
        host.call("FLUSHALL")
        assert host.call("FT._LIST") == [b"idx"]
    first.call("FLUSHALL")
    assert third.call(*CREATE) == b"OK"
    assert third.call("CLUSTER", "RESET") == b"OK"
    assert (names(first), names(third)) == ([b"idx"], [])


def test_with_write_acks_a_failover_does_not_undo_the_drop_of_a_flush():
    shards = Shards(6, cluster_write_acks="1")
    shards.run(4000)
    first, second = shards.hosts[:2]
    assert (first.call("FLUSHALL"), names(second)) == (b"OK", [b"idx"])
    first.crash()
    shards.until(lambda: not any(map(names, shards.alive())), 20_000)


@pytest.mark.parametrize("rules", [("resetkeys", "~other:*"), ("-@search",), ("off",)])
def test_the_rules_of_each_shard_apply(rules):
    shards = Shards()
    for host in shards.hosts:
        host.call("ACL", "SETUSER", "ann", "on", ">secret", "~doc:*", "+@search")
    for is_allowed in (True, False):
        client = shards.client(shards.hosts[1].host)
        client.call("AUTH", "ann", "secret")
        for request in (QUERY, ("FT.ALTER", "idx", "SCHEMA", "ADD", str(is_allowed), "TAG")):
            assert is_error(client.call(*request), b"NOPERM") != is_allowed
        shards.hosts[2].call("ACL", "SETUSER", "ann", *rules)


def test_members_search_together_although_their_passwords_differ():
    shards = Shards()
    expected = shards.hosts[0].call(*QUERY)
    for host in shards.hosts:
        config_set([host], "requirepass", host.host)
    for host in shards.hosts:
        client = shards.client(host.host)
        client.call("AUTH", host.host)
        assert client.call(*QUERY) == expected


def test_streams_carry_nothing_else_without_standalone_port():
    shards = Shards()
    entry, ended = shards.hosts[2], []
    server = entry.node.server
    session = server.sessions[shards.client(entry.host).call("CLIENT", "ID")]
    call = NodeCall(shards.hosts[0].node_id, [b"HGETALL", b"doc:{b}0"])
    server.host.call_nodes(session, NodeCalls([call], 1000), lambda: ended.append(True))
    shards.until(lambda: ended, 2000)
    assert b"no standalone-port" in call.obstacle


def test_transactions_scripts_and_the_internal_command_are_refused():
    shards = Shards()
    client = shards.client(shards.hosts[0].host)
    client.call("MULTI")
    client.call(*QUERY)
    assert b"transaction or script" in client.call("EXEC")[0]
    assert b"transaction or script" in client.call("EVAL", "return redis.call('FT.DROPINDEX', 'idx')", "0")
    assert is_error(client.call("FT._DEFINE", ""), b"ERR")
    shards.check()


def test_an_offer_does_not_keep_an_emptied_primary_from_yielding_to_its_late_replica():
    shards = Shards(6)
    primary, replica = shards.hosts[1], shards.hosts[4]
    shards.run(500)
    shards.isolate(replica)
    restart(primary)
    shards.until(lambda: names(primary), 10_000)
    shards.network.heal()
    shards.until(lambda: replica.core.me.owned and shards.agree(), 20_000)
    shards.check()


def test_the_only_shard_hands_its_indexes_over_with_its_slots(monkeypatch):
    monkeypatch.setattr(IndexOffers, "tick", lambda _: None)
    shards = Shards(1, 1)
    source, target = shards.hosts[0], shards.join()
    target.call("CLUSTER", "MIGRATION", "IMPORT", "0", "16383")
    shards.until(lambda: source.core.me.is_replica, 10_000)
    shards.check()


def test_dd_deletes_one_index_although_its_alias_moves():
    shards = Shards()
    for number in range(20):
        shards.ask("HSET", f"v2:{number}", "n", "1")
    shards.ask("FT.CREATE", "v2", "PREFIX", "1", "v2:", "SCHEMA", "n", "NUMERIC")
    shards.ask("FT.ALIASADD", "live", "idx")
    dropping, moving = (shards.client(host.host) for host in shards.hosts[1:])
    assert dropping.call(*QUERY) == moving.call(*QUERY)
    dropping.send("FT.DROPINDEX", "live", "DD")
    moving.send("FT.ALIASUPDATE", "live", "v2")
    assert dropping.reply() == moving.reply() == b"OK"
    left = sorted(key[:3] for host in shards.hosts for key in host.call("KEYS", "*"))
    assert (names(shards.hosts[0]), left) == ([b"v2"], [b"v2:"] * 20)


def test_a_change_that_fails_midway_says_so_and_then_spreads():
    shards = Shards(standalone_wait_ms="500")
    first, entry, last = shards.hosts
    client = shards.client(entry.host)
    client.send("FT.DROPINDEX", "idx")
    while names(first):
        shards.run(1)
    shards.isolate(last)
    assert is_error(reply := client.reply(), b"UNCERTAIN The change may still take effect: No shard")
    assert is_transient(ServerError((entry.host, PORT), reply.decode()))
    shards.network.heal()
    shards.until(lambda: not names(last), 10_000)


def test_the_entry_node_adds_no_write_acks_of_its_own():
    shards = Shards(6, cluster_write_acks="1")
    entry = shards.hosts[1]
    session = entry.node.server.sessions[shards.client(entry.host).call("CLIENT", "ID")]
    shards.isolate(shards.hosts[4])
    shards.send(entry.host, "SET", "c", "unacknowledged")
    shards.run(50)
    count = entry.node.engine.executor.unsafe.count
    for name, waits in ((b"KEYS", True), (b"FT.DROPINDEX", False)):
        need = entry.node.reply_rules.requirement_for(
            session, [name, b"idx"], b"OK", session.write_offset, count, entry.world.now_ms()
        )
        assert (need is not None) == waits


def test_queries_go_on_while_the_shards_index_a_new_field(monkeypatch):
    shards = Shards()
    for key in shards.keys:
        shards.ask("HSET", key, "new", "1")
    shards.check()
    monkeypatch.setattr(Catalog, "_resume", lambda _: None)
    assert shards.hosts[1].call("FT.ALTER", "idx", "SCHEMA", "ADD", "new", "NUMERIC") == b"OK"
    shards.check()
    assert all(each.node.server.search.totals().building for each in shards.hosts)
    assert shards.hosts[2].call("FT.SEARCH", "idx", "@new:[1 1]", "LIMIT", "0", "0") == [len(shards.keys)]


def test_an_index_can_be_retired_by_an_alias_when_memory_is_full():
    shards = Shards()
    entry = shards.hosts[1]
    assert entry.call("FT.CREATE", "next", *CREATE[2:]) == b"OK"
    config_set(shards.hosts, "maxmemory", "1")
    for host in shards.hosts:
        host.node.server.memory.freed(-1000)  # A simulated node measures no memory.
    assert is_error(entry.call("FT.CREATE", "third", *CREATE[2:]), b"OOM")
    for request in ("FT.ALIASADD live idx", "FT.ALIASUPDATE live next", "FT.DROPINDEX idx"):
        assert entry.call(*request.split()) == b"OK"
    shards.check(index="live")


def test_a_query_does_not_list_a_large_slot_that_is_moving(monkeypatch):
    shards, skipped, add = Shards(), [], Coverage.add
    monkeypatch.setattr(share, "_LISTED_KEYS_MAX", 0)

    def observed(coverage, node_id, slots, answer):
        skipped.extend(key for *_, keys in answer.moving for key in keys)
        add(coverage, node_id, slots, answer)

    monkeypatch.setattr(Coverage, "add", observed)
    for number, _ in enumerate(shards.move_by_key(TAGGED_SLOT, *shards.hosts[:2])):
        write = "HSET", f"doc:{{b}}{number % 5}", "n", str(100 + number)
        if shards.hosts[0].call(*write) != 0:
            assert Connection(shards, shards.hosts[1]).pipeline(["ASKING"], [*write]) == [b"OK", 0]
        shards.check()
        info = shards.hosts[2].call("FT.INFO", "idx")
        assert info[info.index(b"num_docs") + 1] == len(shards.keys)
        skipped.clear()
        assert shards.hosts[2].call("FT.SEARCH", "idx", f"@n:[{100 + number} inf]", "LIMIT", "0", "0") == [1]
        assert len(skipped) <= 1
    assert not any(host.node.server.search.find(b"idx").contents.by_slots for host in shards.hosts[1:])
