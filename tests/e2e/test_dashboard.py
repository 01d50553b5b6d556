"""Tests `starling dashboard` in a real browser."""

from __future__ import annotations

import re
from contextlib import closing
from types import SimpleNamespace

import pytest
from playwright.sync_api import Page, expect

from starling.testing import Cluster
from starling.tools.dashboard.page_state import PageState
from starling.tools.lib.client.connection import Client, show
from starling.tools.lib.health.findings import Remedy
from starling.tools.lib.health.nodes import NODE_FAILED
from starling.tools.lib.health.outages import NO_SUCCESSOR
from starling.tools.lib.nodes.slots import even_shares
from tests.e2e.cluster import RunningCluster
from tests.e2e.conftest import plain_and_tls
from tests.e2e.fed_dashboard import a_node, fed
from tests.support.browser import browsing, dashboard, needs_browser
from tests.support.process import CLI
from tests.support.waiting import until

pytestmark = [pytest.mark.e2e, needs_browser]

DASHBOARD = [*CLI, "dashboard"]


def colours(page: Page) -> dict[str, str]:
    """Returns the colour of each slot range in the dashboard's ring diagram, keyed by the range's SVG
    path.
    """
    bands = page.locator(".band").all()
    return {f"{band.get_attribute('d')}": f"{band.get_attribute('stroke')}" for band in bands}


def test_slots_change_colour_when_a_replica_takes_over(cluster: RunningCluster) -> None:
    with dashboard(cluster) as url, browsing() as page:
        page.goto(url)
        expect(page.locator("[data-node][data-state=ok]")).to_have_count(6)
        expect(page.locator("#state")).to_have_text("The cluster is ok")
        before = colours(page)
        assert len(set(before.values())) == 3
        lost = cluster.primaries()[0]
        successor = cluster.replica_of(lost)
        cluster.kill(lost.address[1])
        expect(page.locator(f".band[data-owner='{show(successor.address)}']")).to_be_visible()
        after = colours(page)
        assert after.keys() == before.keys()
        assert len(after.items() - before.items()) == 1
        expect(page.locator(f"[data-node='{show(lost.address)}']")).to_have_attribute("data-state", "FAIL")
        expect(page.locator("#events")).to_contain_text(f"{successor.address[1]} is now a primary")
        expect(page.locator("#findings")).to_contain_text(f"{show(lost.address)} has failed")
        dead = page.locator("#rumors li", has_text=f"{lost.address[1]} is dead")
        expect(dead.locator("time")).to_contain_text(":")


@plain_and_tls
def test_slot_and_node_details(cluster: RunningCluster) -> None:
    cluster.redis().set("user:<b>1</b>", "Ada")
    with dashboard(cluster) as url, browsing() as page:
        page.goto(url)
        details = page.locator("#details")
        page.locator("#find input").fill("user:<b>1</b>")
        page.keyboard.press("Enter")
        expect(details).to_contain_text("user:<b>1</b>")
        page.locator("[data-node]").first.click()
        expect(details).to_contain_text(f"{cluster.address}state")
        expect(details).to_contain_text("slots5,461")


def test_the_memory_view_names_the_largest_slot_with_default_settings(cluster: RunningCluster) -> None:
    client = cluster.redis()
    client.mset_nonatomic({f"{{a}}{number}": "x" for number in range(50)} | {"b": "x" * 2_500_000})
    with dashboard(cluster) as url, browsing() as page:
        page.goto(url)
        page.locator("#colour-by").get_by_text("memory").click()
        expect(page.locator("#heat")).to_contain_text("Highest: slot 3300, 2.4MB")


def test_a_standalone_node_is_shown_without_slots(starling_server) -> None:
    starling_server.client().set("k", "v")
    node = SimpleNamespace(address=starling_server.url, command_of=lambda *_: DASHBOARD)
    with dashboard(node) as url, browsing() as page:
        page.goto(url)
        expect(page.locator("#state")).to_have_text("The standalone node is ok")
        expect(page.locator("#totals")).to_contain_text("1node1key0requests/s")
        expect(page.locator("#colour-by")).to_be_hidden()
        expect(page.locator("#requests canvas")).to_be_visible()
        page.locator("[data-node]").click()
        expect(page.locator("#details")).to_contain_text("rolestandalone")
        expect(page.locator("#search")).to_be_hidden()
        starling_server.client().execute_command("FT.CREATE", "idx", "SCHEMA", "n", "NUMERIC")
        starling_server.client().hset("doc", "n", 1)
        for part in ("#search", "#details"):
            expect(page.locator(part)).to_contain_text("indexes1documents1index memory")


def test_the_search_card_adds_up_the_primaries() -> None:
    nodes = [a_node(0, slots=[(0, 99)]), a_node(1, slots=[(100, 16383)]), a_node(2, primary="17000")]
    indexes = {"count": 2, "documents": 30, "memory_bytes": 1 << 20}
    indexes |= {"building": 1, "build_percent": 40, "failures": 3}
    figures = {f"{node['id']}": {"indexes": indexes} for node in nodes}
    with fed() as (feed, page):
        feed.publish({"cluster": {"state": "ok", "tells": True, "nodes": nodes}, "figures": figures})
        expect(page.locator("#search dd")).to_have_text(["2", "60", "2.0MB", "40%"])
        expect(page.locator("#search h2")).to_have_text("Search on 2 primaries")


def test_a_cluster_without_reports_is_not_shown_as_down() -> None:
    with fed() as (feed, page):
        feed.publish({"cluster": {"state": "fail", "tells": True, "nodes": [a_node(0)]}, "findings": None})
        expect(page.locator("#state")).to_have_text("Waiting for the nodes to respond")


def test_an_event_with_a_whole_id_is_not_clipped() -> None:
    with fed() as (feed, page):
        feed.publish({"events": [{"time": 0, "event": "founded", "seen": 1, "text": "8" * 40}]})
        expect(page.locator("#events")).to_contain_text("888")
        assert page.locator("#events").evaluate("list => list.scrollWidth <= list.clientWidth")


def three_shards():
    """Returns three primaries and a replica of each."""
    nodes = [a_node(number, slots=[bounds]) for number, bounds in enumerate(even_shares(3))]
    return nodes + [a_node(at + 3, primary=f"1700{at}", beside=f"1700{at}") for at in range(3)]


def test_findings_make_the_header_and_an_open_remedy_survives_updates() -> None:
    nodes = three_shards()
    nodes[0]["state"], nodes[3]["state"] = "no answer", "no link"
    outage = NO_SUCCESSOR.found(
        (), "<b>a</b> is down", Remedy("Give up", "starling fix", "all keys")
    ).as_json()
    with fed() as (feed, page):
        feed.publish({"cluster": {"state": "ok", "tells": True, "nodes": nodes}})
        expect(page.locator(".node.dead")).to_have_attribute("data-node", "127.0.0.1:17000")
        expect(page.locator(".node.degraded")).to_have_attribute("data-node", "127.0.0.1:17003")
        feed.publish({"findings": [outage, NODE_FAILED.found((), "for 1 s").as_json()]})
        expect(page.locator("#state")).to_have_text("An operator is needed: no-successor")
        for text in ("critical no-successor: <b>a</b> is down", "starling fix", "This loses all keys."):
            expect(page.get_by_text(text)).to_be_visible()
        page.get_by_text("for 1 s").click()
        feed.publish({"findings": [NODE_FAILED.found((), "for 2 s").as_json()]})
        expect(page.locator("#state")).to_have_text("1 warning: node-failed")
        expect(page.locator("#findings summary")).to_have_text("warning node-failed: for 2 s")
        expect(page.get_by_text(NODE_FAILED.remedy)).to_be_visible()
        feed.publish({"findings": []})
        expect(page.locator("#findings")).to_be_hidden()


def test_a_self_managing_cluster_shows_its_autopilot_and_spares_look_healthy() -> None:
    nodes = [*three_shards(), a_node(6, is_spare=True), a_node(7, is_spare=True, is_drained=True)]
    texts = {"state": "waiting", "activity": "needs <b>2</b> more nodes"}
    with fed() as (feed, page):
        feed.publish({"cluster": {"state": "ok", "tells": True, "nodes": nodes}, "autopilot": None})
        expect(page.locator(".node.spare .state")).to_have_text(["spare", "drained"])
        expect(page.locator(".node.dead, .node.degraded")).to_have_count(0)
        expect(page.locator("#autopilot")).to_be_hidden()
        feed.publish({"autopilot": {**texts, "tone": "warn", "facts": [["coordinator", "17001"]]}})
        for text in ("waiting", texts["activity"], "coordinator17001"):
            expect(page.locator("#autopilot")).to_contain_text(text)
        expect(page.locator("#autopilot button")).to_have_count(0)


CROSSES_CENTRE = """path => {
  const box = document.getElementById("centre").getBoundingClientRect();
  return Array.from({ length: 100 }, (_, at) => path.getPointAtLength((path.getTotalLength() * at) / 99))
    .map(point => new DOMPoint(point.x, point.y).matrixTransform(path.getScreenCTM()))
    .some(({ x, y }) => box.left < x && x < box.right && box.top < y && y < box.bottom);
}"""


def test_migrations_and_heat_are_drawn() -> None:
    progress = {"sent_bytes": 1 << 20, "total_bytes": 4 << 20, "left_s": 12}
    moves = [
        {"from": "17000", "to": f"1700{at}", "open": [(at * 100, at * 100 + 49)], "atomic": progress}
        for at in (1, 2)
    ]
    heat = {"segments": [None, 70_000, *[0] * 254], "top": {"slot": 99, "value": 50_000}, "remarks": []}
    with fed(lambda _: heat) as (feed, page):
        feed.publish({"cluster": {"state": "ok", "tells": True, "nodes": three_shards()}, "moves": moves})
        expect(page.locator("#moves")).to_contain_text("17000 → 17001: 50 slots, 1.0MB of 4.0MB, 12 s left")
        assert [line.evaluate(CROSSES_CENTRE) for line in page.locator(".migration").all()] == [False, False]
        page.get_by_text("load", exact=True).click()
        expect(page.locator("#heat")).to_contain_text("Highest: slot 99, 5.0% of a core")
        expect(page.locator(".heat path")).to_have_count(255)
        page.get_by_text("owner", exact=True).click()
        expect(page.locator(".heat > *")).to_have_count(0)


def test_the_page_shows_when_no_node_answers(cluster: RunningCluster) -> None:
    with dashboard(cluster) as url, browsing() as page:
        page.goto(url)
        expect(page.locator("#state")).to_have_text("The cluster is ok")
        expect(page.locator("#totals")).to_contain_text("0keys")
        cluster.stop()
        expect(page.locator("#state")).to_have_text("No node answers")
        expect(page.locator("#totals")).to_contain_text("\u2013keys")


@pytest.mark.parametrize("width", [420, 800, 1400])
def test_the_page_can_be_read_at_any_width(width: int) -> None:
    nodes = [a_node(number, slots=[(5000 * number, 5000 * number + 4999)]) for number in range(3)]
    nodes += [
        a_node(number, primary=f"1700{number % 3}", beside=f"1700{number % 3}") for number in range(3, 9)
    ]
    figures = {f"{node['id']}": {"requests": 1000, "memory_bytes": 2500000, "keys": 48000} for node in nodes}
    with fed(viewport={"width": width, "height": 860}) as (feed, page):
        feed.publish({"cluster": {"state": "ok", "tells": True, "nodes": nodes}, "figures": figures})
        expect(page.locator("#totals")).to_contain_text("memory")
        assert page.evaluate("document.documentElement.scrollWidth") == width
        boxes = {
            name: page.locator(name).bounding_box() for name in (".node text >> nth=0", "#about", "#side")
        }
        name, about, side = (box for box in boxes.values() if box)
        assert name["height"] > 11
        assert about["width"] > 250
        is_above = about["y"] + about["height"] <= side["y"]
        assert is_above or about["x"] + about["width"] <= side["x"]


def test_an_unsharded_cluster_is_shown_as_tables():
    with Cluster(unsharded=True, cluster_write_acks=1, maxmemory="100mb") as cluster, fed() as (feed, page):
        primary = cluster.primary()
        with closing(Client((primary.address, primary.port), cluster.access)) as client:
            client.call_all([("SELECT", 3), ("SET", "a", 1), ("SET", "b", 1, "EX", 1000)])
        replica = next(node for node in cluster.nodes if node is not primary)
        state = PageState((replica.address, replica.port), lambda address: Client(address, cluster.access))

        def wait_for(table, text):
            def is_shown():
                feed.publish(state.parts())
                return re.search(text, " ".join(page.locator(table).inner_text().split()))

            until(text, is_shown)

        try:
            ports = f"{replica.standalone_port} standalone [0-9]+ reads {replica.sentinel_port} Sentinel"
            wait_for("#members", f"{replica.port} replica ok {ports} yes 0B")
            wait_for("#members", "of 100MB")
            wait_for("#databases", "with a TTL 3 2 1")
            expect(page.locator("#nodes")).to_be_hidden()
            page.get_by_role("button", name=f":{replica.port}").click()
            expect(page.locator("#details")).to_contain_text("replica of")
            replica.kill()
            wait_for("#members", f"replica FAIL {ports} no")
        finally:
            state.monitor.stop()
