"""The `backup`, `restore` and `import` subcommands: their arguments, error messages and exit codes.

The modules that do the work are imported on use, so that the other subcommands start quickly.
"""

from __future__ import annotations

import gc
import os
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from datetime import UTC, datetime, timedelta
from functools import partial
from typing import TYPE_CHECKING, Annotated

import typer

from starling.tools.admin.access import other_server, with_access
from starling.tools.admin.client import Access, AdminError, ServerError, parse_address
from starling.tools.admin.common.arguments import Yes, confirm
from starling.tools.admin.common.interrupts import sigterm_as_interrupt
from starling.tools.admin.nodes.preflight import DeniedError, with_directive
from starling.tools.backup.layout import Nodes
from starling.tools.output import print_error, say

if TYPE_CHECKING:
    from starling.tools.backup.inputs import Inputs

app = typer.Typer()

INCOMPLETE = 3
"""The exit code of a restore or import that failed after it had begun to write."""
BACKUP_RULES = "+info +psync +replconf +cluster|nodes +cluster|shards +config|get +client|pause"
RESTORE_RULES = (
    "~* +@read +@write +@connection +info +time +cluster|nodes +cluster|shards +config|get +function|list"
)
IMPORT_RULES = RESTORE_RULES + " +cluster|import +cluster|importapply +cluster|migration +cluster|myshardid"
IMPORT_RULES += " +psync +replconf +acl|list"

Server = Annotated[
    str,
    typer.Argument(
        metavar="HOST:PORT", help="Any node of the cluster, or a standalone server.", show_default=False
    ),
]


@app.command()
@with_access
def backup(
    where: Server,
    location: Annotated[
        str,
        typer.Argument(
            metavar="DIR|URL", help="The directory or s3:// URL for the backup.", show_default=False
        ),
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
    from starling.tools.backup.backup import Backup, BackupOptions
    from starling.tools.backup.snapshot import EXPORT_ADVICE

    try:
        with sigterm_as_interrupt(), closing(Nodes(parse_address(where), access, say)) as nodes:
            Backup(nodes, BackupOptions(consistent, allow_partial, timeout)).run(location)
    except ServerError as error:
        advice = f". Without PSYNC, {EXPORT_ADVICE}" if "'psync'" in error.reply.lower() else ""
        raise AdminError(_explain(error, BACKUP_RULES) + advice) from error


Sources = Annotated[
    list[str],
    typer.Argument(
        metavar="DIR|FILE|URL...",
        help="A backup, an archive or RDB files, as paths or s3:// URLs.",
        show_default=False,
    ),
]
At = Annotated[
    str | None,
    typer.Option(
        metavar="TIME",
        help="Restore an archive as of this time, such as 2027-01-04T14:03:07Z, and not its newest point.",
        show_default=False,
    ),
]
Match = Annotated[
    list[str] | None,
    typer.Option(
        metavar="PATTERN",
        help="Restore only the keys that match this glob, and no functions or indexes. Can be repeated.",
        show_default=False,
    ),
]
Database = Annotated[
    int | None,
    typer.Option(min=0, help="Restore only this database of the files, into database 0.", show_default=False),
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
    from starling.tools.backup.restore import Restore, RestoreOptions

    address, patterns, run = parse_address(where), [*map(os.fsencode, match or ())], None
    try:
        with (
            sigterm_as_interrupt(),
            _rare_collections(),
            closing(Nodes(address, access, say)) as nodes,
            _inputs(sources, _time_ms(at), database, patterns, with_settings=with_settings) as inputs,
        ):
            options = RestoreOptions(replace, skip_unsupported, with_settings, keep_passwords, timeout)
            run = Restore(nodes, inputs, options)
            run.run(partial(confirm, yes=yes))
    except (AdminError, OSError, KeyboardInterrupt) as error:
        is_interrupt = isinstance(error, KeyboardInterrupt)
        reason = "interrupted" if is_interrupt else with_directive(_explain(error, RESTORE_RULES))
        has_written = run is not None and run.has_written
        outcome = "The restore is incomplete; it can be run again" if has_written else "Nothing was changed"
        print_error(f"starling: {reason}" + ("" if outcome.lower() in reason else f". {outcome}"))
        raise typer.Exit(130 if is_interrupt else INCOMPLETE if has_written else 1) from error


@contextmanager
def _inputs(
    sources: list[str], at_ms: int | None, database: int | None, patterns: list[bytes], *, with_settings: bool
) -> Iterator[Inputs]:
    """Turns the arguments of a restore into its files."""
    from starling.tools.archive.catalog import read_identity
    from starling.tools.backup.inputs import Inputs
    from starling.tools.backup.locations import open_location
    from starling.tools.backup.remote import local_path

    if len(sources) == 1 and read_identity(location := open_location(sources[0])):
        from starling.tools.archive.restoring import point_files

        with point_files(location, at_ms, with_settings=with_settings) as (files, shared):
            yield Inputs(files, database, patterns, shared)
        return
    if at_ms is not None:
        raise AdminError(f"--at needs one archive, and {' '.join(sources)} is none")
    with ExitStack() as stack:
        yield Inputs([stack.enter_context(local_path(each)) for each in sources], database, patterns)


def _time_ms(text: str | None) -> int | None:
    if text is None:
        return None
    try:
        time = datetime.fromisoformat(text)
    except ValueError:
        raise AdminError(f"--at needs a time such as 2027-01-04T14:03:07Z, not {text!r}") from None
    if time.tzinfo is None:
        raise AdminError("--at needs a time zone: add Z for UTC, or an offset such as +01:00")
    return (time - datetime.fromtimestamp(0, UTC)) // timedelta(milliseconds=1)


Origin = Annotated[
    str,
    typer.Argument(
        metavar="SOURCE",
        help="Any node of a cluster, or a standalone primary or one of its Sentinels. A URL gives it "
        "credentials and TLS settings of its own; with HOST:PORT, it shares the target's.",
        show_default=False,
    ),
]
Rehearse = Annotated[
    bool,
    typer.Option("--rehearse", help="Copy and verify, report the likely pause, and empty the target again."),
]
SourceTimeout = Annotated[
    int,
    typer.Option(min=0, help="Seconds to wait for a node of the source that fails."),
]
ReplicateFrom = Annotated[
    str | None,
    typer.Option(
        metavar="HOST:PORT",
        help="A node of the target as the source reaches it. Defaults to the target's primary.",
        show_default=False,
    ),
]
RewriteConfig = Annotated[
    bool,
    typer.Option(
        "--rewrite-config",
        help="At the switch, run CONFIG REWRITE on the source even where that is not known to be safe.",
    ),
]
SentinelPassword = Annotated[
    str | None,
    typer.Option(help="Password for the source's Sentinels. Defaults to its login.", show_default=False),
]


@app.command("import")
@with_access
def import_(
    origin: Origin,
    where: Annotated[
        str,
        typer.Argument(metavar="TARGET", help="Any node of an empty cluster.", show_default=False),
    ],
    rehearse: Rehearse = False,
    database: Annotated[
        int | None,
        typer.Option(min=0, help="Import only this database, into database 0.", show_default=False),
    ] = None,
    skip_unsupported: Annotated[
        bool, typer.Option("--skip-unsupported", help="Leave out the search indexes that the target refuses.")
    ] = False,
    timeout: SourceTimeout = 120,
    replicate_from: ReplicateFrom = None,
    sentinel_password: SentinelPassword = None,
    with_settings: Annotated[
        bool, typer.Option("--with-settings", help="Also copy the users and settings that differ.")
    ] = False,
    rewrite_config: RewriteConfig = False,
    yes: Yes = False,
    *,
    access: Access,
) -> None:
    """Move a running Redis, Valkey or Starling cluster or server in, with a short pause of writes.

    Afterwards the source serves reads and refuses writes. Exits with code 1 if it fails before changing
    anything, and 3 if it fails later. It can be run again after an interruption.
    """
    from starling.tools.importing.driver import Import
    from starling.tools.importing.entry import open_source
    from starling.tools.importing.options import ImportOptions
    from starling.tools.importing.target import ImportTarget

    upstream = parse_address(replicate_from) if replicate_from else None
    flags = rehearse, with_settings, yes, rewrite_config, skip_unsupported
    options = ImportOptions(database, timeout, upstream, sentinel_password, *flags)
    run, source = None, other_server(origin, access)
    try:
        with (
            sigterm_as_interrupt(),
            _rare_collections(),
            closing(Nodes(parse_address(where), access, say)) as nodes,
            open_source(*source, target := ImportTarget(nodes), options) as sides,
        ):
            run = Import(*sides, target, options, partial(confirm, yes=yes))
            run.run()
    except (AdminError, OSError, KeyboardInterrupt) as error:
        is_interrupt = isinstance(error, KeyboardInterrupt)
        reason = "interrupted" if is_interrupt else with_directive(_explain(error, IMPORT_RULES))
        outcome = run.outcome() if run is not None else ""
        print_error(f"starling: {reason}" + (f". {outcome}" if outcome else ""))
        raise typer.Exit(130 if is_interrupt else INCOMPLETE if outcome else 1) from error


def _explain(error: BaseException, acl_rules: str) -> str:
    """Returns an error's message, with advice for the error replies that the user can do something about."""
    is_denied = isinstance(error, DeniedError) and error.denial.by_acl
    advice = {
        "NOPERM": f"The user needs the ACL rules `{acl_rules}`",
        "NOAUTH": "Pass --password or set REDISCLI_AUTH",
        "OOM": "Raise the target's maxmemory, or add shards",
    }.get(error.code if isinstance(error, ServerError) else "NOPERM" if is_denied else "")
    return str(error).rstrip(".") + (f". {advice}" if advice else "")


@contextmanager
def _rare_collections() -> Iterator[None]:
    """Stops the garbage collector from rescanning every batch of keys, which forms no reference cycles."""
    previous = gc.get_threshold()
    gc.set_threshold(100_000)
    try:
        yield
    finally:
        gc.set_threshold(*previous)
