from __future__ import annotations

import threading
import time
from collections.abc import Sequence
from typing import Any

import pytest

from starling.testing import Cluster
from starling.tools.admin.client import Address, AdminError, Client, Word
from starling.tools.live.nodes import Nodes
from tests.tools.admin.flock import HOST, Flock, FlockClient, Node, three
from tests.tools.live.watched import flock_of_four, member_at, wait_for, watched


def states(nodes: Nodes) -> dict[int, str]:
    return {member.address[1]: nodes.state(member) for member in nodes.members}


def test_the_first_node_dies_and_comes_back() -> None:
    flock = flock_of_four()
    with watched(flock) as nodes:
        assert states(nodes) == {1: "ok", 2: "ok", 3: "ok", 4: "ok"}
        flock.nodes[1].is_down = True
        wait_for(lambda: states(nodes)[1] == "silent")
        flock.nodes[1].flags.add("fail")
        wait_for(lambda: states(nodes) == {1: "FAIL", 2: "ok", 3: "ok", 4: "ok"})
        flock.nodes[1].flags.clear()
        flock.nodes[1].is_down = False
        wait_for(lambda: states(nodes)[1] == "ok")


def test_who_has_lost_the_others_is_cut_off() -> None:
    flock = three()
    with watched(flock) as nodes:
        flock.nodes[3].state = "fail"
        wait_for(lambda: states(nodes) == {1: "ok", 2: "ok", 3: "cut off"})
        assert nodes.of(member_at(nodes, 3)).fail_polls > 2
        flock.nodes[1].state = flock.nodes[2].state = "fail"
        wait_for(lambda: set(states(nodes).values()) == {"ok"})


def test_who_joins_is_followed_and_who_is_forgotten_is_not() -> None:
    flock = three()
    with watched(flock) as nodes:
        flock.nodes[4] = Node(4, known={1, 2, 3, 4})
        for port in (1, 2, 3):
            flock.nodes[port].known = {1, 2, 3, 4}
        wait_for(lambda: states(nodes).get(4) == "ok")
        for port in (1, 2, 3):
            flock.nodes[port].known = {1, 2, 3}
        wait_for(lambda: 4 not in states(nodes))


def test_a_node_that_hangs_holds_up_nobody() -> None:
    flock = three()
    release = threading.Event()

    class Hanging(FlockClient):
        def pipeline(
            self, requests: Sequence[Sequence[Word]], *, timeout_s: float | None = None
        ) -> list[Any]:
            release.wait()
            return super().pipeline(requests, timeout_s=timeout_s)

    def connect(address: Address) -> Client:
        return Hanging(flock, address) if address[1] == 3 else flock.client(address)

    nodes = Nodes((HOST, 1), connect)
    try:
        wait_for(lambda: states(nodes) == {1: "ok", 2: "ok", 3: ""})
        asked = len(flock.sent("INFO"))
        wait_for(lambda: len(flock.sent("INFO")) > asked + 4)
    finally:
        nodes.end()
        release.set()


def test_nobody_is_asked_while_nobody_looks() -> None:
    flock = three()

    def is_quiet() -> bool:
        """For longer than from one question to the next."""
        asked = len(flock.log)
        time.sleep(0.3)
        return len(flock.log) == asked

    with watched(flock) as nodes:
        assert not is_quiet()
        nodes.is_resting = True
        wait_for(is_quiet)
        nodes.is_resting = False
        wait_for(lambda: not is_quiet())


def test_a_late_answer_is_told_in_its_place() -> None:
    flock = three()
    flock.tell(1, 1000, "fail", node=flock.nodes[3].id)
    flock.tell(1, 3000, "fail-cleared", node=flock.nodes[3].id)
    with watched(flock) as nodes:
        flock.tell(2, 1001, "fail", node=flock.nodes[3].id)
        flock.tell(2, 2000, "cluster-ok")
        expected = [("fail", 2), ("cluster-ok", 1), ("fail-cleared", 1)]
        wait_for(lambda: [(one.fields["event"], len(one.seen_by)) for one in nodes.events] == expected)


def test_nodes_without_events_are_asked_for_them_once() -> None:
    flock = three()
    flock.fail_once = {(port, "CLUSTER EVENTS"): "ERR unknown subcommand 'EVENTS'" for port in (1, 2, 3)}
    with watched(flock) as nodes:
        asked = len(flock.sent("INFO"))
        wait_for(lambda: len(flock.sent("INFO")) > asked + 6)
        assert sorted(flock.sent("CLUSTER EVENTS")) == [1, 2, 3]
        assert set(states(nodes).values()) == {"ok"}


def test_an_entry_that_does_not_answer_is_an_error() -> None:
    with pytest.raises(AdminError, match="cannot talk to"):
        Nodes((HOST, 1), Flock().client)


@pytest.mark.e2e
@pytest.mark.xdist_group("testing")
def test_a_node_whose_info_is_no_utf8_is_not_silent(starling_cluster: Cluster) -> None:
    admin = starling_cluster.nodes[0].admin
    admin.pipeline([("EVAL", r'return redis.error_reply("\255 x")', 0)])
    assert "errorstat_\ufffd" in admin.text("INFO")
    nodes = Nodes(admin.address, Client)
    try:
        wait_for(lambda: all(nodes.of(one).fields for one in nodes.members))
    finally:
        nodes.end()
