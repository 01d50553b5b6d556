"""The `starling top` subcommand."""

from __future__ import annotations

import os
import signal
import sys

import typer

from starling.tools.lib.client.access import with_access
from starling.tools.lib.client.connection import Access, Client, parse_address
from starling.tools.lib.console.arguments import EntryNode
from starling.tools.lib.console.interrupts import handled
from starling.tools.lib.errors import AdminError
lazy from starling.tools.lib.live.monitor import TIMEOUT_S, ClusterMonitor
lazy from starling.tools.top.screen import Top

app = typer.Typer()


@app.command()
@with_access
def top(where: EntryNode, *, access: Access) -> None:
    """Show the nodes and events of a cluster live in the terminal.

    You can select a node and press a key to start a failover, or to pause, resume or kill the node.
    """
    if not (sys.stdin.isatty() and sys.stdout.isatty()):
        raise AdminError("`top` needs a terminal; use `info` or `events` instead")
    monitor = ClusterMonitor(
        parse_address(where), lambda address: Client(address, access.to_any_release(), timeout_s=TIMEOUT_S)
    )
    screen = Top(monitor)
    # KeyboardInterrupt within one of Textual's tasks would print a traceback.
    with handled([signal.SIGINT], lambda _: screen.interrupt()):
        screen.run()
    # Exit directly: nothing is left to do, and interpreter shutdown after Textual is noticeably slow.
    sys.stdout.flush()
    os._exit(screen.return_code or 0)
