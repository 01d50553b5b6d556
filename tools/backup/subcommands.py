"""The `starling backup` subcommand. It imports the modules that do the work on use, so --help is quick."""

from __future__ import annotations

from contextlib import closing
from typing import Annotated

import typer

from starling.tools.lib.bulk.running import Server, explain
from starling.tools.lib.client.access import with_access
from starling.tools.lib.client.connection import Access, ServerError, parse_address
from starling.tools.lib.console.interrupts import sigterm_as_interrupt
from starling.tools.lib.console.output import say
from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes.layout import nodes_with_streams
lazy from starling.tools.backup.backup import Backup, BackupOptions
lazy from starling.tools.lib.bulk.reading.snapshot import EXPORT_ADVICE

app = typer.Typer()

BACKUP_RULES = "+info +psync +replconf +cluster|nodes +cluster|shards +config|get +client|pause"


@app.command()
@with_access
def backup(
    where: Server,
    location: Annotated[
        str,
        typer.Argument(metavar="DIR|URL", help="The directory or s3:// URL for the backup."),
    ],
    consistent: Annotated[
        bool, typer.Option("--consistent", help="Pause writes briefly, so that all shards show one moment.")
    ] = False,
    allow_partial: Annotated[
        bool, typer.Option("--partial", help="Leave out slots that have no reachable primary.")
    ] = False,
    timeout: Annotated[
        int, typer.Option(min=0, help="Seconds to keep retrying during a failover or reshard.")
    ] = 30,
    *,
    access: Access,
) -> None:
    """Back up a Starling, Redis or Valkey cluster or server: one RDB file per shard, and a manifest."""
    access = access.to_any_release()  # An operator wants a backup before the upgrade.
    try:
        with sigterm_as_interrupt(), closing(nodes_with_streams(parse_address(where), access, say)) as nodes:
            Backup(nodes, BackupOptions(consistent, allow_partial, timeout)).run(location)
    except ServerError as error:
        advice = f". Without PSYNC, {EXPORT_ADVICE}" if "'psync'" in error.reply.lower() else ""
        raise AdminError(explain(error, BACKUP_RULES) + advice) from error
