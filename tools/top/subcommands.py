"""`starling top`."""

from __future__ import annotations

import os
import sys

import typer

from starling.tools.admin.access import with_access
from starling.tools.admin.client import Access, AdminError, Client, parse_address
from starling.tools.admin.subcommands import Where

app = typer.Typer()


@app.command()
@with_access
def top(where: Where, *, access: Access) -> None:
    """Shows the nodes live, with what happens to them; a key fails one over, pauses, wakes or kills it."""
    if not (sys.stdin.isatty() and sys.stdout.isatty()):
        raise AdminError("`top` needs a terminal; `info` and `events` do not")
    # The other verbs need not wait for textual.
    from starling.tools.live.monitor import TIMEOUT_S, ClusterMonitor
    from starling.tools.top.screen import Top

    monitor = ClusterMonitor(
        parse_address(where), lambda address: Client(address, access, timeout_s=TIMEOUT_S)
    )
    screen = Top(monitor)
    screen.run()
    # Nothing is left to do, and Python cleans up after Textual for longer than a user waits for the prompt.
    sys.stdout.flush()
    os._exit(screen.return_code or 0)
