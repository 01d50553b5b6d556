"""Compares the CLUSTER subcommands that a loading node answers with those of Redis 8.8 and Valkey 9.1."""

import shutil
from contextlib import ExitStack, closing, suppress
from subprocess import DEVNULL, Popen

import pytest

import starling.cluster.commands  # noqa: F401 - fills the table
from starling.cluster.spec.command import COMMANDS
from starling.tools.up.ports import free_port
from starling.tools.up.processes import NODE_COMMAND
from tests.support.oracle import Connection
from tests.support.peers import NEWEST, peer_program
from tests.support.waiting import until

pytestmark = [pytest.mark.e2e, pytest.mark.xdist_group("e2e")]

CLUSTER = ("--cluster-enabled", "yes", "--enable-debug-command", "yes", "--repl-diskless-sync-delay", "0")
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


@pytest.fixture
def start(tmp_path):
    """Starts a server in a named folder and returns its process, port and client, even while it loads."""
    with ExitStack() as stack:

        def start_server(command, name, *args):
            port, folder, clients = free_port(), tmp_path / name, []
            folder.mkdir(exist_ok=True)
            where = ("--port", str(port), "--bind", "127.0.0.1", "--dir", str(folder), "--save", "")
            process = stack.enter_context(Popen([*command, *where, *CLUSTER, *args], stdout=DEVNULL))
            stack.callback(process.kill)

            def connect():
                with suppress(ConnectionRefusedError):
                    clients.append(stack.enter_context(closing(Connection(port, timeout_s=60))))
                return clients

            until("a connection", connect)
            return process, port, clients[0]

        yield start_server


def test_a_loading_node_answers_what_either_peer_answers(start, tmp_path):
    def observe(name, command):
        process, port, primary = start(command, name)
        loader, _, replica = start(command, f"{name}-replica", *SLOW_LOAD)
        until(
            "the slots to be added", lambda: primary.raw("CLUSTER", "ADDSLOTSRANGE", 0, 16383) == b"+OK\r\n"
        )
        primary.raw("DEBUG", "POPULATE", 20_000)
        until("the MEET", lambda: replica.raw("CLUSTER", "MEET", "127.0.0.1", port) == b"+OK\r\n")
        until("the slots to be known", lambda: b":16383\r\n" in replica.raw("CLUSTER", "SLOTS"))
        primary_id = primary.call("CLUSTER", "MYID").text
        until("the node to replicate", lambda: replica.raw("CLUSTER", "REPLICATE", primary_id) == b"+OK\r\n")
        in_full_sync = answered_while_loading(replica)
        if name == "starling":  # The peers take seconds to reach this state.
            until("a healthy cluster", lambda: b"cluster_state:ok" in replica.raw("CLUSTER", "INFO"))
            assert replica.raw("DBSIZE").startswith(b"-LOADING")
        until("the end of BGSAVE", lambda: b"rdb_bgsave_in_progress:0" in primary.raw("INFO", "persistence"))
        assert primary.raw("SAVE") == primary.raw("CLUSTER", "SAVECONFIG") == b"+OK\r\n"
        until(
            "the role to be saved",
            lambda: "myself,slave" in (tmp_path / f"{name}-replica" / "nodes.conf").read_text(),
        )
        for each in (loader, process):
            each.kill()
            each.wait()
        shutil.copy(tmp_path / name / "dump.rdb", tmp_path / f"{name}-replica")
        for folder in (name, f"{name}-replica"):
            _, _, restarted = start(command, folder, *SLOW_LOAD)
            assert answered_while_loading(restarted) == in_full_sync
            assert b"cluster_state:fail" in restarted.raw("CLUSTER", "INFO")
        return in_full_sync

    theirs = [observe(peer, [peer_program(peer)]) for peer in NEWEST]
    assert observe("starling", NODE_COMMAND) - OWN == set().union(*theirs)
