"""The `starling import` subcommand. It imports the modules that do the work on use, so --help is quick."""

from __future__ import annotations

from contextlib import closing
from functools import partial
from typing import Annotated

import typer

from starling.tools.lib.bulk.running import INCOMPLETE, RESTORE_RULES, explain, rare_collections
from starling.tools.lib.client.access import other_server, with_access
from starling.tools.lib.client.connection import Access, parse_address
from starling.tools.lib.console.arguments import Yes, confirm
from starling.tools.lib.console.interrupts import sigterm_as_interrupt
from starling.tools.lib.console.output import print_error, say
from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes.layout import Nodes
from starling.tools.lib.nodes.preflight import with_directive
lazy from starling.tools.importing.driver import Import
lazy from starling.tools.importing.entry import open_source
lazy from starling.tools.importing.options import ImportOptions
lazy from starling.tools.importing.target import ImportTarget

app = typer.Typer()

IMPORT_RULES = RESTORE_RULES + " +cluster|import +cluster|importapply +cluster|migration +cluster|myshardid"
IMPORT_RULES += " +cluster|shared +psync +replconf +acl|list"

Origin = Annotated[
    str,
    typer.Argument(
        metavar="SOURCE",
        help="Any node of a cluster, or a standalone primary or one of its Sentinels. A URL gives it "
        "credentials and TLS settings of its own; with HOST:PORT, it shares the target's.",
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
    typer.Option(help="Password for the source's Sentinels. Defaults to its login."),
]


@app.command("import")
@with_access
def import_(
    origin: Origin,
    where: Annotated[
        str,
        typer.Argument(metavar="TARGET", help="Any node of an empty cluster."),
    ],
    rehearse: Rehearse = False,
    database: Annotated[
        int | None,
        typer.Option(min=0, help="Import only this database, into database 0."),
    ] = None,
    skip_unsupported: Annotated[
        bool,
        typer.Option(
            "--skip-unsupported", help="Leave out the keys and search indexes that the target cannot hold."
        ),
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
    upstream = parse_address(replicate_from) if replicate_from else None
    flags = rehearse, with_settings, yes, rewrite_config, skip_unsupported
    options = ImportOptions(database, timeout, upstream, sentinel_password, *flags)
    run, source = None, other_server(origin, access)
    try:
        with (
            sigterm_as_interrupt(),
            rare_collections(),
            closing(Nodes(parse_address(where), access, say)) as nodes,
            open_source(*source, target := ImportTarget(nodes), options) as sides,
        ):
            run = Import(*sides, target, options, partial(confirm, yes=yes))
            run.run()
    except (AdminError, OSError, KeyboardInterrupt) as error:
        is_interrupt = isinstance(error, KeyboardInterrupt)
        reason = "interrupted" if is_interrupt else with_directive(explain(error, IMPORT_RULES))
        outcome = run.outcome() if run is not None else ""
        print_error(f"starling: {reason}" + (f". {outcome}" if outcome else ""))
        raise typer.Exit(130 if is_interrupt else INCOMPLETE if outcome else 1) from error
