"""The `starling undo` subcommand. It imports the modules that do the work on use, so --help is quick."""

from __future__ import annotations

import os
from contextlib import closing
from functools import partial
from pathlib import Path
from typing import Annotated

import typer

from starling.tools.lib.bulk.running import RESTORE_RULES, Server, rare_collections, reporting_outcome
from starling.tools.lib.client.access import with_access
from starling.tools.lib.client.connection import Access, Client, parse_address
from starling.tools.lib.console.arguments import ArchivePlace, Yes, confirm
from starling.tools.lib.console.interrupts import sigterm_as_interrupt
from starling.tools.lib.console.output import say
from starling.tools.lib.console.times import parse_period_ms
from starling.tools.lib.nodes.layout import Nodes
from starling.tools.lib.nodes.standalone import member_address
lazy from starling.tools.lib.storage.locations import open_location
lazy from starling.tools.undo.undo import Undo, UndoOptions

app = typer.Typer()

RULES = f"{RESTORE_RULES} +eval +replconf"
_TIME = "such as 2027-01-04T14:03:07Z, or a time from `starling archive log`"


@app.command()
@with_access
def undo(
    where: Server,
    place: ArchivePlace,
    start: Annotated[str, typer.Option("--from", metavar="TIME", help=f"The period's start, {_TIME}.")],
    end: Annotated[str, typer.Option("--to", metavar="TIME", help="The period's end, or `now`.")],
    match: Annotated[
        list[str] | None,
        typer.Option(
            metavar="PATTERN",
            help="Undo only the keys that match this glob, and no indexes. Can be repeated.",
        ),
    ] = None,
    keys: Annotated[
        Path | None,
        typer.Option(
            metavar="FILE", help="Undo only the keys in this list of an earlier run, and no indexes."
        ),
    ] = None,
    list_path: Annotated[
        Path | None,
        typer.Option("--list", metavar="FILE", help="List all keys in this new file, and not in $TMPDIR."),
    ] = None,
    overwrite: Annotated[
        bool, typer.Option("--overwrite", help="Also undo the keys that were written again after the period.")
    ] = False,
    only_deleted: Annotated[
        bool, typer.Option("--only-deleted", help="Only bring back the keys that the period has deleted.")
    ] = False,
    yes: Yes = False,
    *,
    access: Access,
) -> None:
    """Give each key that changed in a period the state that it had before, in the live cluster or server.

    Exits with code 1 if it fails before writing anything, and 3 if it fails later. It can be run again after
    an interruption.
    """
    run: Undo | None = None
    with (
        reporting_outcome("undo", RULES, lambda: run is not None and run.has_written),
        sigterm_as_interrupt(),
        rare_collections(),
    ):
        from_ms, to_ms = parse_period_ms(start, end)
        assert from_ms is not None and to_ms is not None
        patterns = [*map(os.fsencode, match or ())]
        options = UndoOptions(from_ms, to_ms, patterns, keys, list_path, overwrite, only_deleted)
        with closing(Client(parse_address(where), access)) as entry:
            address = member_address(entry, access)
        with closing(Nodes(address, access, say)) as nodes:
            run = Undo(nodes, open_location(place), options)
            run.run(partial(confirm, yes=yes))
