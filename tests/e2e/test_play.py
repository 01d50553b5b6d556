"""Tests `starling dashboard --play` in a real browser."""

from __future__ import annotations

import re

import pytest
from playwright.sync_api import expect

from starling.tools.dashboard.play.actions import ACTIONS
from starling.tools.dashboard.play.api import Description, Load, Playing, State
from starling.tools.lib.health.nodes import NODE_FAILED
from tests.e2e.fed_dashboard import a_node, fed
from tests.support.browser import browsing, needs_browser, playground

pytestmark = [pytest.mark.e2e, needs_browser]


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
        expect(page.locator(".load")).to_contain_text(re.compile("0of them lost"))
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
    load: Load = {"is_running": True, "writes": 9, "lost": 0, "late": 0, "longest_wait_ms": 0, "refusal": ""}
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
