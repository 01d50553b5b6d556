"""The `archive` subcommands: their arguments, error messages and exit codes.

The modules that do the work are imported on use, so that the other subcommands start quickly.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from contextlib import closing, contextmanager
from typing import Annotated

import typer

from starling.tools.lib.client.access import with_access
from starling.tools.lib.client.connection import Access, Client, ServerError, parse_address
from starling.tools.lib.console.interrupts import sigterm_as_interrupt, stop_requests
from starling.tools.lib.console.output import print_data, say
from starling.tools.lib.console.units import first_few
from starling.tools.lib.errors import AdminError

archive = typer.Typer(no_args_is_help=True, help="Back up continuously, for a restore to any second.")
app = typer.Typer()
app.add_typer(archive, name="archive")

RULES = (
    "+ping +info +psync +replconf +cluster|nodes +cluster|shards +config|get "
    "+cluster|shared +acl|list +function|list"
)
_UNIT_MS = {"ms": 1, "s": 1000, "m": 60_000, "h": 3_600_000, "d": 86_400_000, "w": 604_800_000}
_INTERVAL_MS = range(100, 30_001)
_KEEP_MS_MIN = 1000
_FAULTS_SHOWN = 20

LocationText = Annotated[str, typer.Argument(metavar="DIR|URL", help="The archive's directory or s3:// URL.")]


@archive.command("run")
@with_access
def run(
    where: Annotated[
        str,
        typer.Argument(metavar="HOST:PORT", help="Any node of the cluster, or a server."),
    ],
    place: LocationText,
    keep: Annotated[
        str, typer.Option(metavar="DURATION", help="How long restore points are kept, such as 36h or 7d.")
    ] = "7d",
    interval: Annotated[
        str, typer.Option(metavar="DURATION", help="The time between restore points, from 100ms to 30s.")
    ] = "1s",
    *,
    access: Access,
) -> None:
    """Record the writes of a cluster or server until stopped. A restart continues the archive."""
    from starling.tools.archive.archiver import Archiver
    from starling.tools.archive.survey import Survey
    from starling.tools.lib.nodes.layout import Nodes
    from starling.tools.lib.nodes.standalone import member_address
    from starling.tools.lib.storage.locations import open_location

    keep_ms, interval_ms = _duration_ms("--keep", keep), _duration_ms("--interval", interval)
    if interval_ms not in _INTERVAL_MS or keep_ms < _KEEP_MS_MIN:
        raise AdminError("--interval must be from 100ms to 30s, and --keep at least 1s")
    location = open_location(place)
    try:
        with closing(Client(parse_address(where), access)) as entry:
            address = member_address(entry, access)
        with (
            _storage_errors(place),
            stop_requests() as should_stop,
            closing(Survey(Nodes(address, access, say))) as survey,
        ):
            Archiver(survey, location, keep_ms, interval_ms).run(should_stop)
    except ServerError as error:
        if error.code != "NOPERM":
            raise
        raise AdminError(f"{str(error).rstrip('.')}. The user needs the ACL rules `{RULES}`") from error


@archive.command("list")
def list_(
    place: LocationText,
    as_json: Annotated[bool, typer.Option("--json", help="Print the periods as JSON.")] = False,
) -> None:
    """Show the times that can be restored. Gaps and sharp drops in the number of keys are marked."""
    from starling.tools.archive.timeline import show_timeline, timeline
    from starling.tools.lib.archives.catalog import Catalog
    from starling.tools.lib.storage.locations import open_location

    with _storage_errors(place):
        catalog = Catalog(open_location(place))
        if as_json:
            print_data(json.dumps({"periods": timeline(catalog)}, indent=2))
        else:
            show_timeline(catalog)


@archive.command("verify")
def verify(place: LocationText) -> None:
    """Check every object, and replay each shard. Exits with code 1 if anything is damaged or missing."""
    from starling.tools.archive.timeline import show_timeline
    from starling.tools.archive.verification import find_faults
    from starling.tools.lib.archives.catalog import Catalog
    from starling.tools.lib.storage.locations import open_location

    with _storage_errors(place), sigterm_as_interrupt():
        catalog = Catalog(open_location(place))
        faults = find_faults(catalog)
        show_timeline(catalog)
    if faults:
        raise AdminError(first_few(faults, _FAULTS_SHOWN))
    say("The archive is intact.")


def _duration_ms(flag: str, text: str) -> int:
    found = re.fullmatch(r"(\d{1,9}(?:\.\d{1,9})?)(ms|[smhdw])", text)
    if found is None:
        raise AdminError(f"{flag} needs a number and a unit, such as 500ms, 1s, 30m, 12h or 7d")
    return round(float(found[1]) * _UNIT_MS[found[2]])


@contextmanager
def _storage_errors(place: str) -> Iterator[None]:
    try:
        yield
    except OSError as error:
        raise AdminError(f"cannot use {place}: {error.strerror or error}") from error
