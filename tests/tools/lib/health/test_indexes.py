"""Stages the findings about search indexes on simulated nodes."""

import json

import pytest

from starling.cluster.node.standalone.routing.index_offers import IndexOffers
from starling.protocol.search_definitions import Definitions
from starling.tools.lib.console.units import show_bytes
from starling.tools.lib.health import reading
from starling.tools.lib.health.reports import ClusterReport
from tests.cluster.node.replication.shard import put_files
from tests.cluster.node.standalone.routing.grown import Growing
from tests.support.search_shards import CREATE, Shards, names
from tests.tools.admin.autopilot.addresses import at
from tests.tools.lib.health.staging import Operator

pytestmark = pytest.mark.slow
OTHER = [[b"FT.CREATE", b"idx", b"SCHEMA", b"other", b"TAG"]]


@pytest.fixture
def shards(monkeypatch):
    """Without the periodic offers, a staged difference lasts."""
    monkeypatch.setattr(IndexOffers, "tick", lambda _: None)
    monkeypatch.setattr(reading, "RECHECK_S", 0)
    cluster = Shards(4)
    cluster.run(500)
    return cluster


def test_the_advised_command_updates_a_shard(starling, shards):
    operator = Operator(starling, shards)
    for requests, text in ([], "has 0 search indexes, but"), (OTHER, "differently"):
        shards.hosts[1].node.server.search.adopt(Definitions(requests))
        finding = operator.sees("indexes-differ", text)
        assert finding["nodes"] == [shards.hosts[1].node_id]
        _, _, ip, _, _, *request = finding["remedies"][0]["command"].split()
        assert next(each for each in shards.hosts if each.host == ip).call(*request) == b"OK"
        shards.run(500)
        assert operator.findings() == []


def test_a_full_sync_repairs_a_replica_and_raises_no_alarm(starling, shards):
    operator, replica = Operator(starling, shards), shards.hosts[3]
    search = replica.node.server.search
    search.adopt(Definitions([], search.stamp))
    operator.sees("replica-indexes-differ")
    shards.hosts[0].call("CONFIG", "SET", "repl-diskless-sync-delay", "10")
    replica.crash()
    put_files(replica, {})
    replica.start()
    shards.run(3000)
    assert names(replica) == [] and operator.codes() - {"settings-differ"} == {"replica-syncing"}
    shards.run(9000)
    operator.sees_gone("replica-syncing", "replica-indexes-differ")
    assert names(replica) == [b"idx"]


def test_a_spare_needs_no_indexes(starling, shards):
    assert names(shards.join()) == []
    assert not [code for code in Operator(starling, shards).codes() if "index" in code]


def test_a_build_is_shown_without_the_name_of_its_index(starling, shards, monkeypatch):
    operator = Operator(starling, shards)
    with monkeypatch.context() as patch:
        for host in shards.hosts:
            patch.setattr(host.node.server.search, "_is_working", True)
        assert shards.hosts[0].call("FT.CREATE", "private", *CREATE[2:]) == b"OK"
        shards.run(2000)
        assert len(operator.sees("index-building", "0% done", "began 2 s ago")["nodes"]) == 4
        assert b"private" not in shards.hosts[0].call("INFO", "everything")
    operator.sees_gone("index-building")


def test_status_adds_up_the_indexes_of_the_primaries(starling, shards, monkeypatch):
    command = f"status {at(shards.hosts[0])}"
    members = json.loads(starling(shards, f"{command} --json").out)["members"]
    assert {each["indexes"]["count"] for each in members} == {1}
    assert sum(each["indexes"]["documents"] for each in members) > len(shards.keys)
    size = show_bytes(sum(each["indexes"]["memory_bytes"] for each in members if each["slots"]))
    out = starling(shards, command).out
    assert f"Indexes:     1 with 25 documents, about {size} on 3 primaries" in out
    assert "data  indexes" in out

    create = ClusterReport.__init__

    def without_usage(self, status, nodes, silent):
        del nodes[shards.hosts[1].node_id].fields["search_used_memory_indexes"]
        create(self, status, nodes, silent)

    monkeypatch.setattr(ClusterReport, "__init__", without_usage)
    assert "on 2 of 3 primaries" in starling(shards, command).out
    assert shards.hosts[0].call("FT.DROPINDEX", "idx") == b"OK"
    shards.run(500)
    assert "ndexes" not in starling(shards, command).out


def test_indexing_failures_are_a_note_that_fails_no_check(starling, shards):
    operator = Operator(starling, shards)
    shards.ask("HSET", "doc:{b}bad", "n", "text")
    shards.run(500)
    text = """The index "idx" lacks 1 document. The key "doc:{b}bad" fails: Invalid numeric value: 'text'"""
    finding = operator.sees("indexing-failures", text)
    assert (finding["severity"], finding["nodes"]) == ("info", [shards.hosts[0].node_id])
    for rules, shown in (
        (["resetkeys", "~other:*"], "Searches miss 1 document in indexes that this user may not read"),
        (["allkeys", "-ft._unindexed"], "1 indexing failure since startup"),
        (["+@all"], text),
    ):
        for host in shards.hosts:
            assert host.call("ACL", "SETUSER", "default", *rules) == b"OK"
        assert "doc:" not in operator.sees("indexing-failures", shown)["text"].removeprefix(text)
    shards.ask("DEL", "doc:{b}bad")
    operator.sees_gone("indexing-failures")


def test_the_memory_finding_says_how_much_is_indexes(starling, shards):
    shards.hosts[0].call("CONFIG", "SET", "maxmemory", "1")
    shards.hosts[0].call("SET", "{b}", "value")
    shards.run(2000)
    Operator(starling, shards).sees("out-of-memory", "can evict no key. Search indexes take about ")


def test_only_the_home_shard_needs_the_indexes_of_a_whole_database(starling):
    cluster = Growing()
    assert cluster.plain().call("FT.CREATE", "idx", "SCHEMA", "n", "NUMERIC") == b"OK"
    assert "indexes-differ" not in Operator(starling, cluster.grow()).codes()
