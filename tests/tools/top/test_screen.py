from __future__ import annotations

import asyncio
import threading
from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from typing import Any

import pytest
from textual.pilot import Pilot
from textual.widgets import DataTable, Static

from starling.tools.lib.client.connection import Arg, Client
from starling.tools.lib.live import actions
from starling.tools.lib.live.monitor import ClusterMonitor
from starling.tools.top.screen import ConfirmDialog, Top
from tests.support.waiting import until
from tests.tools.lib.fake_cluster import HOST, FakeClient, FakeCluster
from tests.tools.lib.live.helpers import four_nodes, monitored
from tests.tools.lib.live.managed import ManagedCluster


def run(fake: FakeCluster, use: Callable[[Top, Pilot[None]], Awaitable[None]]) -> None:
    """Starts `starling top` for the fake cluster on a simulated 80x24 screen, and runs the coroutine function
    `use` against it.
    """

    async def drive() -> None:
        with monitored(fake) as monitor:
            top = Top(monitor)
            async with top.run_test(size=(80, 24)) as pilot:
                await use(top, pilot)

    asyncio.run(drive())


def lines(top: Top) -> list[str]:
    table = top.query_one(DataTable)
    return [" ".join(str(cell) for cell in table.get_row_at(row)) for row in range(table.row_count)]


def ports(top: Top) -> list[str]:
    return [line.split()[0].removeprefix("127.0.0.1:") for line in lines(top)]


def question(top: Top) -> str | None:
    """Returns the question of the confirmation dialog, or None if no dialog is open."""
    is_open = isinstance(top.screen, ConfirmDialog)
    return str(top.screen.query_one(Static).render()).splitlines()[0] if is_open else None


async def wait_for_screen(pilot: Pilot[None], condition: Callable[[], bool]) -> None:
    """Waits in another thread, so that the app keeps running. The condition runs in the app's thread."""

    async def holds() -> bool:
        await pilot.pause(0)
        return condition()

    await asyncio.to_thread(until, "the screen to change", lambda: pilot.app.call_from_thread(holds))


def test_a_finding_is_listed_with_its_remedy_until_it_is_gone(fake) -> None:
    async def use(top: Top, pilot: Pilot[None]) -> None:
        summary, pane = (top.query_one(name, Static) for name in ("#summary", "#findings"))
        fake.nodes[3].is_down = True
        fake.nodes[3].flags.add("fail")
        await wait_for_screen(
            pilot, lambda: "critical no-successor: 127.0.0.1:3 is down" in str(pane.render())
        )
        assert str(summary.render()).startswith("needs an operator")
        await pilot.press("d")
        details = str(top.screen.query_one(Static).render())
        assert all(
            text in details for text in ("Do: Start 127.0.0.1:3", "starling fix", "This loses all keys")
        )
        assert details.index("This loses") < details.index("starling fix")
        await pilot.press("escape")
        assert len(top.screen_stack) == 1
        fake.nodes[3].is_down = False
        fake.nodes[3].flags.clear()
        await wait_for_screen(pilot, lambda: not pane.display and str(summary.render()).startswith("healthy"))

    run(fake, use)


@pytest.mark.e2e
def test_a_standalone_node_has_findings(starling_server, request) -> None:
    starling_server.client().config_set("maxmemory", 1)
    monitor = ClusterMonitor((starling_server.host, starling_server.port), Client)
    request.addfinalizer(monitor.stop)

    async def drive() -> None:
        async with (top := Top(monitor)).run_test(size=(80, 24)) as pilot:
            summary = top.query_one("#summary", Static)
            await wait_for_screen(pilot, lambda: "needs an operator   standalone" in str(summary.render()))
            await pilot.press("d")
            assert "CONFIG SET maxmemory SIZE" in str(top.screen.query_one(Static).render())

    asyncio.run(drive())


def test_screen_shows_nodes_summary_and_events() -> None:
    fake = four_nodes()
    fake.add_event(1, 1000, "fail", node=fake.nodes[3].id)

    async def use(top: Top, pilot: Pilot[None]) -> None:
        assert lines(top)[1].split() == [
            "127.0.0.1:4",
            "ok",
            "replica",
            "of",
            "1",
            "0",
            "4.0M",
            "4.0k",
            "3.0k",
        ]
        assert "4 nodes   15 keys   6.0k req/s" in str(top.query_one("#summary", Static).render())
        events = top.query_one("#events", Static)
        await wait_for_screen(pilot, lambda: "127.0.0.1:3 is FAIL" in str(events.render()))
        assert top.query_one(DataTable).virtual_size.width <= 80
        fake.nodes[3].is_down = True
        await wait_for_screen(pilot, lambda: "no answer" in lines(top)[3])
        await pilot.press("q")
        assert not top.is_running

    run(fake, use)


def test_selection_follows_the_node_when_the_order_changes() -> None:
    async def use(top: Top, pilot: Pilot[None]) -> None:
        assert ports(top) == ["1", "4", "2", "3"]
        await pilot.press("down", "s")
        assert ports(top) == ["2", "1", "3", "4"]  # Now sorted by slots.
        await pilot.press("f")
        assert question(top) == "Make 127.0.0.1:4 the primary of its shard?"

    run(four_nodes(), use)


@pytest.mark.parametrize("kept", ["", "no events: only Starling nodes record them"])
def test_nothing_is_shown_about_nodes_before_they_respond(kept: str) -> None:
    fake = four_nodes()
    if kept:
        fake.fail_once = {(port, "CLUSTER EVENTS"): "ERR unknown subcommand" for port in fake.nodes}
    may_answer, own_thread = threading.Event(), threading.current_thread()

    class Waiting(FakeClient):
        def pipeline(self, requests: Sequence[Sequence[Arg]], **options: Any) -> list[Any]:
            if (
                threading.current_thread() is not own_thread
            ):  # The monitor reads the member list before it polls.
                may_answer.wait()
            return super().pipeline(requests, **options)

    async def drive() -> None:
        monitor = ClusterMonitor((HOST, 1), partial(Waiting, fake))
        top = Top(monitor)
        async with top.run_test(size=(80, 24)) as pilot:
            summary, events = (top.query_one(name, Static) for name in ("#summary", "#events"))
            assert (str(summary.render()), str(events.render())) == ("querying the nodes ...", "")
            may_answer.set()
            await wait_for_screen(pilot, lambda: "cluster_state:ok" in str(summary.render()))
            await wait_for_screen(pilot, lambda: str(events.render()) == kept)
        monitor.stop()

    asyncio.run(drive())


def test_hanging_action_does_not_block_quitting(monkeypatch: pytest.MonkeyPatch) -> None:
    release = threading.Event()

    def hang() -> None:
        release.wait()

    monkeypatch.setattr(actions, "failover", lambda *_: actions.Action("Now?", hang))

    async def use(top: Top, pilot: Pilot[None]) -> None:
        await pilot.press("f", "y", "q")

    ended = threading.Thread(target=run, args=(four_nodes(), use))
    ended.start()
    ended.join(10)
    is_over = not ended.is_alive()
    release.set()
    ended.join()
    assert is_over


@pytest.mark.slow
def test_action_runs_only_after_confirmation() -> None:
    fake = four_nodes()

    async def use(top: Top, pilot: Pilot[None]) -> None:
        await pilot.press("down", "f")
        assert question(top) == "Make 127.0.0.1:4 the primary of its shard?"
        await pilot.press("n")
        assert question(top) is None
        await pilot.press("f", "y")
        await wait_for_screen(pilot, lambda: bool(fake.sent("CLUSTER FAILOVER")))
        assert fake.sent("CLUSTER FAILOVER") == [4]
        await wait_for_screen(pilot, lambda: "primary" in lines(top)[0] and ports(top)[:2] == ["2", "3"])
        await pilot.press("k")
        assert question(top) is None  # The node is not a local process, so it cannot be killed.

    run(fake, use)


def test_refresh_after_quitting_does_not_raise() -> None:
    with monitored(four_nodes()) as monitor:
        top = Top(monitor)

        async def drive() -> None:
            async with top.run_test():
                pass
            top.refresh_nodes()

        asyncio.run(drive())


@pytest.mark.slow
def test_a_self_managing_cluster_shows_its_autopilot_which_a_key_pauses_and_resumes() -> None:
    fake = ManagedCluster()

    async def use(top: Top, pilot: Pilot[None]) -> None:
        def shown() -> list[str]:
            return str(top.query_one("#autopilot", Static).render()).splitlines()

        await wait_for_screen(pilot, lambda: len(shown()) > 1)
        assert shown() == [
            "autopilot: waiting   needs 5 more nodes",
            "shape 4 shards with 1 replica (now 3 shards)   coordinator 2   spares 5   drained 4, 6   "
            "zones a (3), b (3)",
        ]
        findings = top.query_one("#findings", Static)
        await wait_for_screen(pilot, lambda: "[b]zone a[/b] has two primaries" in str(findings.render()))
        assert ports(top) == list("142356")
        assert "replica of 1, draining" in lines(top)[1]
        assert [line.split()[1:3] for line in lines(top)[-2:]] == [["ok", "spare"], ["ok", "drained"]]
        assert [line.split()[-1] for line in lines(top)] == list("baabba")
        for verb, state in (("Pause", "paused"), ("Resume", "stable")):
            await pilot.press("a")
            assert question(top) == f"{verb} the autopilot?"
            await pilot.press("y")
            await wait_for_screen(pilot, lambda state=state: state in shown()[0])

    run(fake, use)


@pytest.mark.parametrize(
    ("pattern", "shown"),
    [
        ("db-{}", "db-4:7000"),
        ("192.168.100.10{}", "192.168.100.104:7000"),
        ("starling-{}.starling-headless.production.svc.cluster.local", "starling-4:7000"),
        ("x" * 60 + "{}", "xx4:7000"),
    ],
)
def test_nodes_have_their_announced_names_and_the_lag_fits_80_columns(pattern: str, shown: str) -> None:
    async def use(top: Top, pilot: Pilot[None]) -> None:
        table = top.query_one(DataTable)
        await wait_for_screen(
            pilot, lambda: all(each in table.render_line(2).text for each in (shown, "3.0k"))
        )
        assert "lag" in table.render_line(0).text
        await pilot.press("f")
        assert question(top) == f"Make {pattern.format(4)}:7000 the primary of its shard?"

    run(ManagedCluster().announce(pattern), use)


@pytest.mark.slow
def test_a_repaint_right_after_a_change_truncates_no_cell() -> None:
    fake = ManagedCluster().announce("a{}")

    async def use(top: Top, pilot: Pilot[None]) -> None:
        table = top.query_one(DataTable)

        def shows(name: str) -> bool:
            top.refresh_nodes()
            painted = [table.render_line(1 + row).text for row in range(table.row_count)]
            for line, cells in zip(painted, lines(top), strict=True):
                up_to_the_zone = cells.split()[:-1]
                assert line.split()[: len(up_to_the_zone)] == up_to_the_zone
            return name in ports(top)

        for pattern in ("a{}", "abc{}", "x" * 15 + "{}"):
            fake.announce(pattern)
            await wait_for_screen(pilot, partial(shows, f"{pattern.format(4)}:7000"))
        top.action_sort()
        assert shows("x" * 15 + "4:7000")

    run(fake, use)
