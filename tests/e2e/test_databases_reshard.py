"""The real redis-cli, which knows only database 0, moves slots that have keys in other databases."""

from __future__ import annotations

import sys

import pytest

from starling.tools.testing.cluster import Cluster
from tests.support.process import output_of
from tests.support.waiting import until

pytestmark = pytest.mark.e2e
HOST = "127.0.0.1"
STARLING = (sys.executable, "-m", "starling.tools.cli")
KEY = "{06S}key"
"""It is in slot 0, which redis-cli moves first."""


@pytest.mark.parametrize(
    "options",
    [{"write_acks": 0}, {"write_acks": "auto", "managed": True}],
    ids=["by-hand", "self-managing"],
)
def test_no_key_is_lost_or_left_behind(tmp_path, options):
    with Cluster(tmp_path, replicas=0, node_timeout_ms=15_000, cluster_databases="4", **options) as cluster:
        first = cluster.primary_of(KEY)
        second = next(each for each in cluster.primaries() if each is not first)
        entry = f"{HOST}:{first.port}"
        if "managed" in options:
            output_of(*STARLING, "pause", entry)

        def call(node, database, *args):
            command = ("redis-cli", "-h", HOST, "-p", str(node.port), "-n", str(database))
            return output_of(*command, *args).strip()

        def assert_moved(source, target):
            until("the slot to close", lambda: not cluster.has_open_slots())
            cluster.wait_agreed()
            assert [call(target, each, "GET", KEY) for each in (0, 1, 3)] == ["0", "1", "3"]
            assert "keys=" not in call(source, 0, "INFO", "keyspace")

        def move_database_0(source, target):
            call(target, 0, "CLUSTER", "SETSLOT", "0", "IMPORTING", ids[source])
            call(source, 0, "CLUSTER", "SETSLOT", "0", "MIGRATING", ids[target])
            assert call(source, 0, "MIGRATE", HOST, str(target.port), KEY, "0", "5000") == "OK"

        ids = {node: call(node, 0, "CLUSTER", "MYID") for node in (first, second)}
        until("the databases", lambda: all(call(each, 0, "SELECT", "1") == "OK" for each in ids))
        for database in (0, 1, 3):
            assert call(first, database, "SET", KEY, str(database)) == "OK"
        move = ("--cluster-from", ids[first], "--cluster-to", ids[second], "--cluster-slots", "1")
        output_of("redis-cli", "--cluster", "reshard", entry, *move, "--cluster-yes")
        assert_moved(first, second)

        move_database_0(second, first)
        output_of("redis-cli", "--cluster", "fix", entry, "--cluster-yes")
        holder, other = (first, second) if call(first, 1, "GET", KEY) == "1" else (second, first)
        assert_moved(other, holder)

        # This hand-over does not even ask for the remaining keys.
        move_database_0(holder, other)
        assert call(other, 0, "CLUSTER", "SETSLOT", "0", "NODE", ids[other]) == "OK"
        until("the source to keep its keys", lambda: "[0-<-" in call(holder, 0, "CLUSTER", "NODES"))
        output_of(*STARLING, "fix", entry)
        cluster.wait_agreed()
        assert_moved(*((other, holder) if cluster.primary_of(KEY) is holder else (holder, other)))
