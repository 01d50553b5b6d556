"""The `starling restore` subcommand. It imports the modules that do the work on use, so --help is quick."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from functools import partial
from typing import TYPE_CHECKING, Annotated

import typer

from starling.tools.lib.bulk.running import INCOMPLETE, RESTORE_RULES, Server, explain, rare_collections
from starling.tools.lib.client.access import with_access
from starling.tools.lib.client.connection import Access, parse_address
from starling.tools.lib.console.arguments import Yes, confirm
from starling.tools.lib.console.interrupts import sigterm_as_interrupt
from starling.tools.lib.console.output import print_error, say
from starling.tools.lib.console.times import parse_time_ms
from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes.layout import Nodes
from starling.tools.lib.nodes.preflight import with_directive

if TYPE_CHECKING:
    from starling.tools.lib.bulk.reading.inputs import Inputs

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
        "--keep-passwords", help="With --with-settings, keep your own and the target's shared passwords."
    ),
]


@app.command()
@with_access
def restore(
    where: Server,
    sources: Sources,
    at: At = None,
    match: Match = None,
    replace: Annotated[
        bool, typer.Option("--replace", help="Overwrite keys and function libraries that already exist.")
    ] = False,
    skip_existing: SkipExisting = False,
    database: Database = None,
    skip_unsupported: Annotated[
        bool,
        typer.Option("--skip-unsupported", help="Leave out keys and search indexes that cannot be restored."),
    ] = False,
    with_settings: Annotated[
        bool, typer.Option("--with-settings", help="Also apply the backup's shared users and settings.")
    ] = False,
    keep_passwords: KeepPasswords = False,
    timeout: Annotated[
        int, typer.Option(min=0, help="Seconds to wait for the target to build the search indexes.")
    ] = 600,
    yes: Yes = False,
    *,
    access: Access,
) -> None:
    """Load a backup, an archive or RDB files into a running cluster of any shape, or a server, and verify it.

    Exits with code 1 if it fails before writing anything, and 3 if it fails later. It can be run again after
    an interruption.
    """
    from starling.tools.restore.restore import Restore, RestoreOptions

    if replace and skip_existing:
        raise AdminError("--replace and --skip-existing are mutually exclusive")
    address, patterns, run = parse_address(where), [*map(os.fsencode, match or ())], None
    try:
        at_ms = None if at is None else parse_time_ms("--at", at)
        with (
            sigterm_as_interrupt(),
            rare_collections(),
            closing(Nodes(address, access, say)) as nodes,
            _inputs(sources, at_ms, database, patterns, with_settings=with_settings) as inputs,
        ):
            options = RestoreOptions(
                replace, skip_unsupported, skip_existing, with_settings, keep_passwords, timeout
            )
            run = Restore(nodes, inputs, options)
            run.run(partial(confirm, yes=yes))
    except (AdminError, OSError, KeyboardInterrupt) as error:
        is_interrupt = isinstance(error, KeyboardInterrupt)
        reason = "interrupted" if is_interrupt else with_directive(explain(error, RESTORE_RULES))
        has_written = run is not None and run.has_written
        outcome = "The restore is incomplete; it can be run again" if has_written else "Nothing was changed"
        print_error(f"starling: {reason}" + ("" if outcome.lower() in reason else f". {outcome}"))
        raise typer.Exit(130 if is_interrupt else INCOMPLETE if has_written else 1) from error


@contextmanager
def _inputs(
    sources: list[str], at_ms: int | None, database: int | None, patterns: list[bytes], *, with_settings: bool
) -> Iterator[Inputs]:
    """Turns the arguments of a restore into its files."""
    from starling.tools.lib.archives.objects import read_identity
    from starling.tools.lib.bulk.reading.inputs import Inputs
    from starling.tools.lib.storage.locations import open_location
    from starling.tools.lib.storage.remote import local_path

    if len(sources) == 1 and read_identity(location := open_location(sources[0])):
        from starling.tools.restore.archive_points import point_files

        with point_files(location, at_ms, patterns, with_settings=with_settings) as (files, shared):
            yield Inputs(files, database, patterns, shared)
        return
    if at_ms is not None:
        raise AdminError(f"--at needs one archive, and {' '.join(sources)} is none")
    with ExitStack() as stack:
        yield Inputs([stack.enter_context(local_path(each)) for each in sources], database, patterns)
