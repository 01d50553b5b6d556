"""The `starling dashboard` subcommand."""

from __future__ import annotations

import signal
import threading
import time
from functools import partial
from typing import Annotated

import typer

from starling.tools.lib.client.access import with_access
from starling.tools.lib.client.connection import Access, Address, Client, parse_address
from starling.tools.lib.console.output import say
from starling.tools.lib.errors import AdminError
lazy from starling.tools.dashboard.feed import Feed
lazy from starling.tools.dashboard.heat import Heat
lazy from starling.tools.dashboard.page_state import PageState
lazy from starling.tools.dashboard.play.api import Play
lazy from starling.tools.dashboard.play.session import play_session
lazy from starling.tools.dashboard.server import PageServer
lazy from starling.tools.dashboard.slot import inspect_slot
lazy from starling.tools.lib.live.monitor import TIMEOUT_S

app = typer.Typer()

_PUBLISH_S = 0.5


@app.command()
@with_access
def dashboard(
    where: Annotated[
        str | None,
        typer.Argument(metavar="[HOST:PORT]", help="Any node of the cluster, or a standalone node."),
    ] = None,
    port: Annotated[
        int, typer.Option(min=0, max=65535, help="Local port on which to serve the dashboard.")
    ] = 8379,
    play: Annotated[
        bool,
        typer.Option(
            "--play",
            help="Allow injecting faults from the dashboard. The cluster must run on this machine. Without "
            "HOST:PORT, a temporary cluster is started.",
        ),
    ] = False,
    *,
    access: Access,
) -> None:
    """Show a cluster live in the browser: slots, nodes, gossip and events."""
    if where is None and not play:
        raise AdminError("pass the HOST:PORT of a node, or --play to start a temporary cluster")
    entry = parse_address(where) if where else None
    if not play:
        assert entry is not None
        _serve(port, entry, access.to_any_release(), None)
        return
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.default_int_handler)
    with play_session(entry, access) as (first, played):
        _serve(port, first, access, played)


def _serve(port: int, entry: Address, access: Access, play: Play | None) -> None:
    """Serves the dashboard until Ctrl-C."""
    page_state = PageState(entry, lambda address: Client(address, access, timeout_s=TIMEOUT_S), play)
    monitor = page_state.monitor
    server = PageServer(port, Feed(), partial(inspect_slot, monitor), Heat(monitor).to_json, play)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    try:
        say(f"The dashboard is running at {server.url}")
        while True:
            monitor.is_idle = not server.feed.readers
            if server.feed.readers:
                server.feed.publish(page_state.parts())
            time.sleep(_PUBLISH_S)
    except KeyboardInterrupt:
        server.shutdown()
        monitor.stop()
