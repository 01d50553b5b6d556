"""Measures how smoothly the browser renders the dashboard of a large cluster.

Usage: python -m tests.e2e.frames [PRIMARIES] [PICTURE]

The cluster is synthetic, because a hundred real processes would compete with the browser for CPU. All its
data changes twice a second: statistics, charts, slot moves, events and gossip.
"""

from __future__ import annotations

import random
import sys
import time
from typing import Any

from playwright.sync_api import Page

from starling.tools.lib.nodes.slots import SLOT_COUNT, even_shares
from tests.e2e.fed_dashboard import fed
from tests.support.waiting import repeating

SECONDS = 20
CURVE_POINTS = 180
_MEASURE = """seconds => new Promise(done => {
  const took = [];
  const end = performance.now() + seconds * 1000;
  let last = performance.now();
  const step = now => {
    took.push(now - last);
    last = now;
    now < end ? requestAnimationFrame(step) : done(took);
  };
  requestAnimationFrame(step);
})"""


class SyntheticCluster:
    """Generates the dashboard data of a synthetic cluster in which each primary has one replica."""

    def __init__(self, primaries: int) -> None:
        self._random = random.Random(7)
        self._step = 0
        self._line = [1000] * CURVE_POINTS
        self._primaries = [f"p{number}" for number in range(primaries)]
        self._edges = [first for first, _ in even_shares(primaries)] + [SLOT_COUNT]

    def parts(self) -> dict[str, Any]:
        """Returns the next update of the synthetic dashboard data, in the format that the server sends to the
        browser.
        """
        self._step += 1
        ids = self._primaries + [f"r{number}" for number in range(len(self._primaries))]
        figures = {"requests": 1000 + self._step, "memory_bytes": 1 << 24, "keys": 10**5, "lag_bytes": 0}
        line = self._line = [*self._line[1:], self._line[-1] + self._random.randrange(-30, 31)]
        most = enumerate(self._primaries[:10])
        lines = {primary: [value + 100 * number for value in line] for number, primary in most}
        times = list(range(self._step, self._step + CURVE_POINTS))
        text = "7003 now owns slots 0-5460 (from 7000)"
        event = {"time": self._step, "event": "slots", "seen": self._step, "text": text}
        move = {
            "from": "p0",
            "to": "p1",
            "open": [(self._step, self._step + 31)],
            "keys": 5,
            "moved": self._step,
        }
        return {
            "cluster": {
                "state": "ok",
                "tells": True,
                "nodes": [self._node(number, each) for number, each in enumerate(ids)],
            },
            "figures": dict.fromkeys(ids, figures),
            "curves": {"times": times, "requests": lines, "memory": lines},
            "moves": [move],
            "events": [event] * 50,
            "rumors": [self._rumor(ids, self._step // 6 + number) for number in range(20)],
        }

    def _node(self, number: int, node_id: str) -> dict[str, Any]:
        index = number % len(self._primaries)
        is_primary = number == index
        moved = self._step % 100 if index < 2 else 0
        first = self._edges[index] + (moved if index == 0 else 0)
        slots = [(first, self._edges[index + 1] - 1)]
        return {
            "id": node_id,
            "address": f"127.0.0.1:{7000 + number}",
            "title": f"127.0.0.1:{7000 + number}",
            "name": f"{7000 + number}",
            "mention": f"{7000 + number}",
            "state": "ok",
            "primary": None if is_primary else self._primaries[index],
            "beside": self._primaries[index],
            "slots": (slots + [(0, moved - 1)] * (index == 1 and moved > 0)) if is_primary else [],
        }

    def _rumor(self, ids: list[str], number: int) -> dict[str, Any]:
        """Returns dashboard data for a made-up gossip update, which each node relays to three others."""
        order = random.Random(number).sample(ids, len(ids))
        deliveries = [
            (each, order[(index - 1) // 3] if index else "", index) for index, each in enumerate(order)
        ]
        rumor = {"key": f"{number}", "kind": "claim", "text": f"{number} has 327 slots", "time": number}
        return {**rumor, "alive": len(ids), "tellings": deliveries}


def measure(page: Page) -> str:
    """Returns the median, 99th percentile and longest time between the browser's animation frames, as
    text.
    """
    took_ms = sorted(page.evaluate(_MEASURE, SECONDS))
    count = len(took_ms)
    middle, most, last = took_ms[count // 2], took_ms[count * 99 // 100], took_ms[-1]
    return f"{count} frames: median {middle:.0f} ms, 99% within {most:.0f} ms, longest {last:.0f} ms"


def main(primaries: int, picture: str | None) -> None:
    """Opens the dashboard of a synthetic cluster in a browser, and prints the time between animation frames.
    Saves a screenshot to `picture` if it is given.
    """
    cluster = SyntheticCluster(primaries)
    with (
        fed(viewport={"width": 1280, "height": 800}) as (feed, page),
        repeating(lambda: feed.publish(cluster.parts()), 0.5),
    ):
        time.sleep(3)
        print(f"{2 * primaries} nodes, {measure(page)}")
        if picture:
            page.screenshot(path=picture)


if __name__ == "__main__":
    main(int(sys.argv[1]) if len(sys.argv) > 1 else 50, sys.argv[2] if len(sys.argv) > 2 else None)
