"""Compares the CLUSTER subcommands that a loading node answers with those of Redis 8.8 and Valkey 9.1."""

import shutil

import pytest

import starling.cluster.commands  # noqa: F401 - fills the table
from starling.cluster.spec.command import COMMANDS
from tests.support.peers import NEWEST
from tests.support.waiting import until

pytestmark = [pytest.mark.e2e, pytest.mark.xdist_group("replication")]

CLUSTER = ("--cluster-enabled", "yes")
SLOW_LOAD = ("--key-load-delay", "2000", "--loading-process-events-interval-bytes", "1024")
OWN = {"autopilot", "drain", "events", "rumors", "shape", "shared", "undrain"}


def answered_while_loading(client):
    """Returns the subcommands that get a reply other than LOADING, which may be an error about arguments."""
    until("the load to begin", lambda: b"\nloading:1" in client.raw("INFO", "persistence"))
    specs = {name.decode().lower(): spec for name, spec in COMMANDS[b"cluster"].subcommands.items()}
    for name, spec in specs.items():
        client.send("CLUSTER", name, *["0"] * (abs(spec.arity) - 2))
    replies = {name: client.next_reply() for name in specs}
    assert client.raw("DBSIZE").startswith(b"-LOADING")
    assert [name for name, reply in replies.items() if b"internal error" in reply] == []
    assert b"cluster_state:" in replies["info"]
    assert b"myself" in replies["nodes"]
    assert b":16383\r\n" in replies["slots"]
    refusals = (b"-LOADING", b"-READONLY", b"-ERR unknown subcommand '")
    return {name for name, reply in replies.items() if not reply.startswith(refusals)}


def test_a_loading_node_answers_what_either_peer_answers(launch):
    def observe(name):
        first, loader = launch(name, *CLUSTER), launch(name, *CLUSTER, *SLOW_LOAD)
        port, primary, replica = first.port, first.client, loader.client
        first.ok("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
        primary.raw("DEBUG", "POPULATE", 20_000)
        until("the MEET", lambda: replica.raw("CLUSTER", "MEET", "127.0.0.1", port) == b"+OK\r\n")
        until("the slots to be known", lambda: b":16383\r\n" in replica.raw("CLUSTER", "SLOTS"))
        primary_id = primary.call("CLUSTER", "MYID").text
        until("the node to replicate", lambda: replica.raw("CLUSTER", "REPLICATE", primary_id) == b"+OK\r\n")
        in_full_sync = answered_while_loading(replica)
        if name == "starling":  # The peers take seconds to reach this state.
            until("a healthy cluster", lambda: b"cluster_state:ok" in replica.raw("CLUSTER", "INFO"))
            assert replica.raw("DBSIZE").startswith(b"-LOADING")
        first.wait_for_bgsave()
        assert primary.raw("SAVE") == primary.raw("CLUSTER", "SAVECONFIG") == b"+OK\r\n"
        until("the role to be saved", lambda: "myself,slave" in (loader.folder / "nodes.conf").read_text())
        for each in (loader, first):
            each.kill()
        shutil.copy(first.folder / "dump.rdb", loader.folder)
        for each in (first, loader):
            each.start(*SLOW_LOAD, wait=False)
            restarted = each.connect()
            assert answered_while_loading(restarted) == in_full_sync
            assert b"cluster_state:fail" in restarted.raw("CLUSTER", "INFO")
        return in_full_sync

    theirs = [observe(peer) for peer in NEWEST]
    assert observe("starling") - OWN == set().union(*theirs)
