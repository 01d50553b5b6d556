"""Deletes the objects that no restore point within the retention needs.

A round picks the point that stands for the start of the retention, which later points announce as their
`floor`. Only the next round deletes what earlier points need, so readers can tell expired from lost.
"""

from __future__ import annotations

from dataclasses import replace
from operator import attrgetter

from starling.tools.lib.archives import names
from starling.tools.lib.archives.catalog import Catalog
from starling.tools.lib.archives.objects import Objects
from starling.tools.lib.archives.points import Point


def boundary_at(catalog: Catalog, uptime_ms: int) -> Point | None:
    """Returns the restore point that stands for an uptime. It stays however old it is."""
    for span in catalog.spans():
        if span.first.uptime_ms <= uptime_ms and not span.obstacle:
            point = catalog.last_in(span, attrgetter("uptime_ms"), uptime_ms)
            # An earlier snapshot may stand in for one that is lost.
            return replace(point, needs=min(point.needs, point.first))
    return None


def expired(objects: Objects, boundary: Point) -> list[str]:
    """Returns what neither `boundary` nor a later point needs, the oldest first."""
    found = []
    for folder in (names.LOG, names.MERGED, names.SNAPSHOTS, names.SHARED):
        for name in objects.entries(folder):
            numbers = names.numbers_of(name, partial=True)
            if numbers is not None and numbers[1] < boundary.needs and name != boundary.shared:
                found.append((numbers, name))
    return [name for _, name in sorted(found)]


def expire(boundary: Point | None, uptime_ms: int, objects: Objects, *, is_failing: bool) -> Point | None:
    """Runs one round, and returns the new boundary. A storage that `is_failing` may be too full to take the
    announcement.
    """
    catalog = Catalog(objects)
    if boundary is not None and catalog.floor < boundary.serial and not is_failing:
        return boundary
    found = boundary_at(catalog, uptime_ms)
    if boundary is not None and not objects.is_replaced():
        objects.map(objects.location.delete, expired(objects, boundary))
    return found if found and (boundary is None or found.serial > boundary.serial) else boundary
