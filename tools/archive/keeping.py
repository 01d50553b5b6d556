"""Implements `starling archive keep`."""

from __future__ import annotations

from starling.tools.lib.archiver.retention import boundary_at
from starling.tools.lib.archives.catalog import Catalog, show_time
from starling.tools.lib.console.arguments import confirm
from starling.tools.lib.console.output import say
from starling.tools.lib.console.units import show_duration


def set_retention(catalog: Catalog, keep_ms: int, *, yes: bool) -> None:
    objects, held_ms, wanted = catalog.objects, catalog.objects.keep_ms(), show_duration(keep_ms)
    if held_ms is None or keep_ms < held_ms:
        newest, spans = catalog.newest(), catalog.spans()
        boundary = newest and boundary_at(catalog, newest.uptime_ms - keep_ms)
        if boundary and boundary.serial > spans[-1].first.serial:
            lost = f"{show_time(spans[-1].first.time_ms)} to {show_time(boundary.time_ms)}"
            say(f"The archiver will delete the restore points from {lost}, and later ones after {wanted}.")
        else:
            say(f"No restore point is that old yet. The archiver will delete each after {wanted}.")
        confirm(f"Shorten the retention of {objects.location} to {wanted}?", yes)
    if keep_ms != held_ms:
        objects.set_keep_ms(keep_ms)
    say(f"{objects.location} keeps {wanted}. A longer --keep lengthens that at the archiver's next start.")
