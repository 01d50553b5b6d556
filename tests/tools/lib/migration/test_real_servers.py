"""Tests fix, reshard and rebalance against real Starling, Redis and Valkey processes."""

from __future__ import annotations

import json
import os
from collections import Counter
from contextlib import closing, contextmanager

import pytest

from starling.protocol.keyslot import key_slot
from starling.testing import Cluster, Options
from starling.tools.cli import main
from starling.tools.lib.client.connection import (
    NO_AUTH,
    Client,
    Clients,
    ServerError,
    checked,
    parse_address,
    show,
)
from starling.tools.lib.nodes.keyspace import count_in_slots, database_sizes, in_database
from starling.tools.lib.nodes.topology import view
from tests.support.oracle import real_server
from tests.support.peers import peer_program
from tests.support.waiting import repeating, until

pytestmark = [pytest.mark.e2e, pytest.mark.xdist_group("testing")]

SERVERS = {
    "starling": lambda: "",
    "redis": real_server,
    "valkey": lambda: os.environ.get("STARLING_VALKEY_SERVER") or peer_program("valkey-9.1"),
}


@contextmanager
def started(folder, name, **directives):
    options = Options(replicas=0, server=SERVERS[name](), node_timeout_ms=5000, directives=directives)
    with Cluster(folder, options) as cluster:
        yield cluster


@pytest.fixture(scope="module", params=SERVERS)
def cluster(request, tmp_path_factory):
    with started(tmp_path_factory.mktemp("fix"), request.param) as running:
        yield running


def slot_and_clients(cluster, tag):
    """Returns a hash tag's slot, a client of the slot's owner, and a client of another primary."""
    cluster.wait_ok()
    owner = cluster.primary_of(tag)
    return key_slot(tag.encode()), owner.admin, next(one for one in cluster.nodes if one is not owner).admin


def set_slot(client, slot, state, other):
    client.call("CLUSTER", "SETSLOT", slot, state, view(other)[0].id)


def increment(clients, address, key):
    """Sends INCR and follows redirects like a cluster client. Returns whether the write was acknowledged."""
    prefix = []
    for _ in range(4):
        reply = clients[address].pipeline([*prefix, ("INCR", key)])[-1]
        if not isinstance(reply, ServerError):
            return True
        assert reply.code in ("ASK", "MOVED"), reply
        address, prefix = parse_address(reply.reply.split()[2]), [("ASKING",)] * (reply.code == "ASK")
    return False


def test_counters_survive_a_fix_of_a_slot_that_only_the_source_has_open(cluster):
    slot, source, target = slot_and_clients(cluster, "a")
    counts = {f"{{a}}{number}": 100 for number in range(400)}
    source.call_all([("SET", key, 100) for key in counts])
    set_slot(target, slot, "IMPORTING", source)
    set_slot(source, slot, "MIGRATING", target)
    source.call("MIGRATE", *target.address, "", 0, 5000, "KEYS", *list(counts)[::2])
    target.call("CLUSTER", "SETSLOT", slot, "STABLE")

    def write():
        for key in counts:
            counts[key] += increment(clients, source.address, key)

    with closing(Clients(NO_AUTH)) as clients, repeating(write):
        until("writes", lambda: max(counts.values()) > 100)
        assert main(["fix", show(source.address)]) == 0
    assert list(map(int, cluster.primary_of("a").admin.call("MGET", *counts))) == list(counts.values())


@pytest.mark.parametrize(
    ("tag", "choice", "kept"), [("b", "keep-owner", [b"four"]), ("c", "keep-importer", [b"one", b"two"])]
)
def test_diverged_copies_are_kept_until_the_operator_chooses(cluster, starling, tag, choice, kept):
    slot, source, target = slot_and_clients(cluster, tag)
    members = [f"member{number}" for number in range(600)]
    set_slot(target, slot, "IMPORTING", source)
    for command in (("RPUSH", tag, "one", "two"), ("SADD", f"{{{tag}}}set", *members)):
        target.call_all([("ASKING",), command])
    source.call_all([("RPUSH", tag, "four"), ("SADD", f"{{{tag}}}set", *reversed(members))])
    error = " ".join(starling("fix", show(source.address), code=1).err.split())
    assert f"'{tag}' (slot {slot}" in error
    assert "}set" not in error
    assert source.call("LRANGE", tag, 0, -1) == [b"four"]
    assert target.call_all([("ASKING",), ("LRANGE", tag, 0, -1)])[1] == [b"one", b"two"]
    asked = starling("fix", show(source.address), "--on-conflict", choice, code=1).err
    assert f"copy of 1 key: '{tag}' (slot {slot}" in asked
    assert source.call("LRANGE", tag, 0, -1) == [b"four"]
    assert target.call_all([("ASKING",), ("LRANGE", tag, 0, -1)])[1] == [b"one", b"two"]
    starling("fix", show(source.address), "--on-conflict", choice, "--yes")
    assert cluster.primary_of(tag).admin.call("LRANGE", tag, 0, -1) == kept


@pytest.mark.parametrize("kind", ["starling", "valkey"])
def test_the_keys_of_all_databases_move(tmp_path, starling, kind):
    with started(tmp_path, kind, **{"cluster-databases": "4"}) as cluster:
        slot, source, target = slot_and_clients(cluster, "06S")
        where = show(source.address)
        for database in (0, 1, 3):
            requests = [("SET", f"{{06S}}{number}", database) for number in range(150)]
            checked(in_database(source, database, requests))

        def assert_all_at(client):
            cluster.wait_ok()
            assert database_sizes(client) == {0: 150, 1: 150, 3: 150}
            with closing(Client(client.address)) as fresh:
                assert fresh.call_all([("SELECT", 3), ("GET", "{06S}7")])[1] == b"3"

        assert main(["reshard", where, "--from", where, "--to", show(target.address), "--slots=1", "-y"]) == 0
        assert_all_at(target)
        assert "450 keys" in starling("info", where).out
        report = json.loads(starling("hot", where, "--json", "--seconds=0.05", "--count=450").out)
        assert Counter(each["database"] for each in report["large_keys"]) == {0: 150, 1: 150, 3: 150}
        set_slot(source, slot, "IMPORTING", target)
        set_slot(target, slot, "MIGRATING", source)
        checked(in_database(source, 3, [("ASKING",), ("SET", "{06S}7", "other")]))
        assert (count_in_slots(source, [slot]), count_in_slots(target, [slot])) == ([1], [450])
        error = " ".join(starling("fix", where, code=1).err.split())
        assert error.count("'{06S}7'") == error.count("'{06S}7' in database 3") == 1
        starling("fix", where, "--on-conflict", "keep-owner", "--yes")
        assert_all_at(source)
        # rebalance gives away a node's highest slots.
        last = target
        highest = max(view(last)[0].slots)
        key = next(key for key in map(str, range(10**6)) if key_slot(key.encode()) == highest)
        checked(in_database(last, 2, [("SET", key, "v")]))
        assert main(["rebalance", where, f"--weight={show(last.address)}=0.99", "--threshold=0", "-y"]) == 0
        cluster.wait_ok()
        assert cluster.primary_of(key).admin is not last
        assert in_database(cluster.primary_of(key).admin, 2, [("GET", key)]) == [b"v"]
        cluster.reset()
        assert not any(database_sizes(node.admin) for node in cluster.nodes)


def test_fix_deletes_the_stale_copy_of_a_key_whose_database_is_now_empty(tmp_path):
    with started(tmp_path, "starling", **{"cluster-databases": "4"}) as cluster:
        slot, source, target = slot_and_clients(cluster, "a")
        checked(in_database(source, 2, [("SET", "a", "old")]))
        set_slot(target, slot, "IMPORTING", source)
        set_slot(source, slot, "MIGRATING", target)
        checked(in_database(target, 2, [("ASKING",), ("SET", "a", "old")]))
        # A MIGRATE that times out leaves the key in doubt.
        target.call("CLIENT", "PAUSE", 60_000, "WRITE")
        migrate = "MIGRATE", *target.address, "a", 2, 200
        timeout, deleted = in_database(source, 2, [migrate, ("DEL", "a")])
        assert (timeout.code, deleted, database_sizes(source)) == ("IOERR", 1, {})
        target.call("CLIENT", "UNPAUSE")
        assert main(["fix", show(source.address)]) == 0
        assert (cluster.primary_of("a").admin, database_sizes(target)) == (target, {})
