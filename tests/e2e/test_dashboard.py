"""Tests `starling dashboard` in a real browser."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest
from playwright.sync_api import Page, expect

from starling.tools.admin.client import show
from starling.tools.dashboard.feed import Feed
from starling.tools.dashboard.server import PageServer
from tests.e2e.cluster import RunningCluster
from tests.support.browser import browsing, dashboard, needs_browser

pytestmark = [pytest.mark.e2e, pytest.mark.xdist_group("e2e"), needs_browser]


def colours(page: Page) -> dict[str, str]:
    """Returns the colour of each slot range in the dashboard's ring diagram, keyed by the range's SVG
    path.
    """
    bands = page.locator(".band").all()
    return {f"{band.get_attribute('d')}": f"{band.get_attribute('stroke')}" for band in bands}


@pytest.fixture
def cluster(tmp_path: Path, by_tls: bool) -> Iterator[RunningCluster]:
    running = RunningCluster(tmp_path / "cluster", tls=by_tls)
    yield running
    running.stop()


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
        expect(page.locator("#rumors")).to_contain_text(f"{lost.address[1]} is dead")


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


def a_node(number: int, **more: object) -> dict[str, object]:
    """Returns the data for one made-up node, in the format that the dashboard's server sends to the
    browser.
    """
    port = 17000 + number
    named = {"id": f"{port}", "address": f"127.0.0.1:{port}", "name": f"{port}", "beside": f"{port}"}
    return {**named, "state": "ok", "primary": None, "slots": [], **more}


@contextmanager
def fed(**options: Any) -> Iterator[tuple[Feed, Page]]:
    """Opens the dashboard in a browser without a real cluster. Yields the Feed, through which the test
    publishes made-up data, and the browser page.
    """
    feed = Feed()
    with PageServer(0, feed, lambda _: {}) as server, browsing(**options) as page:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        page.goto(server.url)
        yield feed, page
        server.shutdown()


def test_a_cluster_without_reports_is_not_shown_as_down() -> None:
    with fed() as (feed, page):
        for state, text in (("", "Waiting for the nodes to respond"), ("ok", "The cluster is down")):
            feed.publish({"cluster": {"state": "fail", "tells": True, "nodes": [a_node(0, state=state)]}})
            expect(page.locator("#state")).to_have_text(text)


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
