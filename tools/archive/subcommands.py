"""The `archive` subcommands: their arguments, error messages and exit codes.

The modules that do the work are imported on use, so that the other subcommands start quickly.
"""

from __future__ import annotations

import json
import os
from collections.abc import Iterator
from contextlib import closing, contextmanager
from typing import Annotated

import typer

from starling.tools.lib.client.access import with_access
from starling.tools.lib.client.connection import Access, Client, ServerError, parse_address
from starling.tools.lib.console.arguments import ArchivePlace, Yes
from starling.tools.lib.console.interrupts import sigterm_as_interrupt, stop_requests
from starling.tools.lib.console.output import print_data, say
from starling.tools.lib.console.times import parse_duration_ms, parse_period_ms
from starling.tools.lib.console.units import first_few
from starling.tools.lib.errors import AdminError
lazy from starling.tools.archive.keeping import set_retention
lazy from starling.tools.archive.log import selected, show_log
lazy from starling.tools.archive.process import record
lazy from starling.tools.archive.summary import Summary
lazy from starling.tools.archive.timeline import show_timeline, timeline
lazy from starling.tools.archive.verification import age_fault, find_faults
lazy from starling.tools.lib.archiver.starting import Settings
lazy from starling.tools.lib.archives.catalog import Catalog, now_ms, open_catalog
lazy from starling.tools.lib.archives.selection import CommandFilter, period
lazy from starling.tools.lib.bulk.running import rare_collections
lazy from starling.tools.lib.nodes.layout import Nodes
lazy from starling.tools.lib.nodes.standalone import member_address
lazy from starling.tools.lib.storage.locations import open_location

archive = typer.Typer(no_args_is_help=True, help="Back up continuously, for a restore to any second.")
app = typer.Typer()
app.add_typer(archive, name="archive")

RULES = (
    "+ping +info +psync +replconf +cluster|nodes +cluster|shards +config|get "
    "+cluster|shared +acl|list +function|list"
)
_INTERVAL_MS = range(100, 30_001)
_KEEP_MS_MIN = 1000
_FAULTS_SHOWN = 20


@archive.command("run")
@with_access
def run(
    where: Annotated[
        str,
        typer.Argument(metavar="HOST:PORT", help="Any node of the cluster, or a server."),
    ],
    place: ArchivePlace,
    keep: Annotated[
        str | None,
        typer.Option(
            metavar="DURATION",
            help="How long restore points are kept, such as 36h. The archive remembers it, and only "
            "`archive keep` shortens it. A new archive keeps 7d.",
        ),
    ] = None,
    interval: Annotated[
        str, typer.Option(metavar="DURATION", help="The time between restore points, from 100ms to 30s.")
    ] = "1s",
    *,
    access: Access,
) -> None:
    """Record the writes of a cluster or server until stopped. A restart continues the archive."""
    keep_ms = None if keep is None else _keep_ms("--keep", keep)
    if (interval_ms := parse_duration_ms("--interval", interval)) not in _INTERVAL_MS:
        raise AdminError("--interval must be from 100ms to 30s")
    settings = Settings(open_location(place), interval_ms, keep_ms)
    try:
        with closing(Client(parse_address(where), access)) as entry:
            address = member_address(entry, access)
        with _storage_errors(place), stop_requests() as should_stop:
            record(Nodes(address, access, say), settings, should_stop)
    except ServerError as error:
        if error.code != "NOPERM":
            raise
        raise AdminError(f"{str(error).rstrip('.')}. The user needs the ACL rules `{RULES}`") from error


@archive.command("list")
def list_(
    place: ArchivePlace,
    as_json: Annotated[bool, typer.Option("--json", help="Print the periods as JSON.")] = False,
) -> None:
    """Show the times that can be restored. Gaps, flushes and mass deletions are marked."""
    with _catalog(place) as catalog:
        if as_json:
            print_data(json.dumps({"periods": timeline(catalog, now_ms())}, indent=2))
        else:
            show_timeline(catalog, now_ms())


@archive.command("log")
def log(
    place: ArchivePlace,
    start: Annotated[
        str | None,
        typer.Option("--from", metavar="TIME", help="The period's start. By default, it lasts an hour."),
    ] = None,
    end: Annotated[
        str | None,
        typer.Option("--to", metavar="TIME", help="The period's end, by default the newest point."),
    ] = None,
    match: Annotated[
        list[str] | None,
        typer.Option(
            metavar="PATTERN", help="Show only writes to keys that match this glob. Can be repeated."
        ),
    ] = None,
    command: Annotated[
        list[str] | None, typer.Option(metavar="NAME", help="Show only this command. Can be repeated.")
    ] = None,
    summary: Annotated[bool, typer.Option("--summary", help="Print only the summary.")] = False,
    as_json: Annotated[
        bool, typer.Option("--json", help="Print a line of JSON for each write, or one for the summary.")
    ] = False,
) -> None:
    """Print and count the writes of a period, with their ids."""
    wanted_ms = parse_period_ms(start, end)
    wanted = CommandFilter([*map(os.fsencode, command or ())], [*map(os.fsencode, match or ())])
    with _catalog(place) as catalog, rare_collections():
        from_ms, to_ms = period(catalog, *wanted_ms)
        batches = selected(catalog, from_ms, to_ms, wanted)
        show_log(batches, Summary(from_ms, to_ms), only_summary=summary, as_json=as_json)


@archive.command("verify")
def verify(
    place: ArchivePlace,
    max_age: Annotated[
        str, typer.Option(metavar="DURATION|off", help="Fail if the newest restore point is older than this.")
    ] = "90s",
) -> None:
    """Check every object, and replay each shard. Exits with code 1 if anything is damaged, missing or old."""
    age_ms_max = None if max_age.lower() == "off" else parse_duration_ms("--max-age", max_age)
    listed_ms = now_ms()
    with sigterm_as_interrupt(), _catalog(place) as catalog:
        faults = find_faults(catalog)
        if age_ms_max is not None and (fault := age_fault(catalog, listed_ms, age_ms_max)):
            faults.append(fault)
        show_timeline(catalog, listed_ms)
    if faults:
        raise AdminError(first_few(faults, _FAULTS_SHOWN))
    say("The archive is intact.")


@archive.command("keep")
def keep_(
    place: ArchivePlace,
    duration: Annotated[str, typer.Argument(help="How long restore points are kept, such as 36h or 7d.")],
    yes: Yes = False,
) -> None:
    """Change how long an archive keeps its restore points. It says what that deletes, and asks."""
    keep_ms = _keep_ms("the duration", duration)
    with _catalog(place) as catalog:
        set_retention(catalog, keep_ms, yes=yes)


def _keep_ms(name: str, text: str) -> int:
    if (keep_ms := parse_duration_ms(name, text)) < _KEEP_MS_MIN:
        raise AdminError(f"{name} must be at least 1s")
    return keep_ms


@contextmanager
def _catalog(place: str) -> Iterator[Catalog]:
    with _storage_errors(place):
        yield open_catalog(open_location(place))


@contextmanager
def _storage_errors(place: str) -> Iterator[None]:
    try:
        yield
    except BrokenPipeError:  # The reader of the output has ended, which typer handles.
        raise
    except OSError as error:
        raise AdminError(f"cannot use {place}: {error.strerror or error}") from error
