"""Tests `starling dashboard --play` in a real browser."""

from __future__ import annotations

import re
import signal
import socket
from pathlib import Path

import pytest
from playwright.sync_api import Page, expect

from starling.tools.dashboard.play.actions import ACTIONS
from starling.tools.dashboard.play.api import Description, Load, Playing, State
from starling.tools.lib.errors import AdminError
from starling.tools.lib.health.nodes import NODE_FAILED
from starling.tools.lib.local.cluster import HOST
from tests.e2e.cluster import RunningCluster
from tests.e2e.fed_dashboard import a_node, fed
from tests.support.browser import browsing, dashboard, needs_browser, playground
from tests.support.platforms import needs_other_loopbacks
from tests.support.waiting import until

pytestmark = [pytest.mark.e2e, needs_browser]

NONE_LOST = re.compile("acknowledged0lost of [1-9][0-9,]* checked")


def click(page: Page, port: int, action: str) -> None:
    """Selects a node, unless it is selected already, and clicks one of its buttons."""
    if not page.locator("#details:visible", has_text=f"{HOST}:{port}state").count():
        page.locator(f"[data-node='{HOST}:{port}']").click()
        expect(page.locator("#details")).to_contain_text(f"{HOST}:{port}state")
    page.locator("#actions").get_by_role("button", name=action).click()


def expect_faults(page: Page, *lines: str) -> None:
    expect(page.locator(".faults li")).to_have_text([*lines, "Heal"] if lines else [])


def test_the_page_follows_the_real_process_of_a_node(cluster: RunningCluster) -> None:
    port = next(port for port in cluster.ports if not cluster.myself(port).is_primary)
    node_dir, dead = cluster.node_dir(port), f"{port} is dead"
    with dashboard(cluster, "--play") as url, browsing() as page:
        page.goto(url)
        click(page, port, "Kill")
        expect_faults(page, dead)
        cluster.starling("up", "--detach", "--dir", str(cluster.local.folder), "--option", "maxclients=77")
        expect_faults(page)
        with cluster.paused(port):
            expect_faults(page, f"{port} is paused")
        expect_faults(page)

        started_by_up = node_dir.pid()
        click(page, port, "Restart")
        pid = until("another process", lambda: (pid := node_dir.pid()) != started_by_up and pid)
        expect(page.locator("#actions").get_by_role("button", name="Restart")).to_be_enabled()
        expect(page.locator(".doing")).to_be_empty()
        reply = until(
            "a reply", lambda: cluster.client(port).call("CONFIG", "GET", "maxclients"), despite=AdminError
        )
        assert (reply[1], node_dir.listener()) == (b"77", pid)

        cluster.signal(port, signal.SIGKILL)
        expect_faults(page, dead)
        with until("the port", lambda: socket.create_server((HOST, port)), despite=OSError):
            click(page, port, "Restart")
            expect(page.get_by_role("alert")).to_contain_text("another process listens on it")
        node_dir.add_config("no-such-directive 1")
        click(page, port, "Restart")
        expect(page.get_by_role("alert")).to_contain_text(re.compile("did not start: .*no-such-directive"))
        expect_faults(page, dead)


@pytest.mark.release
def test_the_writes_of_a_killed_shard_are_checked_once_it_is_back(tmp_path: Path) -> None:
    cluster = RunningCluster(tmp_path, replicas=0)
    with cluster, dashboard(cluster, "--play") as url, browsing() as page:
        page.goto(url)
        expect(page.locator(".load")).to_contain_text(NONE_LOST)
        click(page, cluster.port, "Kill")
        expect_faults(page, f"{cluster.port} is dead")
        expect(page.locator(".load")).to_contain_text("not checked yet")
        page.evaluate(RECORD_LOST)
        click(page, cluster.port, "Restart")
        expect(page.locator(".load .bad")).to_contain_text(re.compile("^[1-9][0-9,]*lost of"))
        assert "0" not in page.evaluate("shownAsLost")


RECORD_LOST = """() => {
  const load = document.querySelector(".load");
  window.shownAsLost = [];
  const record = () => shownAsLost.push(load.querySelectorAll("dd")[1].textContent);
  new MutationObserver(record).observe(load, { childList: true });
}"""


@needs_other_loopbacks
def test_a_primary_is_cut_off_by_a_partition_and_rejoins() -> None:
    with playground() as url, browsing() as page:
        page.goto(url)
        expect(page.locator("[data-node][data-state=ok]")).to_have_count(9)
        primary = page.locator(".band").first.get_attribute("data-owner")
        page.get_by_text("Manual faults").click()
        page.locator(f".tools input[value='{primary}']").check()
        page.get_by_role("button", name="Partition the network").click()
        expect(page.locator(".faults")).to_contain_text(f"network partition: {primary.split(':')[1]} | ")
        expect(page.locator(f".band[data-owner='{primary}']")).to_have_count(0)
        page.locator(".faults").get_by_role("button", name="Heal").click()
        expect_faults(page)
        expect(page.locator("[data-node][data-state=ok]")).to_have_count(9)
        expect(page.locator(".load")).to_contain_text(NONE_LOST)


def test_a_primary_is_killed_by_a_click_and_a_scene_is_played() -> None:
    with playground() as url, browsing() as page:
        page.goto(url)
        expect(page.locator("[data-node][data-state=ok]")).to_have_count(9)
        expect(page.locator("#play")).to_contain_text("A write is late when")
        lost = page.locator(".band").first.get_attribute("data-owner")
        page.locator(f"[data-node='{lost}']").click()
        page.locator("#actions").get_by_role("button", name="Kill").click()
        expect(page.locator(".faults")).to_contain_text("is dead")
        expect(page.locator(f".band[data-owner='{lost}']")).to_have_count(0, timeout=20_000)
        expect(page.locator(".band")).to_have_count(3)

        page.get_by_role("button", name="A node sleeps").click()
        next_button = page.get_by_role("button", name="Next")
        for caption in ("is about to stop", "SIGSTOP", "as good as dead"):
            expect(next_button).to_be_enabled(timeout=60_000)
            expect(page.locator("#play")).to_contain_text(caption)
            next_button.dblclick()  # A double click must advance only one step.
        expect(page.locator(".output")).to_contain_text("Why it happens", timeout=60_000)
        expect(page.locator(".load")).to_contain_text(NONE_LOST)
        page.get_by_role("button", name="Other scenes").click()
        expect(page.get_by_role("button", name="Two primaries die at once")).to_be_visible()


def page_data(*, scenes: int, scene: Playing | None = None, doing: str = "") -> dict[str, object]:
    """Returns made-up data for `starling dashboard --play` with nine nodes, as the server would send it to
    the browser.
    """
    plays: Description = {
        "actions": [action.to_json(name) for name, action in ACTIONS.items()],
        "scenes": [
            {"name": f"{at}", "title": f"Scene number {at}", "captions": ["?"]} for at in range(scenes)
        ],
    }
    counts = {"writes": 9, "checked": None, "lost": 0, "late": 0, "longest_wait_ms": 0}
    load: Load = {"is_running": True, "refusal": "", **counts}
    play: State = {"load": load, "scene": scene, "offers": {}, "faults": ["17000 is dead"], "doing": doing}
    cluster = {"state": "ok", "tells": True, "nodes": [a_node(number) for number in range(9)]}
    return {"cluster": cluster, "plays": plays, "play": play}


@pytest.mark.parametrize(("width", "height"), [(1280, 720), (1400, 900), (1400, 1000), (1920, 900)])
@pytest.mark.ci_cases(1)
def test_gossip_and_fault_controls_are_visible(width: int, height: int) -> None:
    with fed(viewport={"width": width, "height": height}) as (feed, page):
        feed.publish(page_data(scenes=5) | {"findings": [NODE_FAILED.found((), "a node").as_json()] * 5})
        expect(page.locator("#findings")).to_be_visible()
        expect(page.locator("#play")).to_be_visible()
        expect(page.get_by_role("heading", name="Gossip")).to_be_in_viewport(ratio=1)
        page.get_by_text("Manual faults").click()
        expect(page.locator(".tools").get_by_role("button", name="Heal")).to_be_in_viewport(ratio=1)
        page.get_by_role("heading", name="Events").scroll_into_view_if_needed()
        expect(page.get_by_role("heading", name="Events")).to_be_in_viewport(ratio=1)


def test_no_scene_is_offered_where_there_is_none() -> None:
    with fed() as (feed, page):
        feed.publish(page_data(scenes=0))
        expect(page.locator(".guide h2")).to_have_text("Play select a node to inject a fault")


def test_a_scene_says_what_it_waits_for() -> None:
    scene: Playing = {"name": "0", "step": 0, "text": [], "is_busy": True, "is_over": False}
    with fed() as (feed, page):
        feed.publish(page_data(scenes=1, scene=scene, doing="heal"))
        expect(page.get_by_role("button", name="Wait ...")).to_be_disabled()
        expect(page.locator(".guide")).to_contain_text("Now: heal ...")
