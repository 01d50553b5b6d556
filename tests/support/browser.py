"""Starts headless Chromium and `starling dashboard` for browser tests."""

from __future__ import annotations

import os
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import pytest
from playwright.sync_api import ConsoleMessage, Page, expect, sync_playwright

from starling.tools.lib.local.cluster import HOST
from starling.tools.lib.local.ports import free_port
from starling.tools.lib.local.processes import environment
from tests.conftest import NO_BROWSER
from tests.e2e.cluster import RunningCluster
from tests.support.process import CLI

_NAMES = ("chromium-headless-shell", "chromium", "chromium-browser", "google-chrome")
"""The first needs half the CPU time, because it does not render the browser's own interface."""
CHROMIUM = next(filter(None, map(shutil.which, _NAMES)), None)
REQUIRED = os.environ.get("STARLING_REQUIRE_BROWSER") == "1"

expect.set_options(timeout=30_000)
"""The timeout of Playwright's assertions is generous, because other tests compete for the CPU."""

needs_browser = pytest.mark.skipif(CHROMIUM is None and not REQUIRED, reason=NO_BROWSER)


@contextmanager
def browsing(**options: Any) -> Iterator[Page]:
    """Yields a blank browser page. Any JavaScript exception or console error fails the test.

    `options` are passed to Playwright's new_page(), such as viewport or color_scheme.
    """
    assert CHROMIUM is not None, NO_BROWSER
    errors: list[str] = []

    def is_error(message: ConsoleMessage) -> bool:
        # A request for a slot's details can fail while the node is busy. The page shows that and continues.
        return message.type == "error" and not message.text.startswith("Failed to load resource")

    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=CHROMIUM, args=["--disable-quic"])
        page = browser.new_page(**options)
        page.on("pageerror", lambda error: errors.append(str(error)))
        page.on("console", lambda message: errors.append(message.text) if is_error(message) else None)
        yield page
        browser.close()
    assert not errors, errors


def dashboard(cluster: RunningCluster, *options: str):
    """Runs `starling dashboard` against the cluster and yields its URL."""
    return _serving(*cluster.command_of("starling", "dashboard"), cluster.address, *options)


def playground():
    """Runs `starling dashboard --play`, which starts its own cluster, and yields its URL."""
    return _serving(*CLI, "dashboard", "--play")


@contextmanager
def _serving(*arguments: str) -> Iterator[str]:
    command = [*arguments, "--port", f"{free_port()}"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, env=environment()) as process:
        try:
            assert process.stdout is not None
            yield next(line.split()[-1] for line in process.stdout if f"http://{HOST}:" in line)
        finally:
            process.terminate()
