"""Takes the dashboard screenshots for the docs: python -m tests.e2e.pictures [FOLDER].

Ports 7000 to 7009 must be free.
"""

from __future__ import annotations

import sys
import tempfile
import threading
import time
from pathlib import Path
from unittest.mock import patch

from PIL import Image
from playwright.sync_api import Page, expect

from starling.tools.lib.client.connection import show
from tests.e2e.cluster import RunningCluster
from tests.e2e.load import Load
from tests.e2e.managed import SeededCluster
from tests.support.browser import browsing, dashboard, playground

PORT = 7000
SIZE = {"width": 1280, "height": 800}
CURVES_S = 30
"""How long to wait before a screenshot, so that the dashboard's charts have enough data."""
SPREADING_S = 1.3
"""How long the dashboard's animation of a gossip update takes to reach most nodes."""


def a_primary_dies(cluster: RunningCluster, page: Page, file: Path) -> None:
    """Kills a primary, and takes a screenshot while the dashboard animates the gossip about its failure."""
    cluster.kill(PORT)
    expect(page.locator("#now")).to_contain_text(f"{PORT} is dead")
    time.sleep(SPREADING_S)
    page.screenshot(path=file)


def slots_move(cluster: RunningCluster, page: Page, file: Path) -> None:
    """Takes a screenshot of a reshard, with the ring coloured by memory."""
    source, target = cluster.primaries()[:2]
    client = cluster.redis()
    client.config_set("cluster-slot-stats-enabled", "yes", target_nodes=client.ALL_NODES)
    for tag, count in (("cart", 2000), ("feed", 1200), ("user:1", 600)):
        client.mset({f"{{{tag}}}:{number}": "v" * 30 for number in range(count)})
    args = ("--from", show(source.address), "--to", show(target.address), "--slots", "2000", "--yes")
    command = ("reshard", show(source.address), *args, "--max-bandwidth", "8kb")
    mover = threading.Thread(target=cluster.starling, args=command)
    page.locator("#colour-by").get_by_text("memory").click()
    expect(page.locator("#heat")).to_contain_text("Highest")
    mover.start()
    expect(page.locator("#moves")).to_contain_text("left")
    time.sleep(SPREADING_S)
    page.screenshot(path=file)
    mover.join()


def a_scene(page: Page, file: Path) -> None:
    """Steps through the dashboard's "A primary dies" demo, and takes a screenshot after the failover."""
    page.get_by_role("button", name="A primary dies").click()
    for caption in ("is about to die", "kill -9"):
        expect(page.locator(".caption")).to_contain_text(caption, timeout=20_000)
        page.get_by_role("button", name="Next").click(timeout=20_000)
    expect(page.locator(".output")).to_contain_text("completed after", timeout=20_000)
    time.sleep(SPREADING_S)
    page.screenshot(path=file)


def a_cluster_grows(file: Path) -> None:
    """Takes a screenshot of a self-managing cluster that has added a shard."""
    with tempfile.TemporaryDirectory() as data:
        with patch("tests.e2e.managed.free_port", return_value=PORT):
            cluster = SeededCluster(Path(data), 10, tls=False, real_defaults=True)
        with cluster:
            status = cluster.wait_for_shape(3, spares=4)
            cluster.starling(
                "drain", cluster.address, next(x.id for x in status.members if x.role == "spare")
            )
            with dashboard(cluster) as url, browsing(viewport=SIZE) as page, Load(cluster.redis, keys=20_000):
                page.goto(url)
                time.sleep(CURVES_S)
                cluster.starling("scale", cluster.address, "--shards", "4")
                expect(page.locator(".band")).to_have_count(4, timeout=60_000)
                time.sleep(SPREADING_S)
                page.screenshot(path=file)


def main(folder: Path) -> None:
    """Takes all screenshots. The one of the reshard uses the dark theme."""
    with playground() as url, browsing(viewport=SIZE) as page:
        page.goto(url)
        time.sleep(CURVES_S)
        a_scene(page, folder / "dashboard-play.png")
    with tempfile.TemporaryDirectory() as data:
        cluster = RunningCluster(Path(data), port=PORT, real_defaults=True)
        with (
            cluster,
            dashboard(cluster) as url,
            browsing(viewport=SIZE) as page,
            Load(cluster.redis, keys=20_000),
        ):
            page.goto(url)
            time.sleep(CURVES_S)
            a_primary_dies(cluster, page, folder / "dashboard.png")
            cluster.restart(PORT)
            cluster.wait_until_ok()
            page.emulate_media(color_scheme="dark")
            slots_move(cluster, page, folder / "dashboard-slots.png")
    a_cluster_grows(folder / "dashboard-autopilot.png")
    for file in folder.glob("dashboard*.png"):
        # A 256-colour palette cuts the file to a third without a visible change.
        Image.open(file).convert("RGB").quantize(256).save(file, optimize=True)


if __name__ == "__main__":
    main(Path(sys.argv[1] if len(sys.argv) > 1 else "docs"))
