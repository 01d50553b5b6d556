"""Tests `starling create --ensure` against real nodes, in every state that an interrupted run can leave."""

from __future__ import annotations

import subprocess
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import pytest

from starling.testing import Node
from starling.tools.admin import ensure
from starling.tools.cli import main
from starling.tools.lib.client.connection import NO_AUTH, Client, show
from starling.tools.lib.client.waiting import wait_until, when_loaded
from starling.tools.lib.errors import AdminError
from starling.tools.lib.local.ports import free_port
from starling.tools.lib.local.processes import NODE_COMMAND
from starling.tools.lib.nodes.topology import view
from starling.tools.testing.event_log import EventLog
from tests.support.waiting import until

pytestmark = [pytest.mark.e2e, pytest.mark.xdist_group("ensure")]


class Nodes:
    """Six node processes, with a client for each."""

    def __init__(self, folder):
        self.folder = folder
        self.nodes = [self._node(folder / str(index)) for index in range(6)]
        self.clients = [Client(node.admin.address, timeout_s=60) for node in self.nodes]
        addresses = [show(one.address) for one in self.clients]
        self.arguments = ["create", "--ensure", "--replicas", "1", *addresses]

    def _node(self, folder):
        options = {"bind": Node.host, "cluster-port": str(free_port())}
        return Node(folder, Node.host, free_port(), NODE_COMMAND, lambda *_: options, NO_AUTH, EventLog())

    def stop(self, index):
        self.clients[index].close()
        self.nodes[index].end()

    def reset(self):
        def why_not_empty():
            for client in self.clients:
                with suppress(AdminError):
                    client.call("FLUSHALL")
                client.call("CLUSTER", "RESET", "HARD")
            return "" if all(len(view(client)) == 1 for client in self.clients) else "one knows another"

        wait_until("the nodes to be reset", why_not_empty, 60)

    def roles(self):
        """Returns each node's number of slots, and the index of its primary."""
        own = when_loaded(lambda: [view(client)[0] for client in self.clients])  # A replica may be syncing.
        index = {member.id: number for number, member in enumerate(own)}
        return [(len(member.slots), index.get(member.primary_id)) for member in own]


FORMED = [(5461, None), (5462, None), (5461, None), (0, 0), (0, 1), (0, 2)]


@pytest.fixture(scope="module")
def started(tmp_path_factory):
    nodes = Nodes(tmp_path_factory.mktemp("ensure"))
    try:
        # The command starts first, as it may in a container.
        with ThreadPoolExecutor(1) as pool:
            code = pool.submit(main, nodes.arguments)
            for node in nodes.nodes:
                node.start()
        assert code.result() == 0
        yield nodes
    finally:
        for index in range(6):
            nodes.stop(index)


@pytest.fixture
def formed(started, capsys):
    if started.roles() != FORMED:
        started.reset()
        assert main(started.arguments) == 0
    capsys.readouterr()
    return started


def test_it_waits_for_the_nodes_and_a_second_run_changes_nothing(formed, starling):
    assert formed.roles() == FORMED
    formed.clients[0].call("SET", "b", "kept")
    assert "exists already" in starling(*formed.arguments).out
    assert (formed.roles(), formed.clients[0].call("GET", "b")) == (FORMED, b"kept")


def test_a_new_cluster_gets_the_advice_on_fast_failover(started, starling):
    started.reset()
    assert "cluster-fast-failover yes" in starling(*started.arguments).out


class Killed(Exception):
    pass


def test_it_finishes_although_it_is_killed_after_every_change(started, monkeypatch):
    started.reset()
    call, changes = Client.call, []

    def call_and_die(client, *args):
        reply = call(client, *args)
        if args[1] in ("ADDSLOTSRANGE", "SET-CONFIG-EPOCH", "MEET", "REPLICATE"):
            changes.append(args[1])
            raise Killed
        return reply

    monkeypatch.setattr(Client, "call", call_and_die)
    for _ in range(100):
        with suppress(Killed):
            ensure.ensure_cluster([client.address for client in started.clients], 1, NO_AUTH, print)
            break
    assert [changes.count(name) for name in ("ADDSLOTSRANGE", "SET-CONFIG-EPOCH", "REPLICATE")] == [3, 6, 3]
    assert started.roles() == FORMED


@pytest.mark.parametrize("how", ["del-node", "lost disk"])
def test_a_node_that_left_the_cluster_is_reported_and_not_added(formed, starling, how):
    if how == "del-node":
        removal = ["del-node", show(formed.clients[0].address), formed.clients[5].text("CLUSTER", "MYID")]
        subprocess.run([*NODE_COMMAND[:-1], *removal], check=True)
    else:
        formed.stop(5)
        (formed.folder / "5/nodes.conf").unlink()
        (formed.folder / "5/dump.rdb").unlink(missing_ok=True)
        formed.nodes[5].start()
    assert f"{show(formed.clients[5].address)} is not in the cluster" in starling(*formed.arguments).out
    assert formed.roles() == [*FORMED[:5], (0, None)]


def test_a_failover_is_not_undone(formed):
    formed.clients[3].call("CLUSTER", "FAILOVER", "TAKEOVER")
    until("the old primary", lambda: formed.roles()[0] == (0, 3))
    before = formed.roles()
    assert main(formed.arguments) == 0
    assert formed.roles() == before


def test_a_node_that_never_starts_is_named_and_nothing_is_changed(started, monkeypatch, starling):
    started.reset()
    monkeypatch.setattr(ensure, "TIMEOUT_S", 0.0)
    absent = f"127.0.0.1:{free_port()}"
    assert f"cannot talk to {absent}" in starling(*started.arguments[:-1], absent, code=1).err
    assert started.roles() == [(0, None)] * 6


@pytest.mark.parametrize(
    ("extra", "message"),
    [(["--secret"], "mutually exclusive"), (["--replicas", "2"], "at least 3 primaries")],
)
def test_bad_arguments_are_refused(started, starling, extra, message):
    assert message in starling(*started.arguments, *extra, code=1).err
