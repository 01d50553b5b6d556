"""Opens the dashboard in a browser, and feeds it made-up nodes."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from playwright.sync_api import Page

from starling.tools.dashboard.feed import Feed
from starling.tools.dashboard.server import PageServer
from tests.support.browser import browsing
from tests.support.listener import serving


def a_node(number: int, **more: object) -> dict[str, object]:
    """Returns the data for one made-up node, in the format that the dashboard's server sends to the
    browser.
    """
    port = 17000 + number
    named = {"id": f"{port}", "address": f"127.0.0.1:{port}", "name": f"{port}", "beside": f"{port}"}
    named |= {"title": named["address"], "mention": named["name"]}
    return {**named, "state": "ok", "primary": None, "slots": [], **more}


@contextmanager
def fed(heat=lambda _: {}, **options: Any) -> Iterator[tuple[Feed, Page]]:
    """Opens the dashboard in a browser without a real cluster. Yields the Feed, through which the test
    publishes made-up data, and the browser page.
    """
    feed = Feed()
    with serving(PageServer(0, feed, lambda _: {}, heat)) as server, browsing(**options) as page:
        page.goto(server.url)
        yield feed, page
