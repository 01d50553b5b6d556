"""Tests the findings that the monitor makes of its polls."""

from __future__ import annotations

from contextlib import closing
from dataclasses import replace

from starling.tools.lib.client.connection import Client
from starling.tools.lib.health.autopilot_status import MemberStatus
from starling.tools.lib.health.reading import RECHECK_S, read_node
from starling.tools.lib.health.reports import status_from_view
from starling.tools.lib.live.monitor import ClusterMonitor
from starling.tools.lib.live.verdict import Verdict, assemble
from tests.support.waiting import until
from tests.tools.lib.fake_cluster import HOST
from tests.tools.lib.live.helpers import monitored


def codes(source):
    return None if source.findings is None else [each.kind.code for each in source.findings]


def answers_of(fake):
    return {(HOST, port): read_node(fake.client((HOST, port)), MemberStatus()) for port in fake.nodes}


def report_of(fake):
    answers = answers_of(fake)
    view = answers[HOST, 1].view
    return assemble(status_from_view(view), view, answers)


def test_the_findings_follow_the_death_and_return_of_the_entry_node(fake):
    with monitored(fake) as monitor:
        until("the first verdict", lambda: codes(monitor) == [])
        fake.nodes[1].is_down = True
        until("the silence", lambda: codes(monitor) == ["no-answer", "slots-unserved"])
        fake.nodes[1].flags.add("fail")
        until("the outage", lambda: "no-successor" in codes(monitor))
        assert f"{HOST}:1 " not in monitor.findings[0].remedies[-1].command
        fake.nodes[1].flags.clear()
        fake.nodes[1].is_down = False
        until("the recovery", lambda: codes(monitor) == [])


def test_a_momentary_finding_must_last_unless_it_is_in_the_first_report(fake):
    healthy = report_of(fake)
    fake.nodes[1].slots.pop()
    broken, verdict, shown = report_of(fake), Verdict(), []
    for now_s, report in ((0, broken), (1, healthy), (2, broken), (2 + RECHECK_S, broken)):
        verdict.update(report, now_s)
        shown.append(codes(verdict))
    assert shown == [["slots-unassigned"], [], [], ["slots-unassigned"]]


def test_a_new_node_does_not_answer_for_the_member_whose_address_it_has(fake):
    answers = answers_of(fake)
    view = answers[HOST, 1].view
    view = [*view, replace(view[1], id="former", slots=set())]
    assert list(assemble(status_from_view(view), view, answers).silent) == ["former"]


def test_redis_is_diagnosed_over_one_connection_and_seldom_asked_for_its_settings(launch):
    address = HOST, launch("redis-server", "--cluster-enabled", "yes").port
    monitor = ClusterMonitor(address, Client)
    try:
        until("the verdict", lambda: codes(monitor) == ["slots-unassigned"])
        with closing(Client(address)) as client:
            client.call("CONFIG", "RESETSTAT")
            client.call("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
            until("the repair", lambda: codes(monitor) == [])
            until("more polls", lambda: calls(client, "cluster|nodes") >= 6, pause_s=0.2)
            assert calls(client, "acl|list") < calls(client, "cluster|nodes") / 2
            assert "total_connections_received:0" in client.text("INFO", "stats")
    finally:
        monitor.stop()


def calls(client, command):
    return int(client.text("INFO", "commandstats").partition(f"_{command}:calls=")[2].partition(",")[0] or 0)
