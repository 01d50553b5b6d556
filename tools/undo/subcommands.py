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
from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes.layout import nodes_with_streams
from starling.tools.lib.nodes.standalone import member_address
lazy from starling.tools.lib.archives.selection import CommandFilter
lazy from starling.tools.lib.storage.locations import open_location
lazy from starling.tools.undo.key_list import parse_id, read_ids, read_list
lazy from starling.tools.undo.naming import FLUSHES, Naming
lazy from starling.tools.undo.replay import Dependents
lazy from starling.tools.undo.undo import Undo, UndoOptions

app = typer.Typer()

RULES = f"{RESTORE_RULES} +eval +replconf +psync"

Start = Annotated[
    str | None,
    typer.Option(
        "--from",
        metavar="TIME",
        help="The period's start, such as 2027-01-04T14:03:07Z. With --command, it lasts an hour by default.",
    ),
]
End = Annotated[str | None, typer.Option("--to", metavar="TIME", help="The period's end, by default now.")]
Command = Annotated[
    list[str] | None,
    typer.Option(metavar="NAME", help="Undo only this command, as `archive log` shows it. Can be repeated."),
]
Match = Annotated[
    list[str] | None,
    typer.Option(
        metavar="PATTERN", help="Undo only the keys that match this glob, and no indexes. Can be repeated."
    ),
]
Id = Annotated[
    list[str] | None,
    typer.Option("--id", metavar="ID", help="Undo the write with this id in `archive log`. Can be repeated."),
]
Ids = Annotated[
    Path | None,
    typer.Option(metavar="FILE", help="Undo the writes in this file of ids or `archive log` lines."),
]
LastFlush = Annotated[
    bool, typer.Option("--last-flush", help="Undo the last FLUSHALL or FLUSHDB, on all shards.")
]
OnlyDeleted = Annotated[
    bool, typer.Option("--only-deleted", help="Undo only the deletions and flushes, each key by itself.")
]
Keys = Annotated[
    Path | None,
    typer.Option(metavar="FILE", help="Undo only the keys in this list of an earlier run, and no indexes."),
]
ListPath = Annotated[
    Path | None,
    typer.Option("--list", metavar="FILE", help="List all keys in this new file, and not in $TMPDIR."),
]
Merge = Annotated[
    bool, typer.Option("--merge", help="Keep the later writes that overwrite a bad value, and undo the rest.")
]
Overwrite = Annotated[
    bool, typer.Option("--overwrite", help="Also undo the later writes that depend on a bad one.")
]


@app.command()
@with_access
def undo(
    where: Server,
    place: ArchivePlace,
    start: Start = None,
    end: End = None,
    command: Command = None,
    match: Match = None,
    id_: Id = None,
    ids: Ids = None,
    last_flush: LastFlush = False,
    only_deleted: OnlyDeleted = False,
    keys: Keys = None,
    list_path: ListPath = None,
    merge: Merge = False,
    overwrite: Overwrite = False,
    yes: Yes = False,
    *,
    access: Access,
) -> None:
    """Take back bad writes in the live cluster or server, and keep the other writes to their keys.

    Exits with code 1 if it fails before writing anything, and 3 if it fails later. It can be run again after
    an interruption.
    """
    if not (start or command or id_ or ids or last_flush):
        raise AdminError("name the bad writes with --command, --from, --id, --ids or --last-flush")
    if last_flush and (start or end or command):
        raise AdminError(
            "--last-flush excludes --from, --to and --command. Use --command FLUSHALL with those"
        )
    if (end or only_deleted) and not (start or command or last_flush):
        raise AdminError("--to and --only-deleted need --from or --command")
    if (id_ or ids) and start and not command:
        raise AdminError(
            "--from would name all writes of its period besides the ids. Drop it, or add --command"
        )
    if merge and overwrite:
        raise AdminError("--merge and --overwrite are mutually exclusive")
    run: Undo | None = None
    with (
        reporting_outcome("undo", RULES, lambda: run is not None and run.has_written),
        sigterm_as_interrupt(),
        rare_collections(),
    ):
        names = FLUSHES if last_flush else [*map(os.fsencode, command or ())]
        naming = Naming(
            commands=CommandFilter(names, [*map(os.fsencode, match or ())]),
            ids={*map(parse_id, id_ or ()), *(read_ids(ids) if ids else ())},
            keys=None if keys is None else {*read_list(keys)},
            only_deleted=only_deleted,
        )
        dependents = Dependents.DISCARD if overwrite else Dependents.KEEP if merge else Dependents.CONFLICT
        options = UndoOptions(naming, *parse_period_ms(start, end), last_flush, list_path, dependents)
        with closing(Client(parse_address(where), access)) as entry:
            address = member_address(entry, access)
        with closing(nodes_with_streams(address, access, say)) as nodes:
            run = Undo(nodes, open_location(place), options)
            run.run(partial(confirm, yes=yes))
