from __future__ import annotations

import threading
from collections import Counter
from collections.abc import Sequence
from typing import Any

import pytest

from starling.testing import Cluster
from starling.tools.lib.client.connection import Address, Arg, Client
from starling.tools.lib.errors import AdminError
from starling.tools.lib.live.monitor import ClusterMonitor
from tests.support.waiting import until
from tests.tools.lib.fake_cluster import HOST, FakeClient, FakeCluster, FakeNode
from tests.tools.lib.live.helpers import four_nodes, member_at, monitored


def states(monitor: ClusterMonitor) -> dict[int, str]:
    return {member.address[1]: monitor.state(member) for member in monitor.members}


def test_entry_node_dies_and_comes_back() -> None:
    fake = four_nodes()
    with monitored(fake) as monitor:
        assert states(monitor) == {1: "ok", 2: "ok", 3: "ok", 4: "ok"}
        fake.nodes[1].is_down = True
        until("a silent node", lambda: states(monitor)[1] == "no answer")
        fake.nodes[1].flags.add("fail")
        until("a failed node", lambda: states(monitor) == {1: "FAIL", 2: "ok", 3: "ok", 4: "ok"})
        fake.nodes[1].flags.clear()
        fake.nodes[1].is_down = False
        until("the node to recover", lambda: states(monitor)[1] == "ok")


def test_node_that_alone_reports_cluster_down_is_cut_off(fake) -> None:
    with monitored(fake) as monitor:
        fake.nodes[3].state = "fail"
        until("a node to be cut off", lambda: states(monitor) == {1: "ok", 2: "ok", 3: "cut off"})
        assert monitor.of(member_at(monitor, 3)).fail_polls > 2
        fake.nodes[1].state = fake.nodes[2].state = "fail"
        until("all nodes to recover", lambda: set(states(monitor).values()) == {"ok"})


def test_joining_node_is_polled_and_forgotten_node_is_dropped(fake) -> None:
    with monitored(fake) as monitor:
        fake.nodes[4] = FakeNode(4, known={1, 2, 3, 4})
        for port in (1, 2, 3):
            fake.nodes[port].known = {1, 2, 3, 4}
        until("the new node", lambda: states(monitor).get(4) == "ok")
        for port in (1, 2, 3):
            fake.nodes[port].known = {1, 2, 3}
        until("the node to be gone", lambda: 4 not in states(monitor))


def test_hanging_node_does_not_block_the_others(fake) -> None:
    release = threading.Event()

    class Hanging(FakeClient):
        def pipeline(self, requests: Sequence[Sequence[Arg]], *, timeout_s: float | None = None) -> list[Any]:
            release.wait()
            return super().pipeline(requests, timeout_s=timeout_s)

    def connect(address: Address) -> Client:
        return Hanging(fake, address) if address[1] == 3 else fake.client(address)

    monitor = ClusterMonitor((HOST, 1), connect)
    try:
        until("the first polls", lambda: states(monitor) == {1: "ok", 2: "ok", 3: ""})
        until("a verdict", lambda: monitor.findings)
        assert monitor.findings[0].text == f"{HOST}:3 has not answered yet"
        requests = len(fake.sent("INFO"))
        until("more polls", lambda: len(fake.sent("INFO")) > requests + 4)
    finally:
        monitor.stop()
        release.set()


def test_idle_monitor_does_not_poll(fake) -> None:

    skips: Counter[int] = Counter()

    class Idle:
        """A true value that counts the rounds that the polling and diagnosing threads skip."""

        def __bool__(self) -> bool:
            skips[threading.get_ident()] += 1
            return True

    with monitored(fake) as monitor:
        monitor.is_idle = Idle()
        until("each thread to skip a poll", lambda: len(skips) == 4)
        requests, due = len(fake.log), max(skips.values()) + 2
        until("each thread to skip two more", lambda: min(skips.values()) >= due)
        assert len(fake.log) == requests
        monitor.is_idle = False
        until("polling to resume", lambda: len(fake.log) > requests)


def test_late_report_is_sorted_into_the_timeline(fake) -> None:
    fake.add_event(1, 1000, "fail", node=fake.nodes[3].id)
    fake.add_event(1, 3000, "fail-cleared", node=fake.nodes[3].id)
    with monitored(fake) as monitor:
        fake.add_event(2, 1001, "fail", node=fake.nodes[3].id)
        fake.add_event(2, 2000, "cluster-ok")
        expected = [("fail", 2), ("cluster-ok", 1), ("fail-cleared", 1)]
        until(
            "the events",
            lambda: [(one.fields["event"], len(one.seen_by)) for one in monitor.events] == expected,
        )


def test_nodes_without_events_are_asked_for_them_once(fake) -> None:
    fake.fail_once = {(port, "CLUSTER EVENTS"): "ERR unknown subcommand 'EVENTS'" for port in (1, 2, 3)}
    with monitored(fake) as monitor:
        requests = len(fake.sent("INFO"))
        until("more polls", lambda: len(fake.sent("INFO")) > requests + 6)
        assert sorted(fake.sent("CLUSTER EVENTS")) == [1, 2, 3]
        assert set(states(monitor).values()) == {"ok"}


def test_an_entry_that_does_not_answer_is_an_error() -> None:
    with pytest.raises(AdminError, match="cannot talk to"):
        ClusterMonitor((HOST, 1), FakeCluster().client)


@pytest.mark.e2e
@pytest.mark.xdist_group("testing")
def test_node_with_invalid_utf8_in_info_is_still_monitored(starling_cluster: Cluster) -> None:
    admin = starling_cluster.nodes[0].admin
    admin.pipeline([("EVAL", r'return redis.error_reply("\255 x")', 0)])
    assert "errorstat_\ufffd" in admin.text("INFO")
    monitor = ClusterMonitor(admin.address, Client)
    try:
        until("the first polls", lambda: all(monitor.of(one).fields for one in monitor.members))
    finally:
        monitor.stop()
