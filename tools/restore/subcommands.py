"""The `starling restore` subcommand. It imports the modules that do the work on use, so --help is quick."""

from __future__ import annotations

import os
from functools import partial
from typing import Annotated

import typer

from starling.tools.lib.bulk.running import (
    RESTORE_RULES,
    Server,
    rare_collections,
    reporting_outcome,
)
from starling.tools.lib.client.access import with_access
from starling.tools.lib.client.connection import Access, parse_address
from starling.tools.lib.console.arguments import Yes, confirm
from starling.tools.lib.console.interrupts import sigterm_as_interrupt
from starling.tools.lib.console.times import parse_time_ms
from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes.slots import from_ranges, parse_range
lazy from starling.tools.restore.restore import Restore, RestoreOptions
lazy from starling.tools.restore.sources import Selection, prepared

app = typer.Typer()

Sources = Annotated[
    list[str],
    typer.Argument(
        metavar="DIR|FILE|URL...", help="A backup, an archive or RDB files, as paths or s3:// URLs."
    ),
]
At = Annotated[
    str | None,
    typer.Option(
        metavar="TIME",
        help="Restore an archive as of this time, such as 2027-01-04T14:03:07Z, and not its newest point.",
    ),
]
Match = Annotated[
    list[str] | None,
    typer.Option(
        metavar="PATTERN",
        help="Restore only the keys that match this glob, and no functions or indexes. Can be repeated.",
    ),
]
Database = Annotated[
    int | None,
    typer.Option(min=0, help="Restore only this database of the files, into database 0."),
]
SkipExisting = Annotated[
    bool,
    typer.Option("--skip-existing", help="Leave keys and function libraries that already exist as they are."),
]
KeepPasswords = Annotated[
    bool,
    typer.Option(
        "--keep-passwords/--replace-passwords",
        help="With --with-settings, keep the target's passwords and deletions, or return to the backup's.",
    ),
]
LostShards = Annotated[
    bool,
    typer.Option(
        "--lost-shards",
        help="Restore only the slots of the shards that have lost all their nodes, into the other shards.",
    ),
]
Slots = Annotated[
    str | None,
    typer.Option(
        metavar="RANGES",
        help="Restore only the keys of these slots, such as 0-99,200, and no functions or indexes.",
    ),
]
ShiftTtls = Annotated[
    bool,
    typer.Option(
        "--shift-ttls",
        help="Give each key and hash field the time to live that it had left when it was saved.",
    ),
]
Replace = Annotated[
    bool, typer.Option("--replace", help="Overwrite keys and function libraries that already exist.")
]
SkipUnsupported = Annotated[
    bool,
    typer.Option("--skip-unsupported", help="Leave out keys and search indexes that cannot be restored."),
]
WithSettings = Annotated[
    bool, typer.Option("--with-settings", help="Also apply the backup's shared users and settings.")
]
Timeout = Annotated[
    int, typer.Option(min=0, help="Seconds to wait for the target to build the search indexes.")
]


@app.command()
@with_access
def restore(
    where: Server,
    sources: Sources,
    at: At = None,
    match: Match = None,
    slots: Slots = None,
    lost_shards: LostShards = False,
    shift_ttls: ShiftTtls = False,
    replace: Replace = False,
    skip_existing: SkipExisting = False,
    database: Database = None,
    skip_unsupported: SkipUnsupported = False,
    with_settings: WithSettings = False,
    keep_passwords: KeepPasswords = True,
    timeout: Timeout = 600,
    yes: Yes = False,
    *,
    access: Access,
) -> None:
    """Load a backup, an archive or RDB files into a running cluster of any shape, or a server, and verify it.

    Exits with code 1 if it fails before writing anything, and 3 if it fails later. It can be run again after
    an interruption.
    """
    if replace and skip_existing:
        raise AdminError("--replace and --skip-existing are mutually exclusive")
    if lost_shards and (match or slots or database is not None or with_settings or shift_ttls):
        raise AdminError(
            "--lost-shards excludes --match, --slots, --database, --with-settings and --shift-ttls"
        )
    options = RestoreOptions(
        replace, skip_unsupported, skip_existing, with_settings, keep_passwords, timeout, shift_ttls
    )
    address, patterns = parse_address(where), [*map(os.fsencode, match or ())]
    run: Restore | None = None
    with reporting_outcome("restore", RESTORE_RULES, lambda: run is not None and run.has_written):
        at_ms = None if at is None else parse_time_ms("--at", at)
        selection = Selection(sources, at_ms, database, patterns, _parse_slots(slots), lost_shards)
        with sigterm_as_interrupt(), rare_collections(), prepared(address, access, selection, options) as run:
            run.run(partial(confirm, yes=yes))


def _parse_slots(text: str | None) -> frozenset[int] | None:
    try:
        return None if text is None else from_ranges(map(parse_range, text.split(",")))
    except ValueError:
        raise AdminError(
            f"--slots needs ranges from 0 to 16383, such as 0-99,200, and not '{text}'"
        ) from None
