"""Chooses the objects that no restore point within --keep needs."""

from __future__ import annotations

from starling.tools.lib.archives import segments
from starling.tools.lib.archives.catalog import Catalog
from starling.tools.lib.archives.segments import Header


def boundary_at(catalog: Catalog, oldest_ms: int) -> Header | None:
    """Returns the restore point that stands for a time. It stays however old it is."""
    for span in catalog.spans():
        if span.first.time_ms <= oldest_ms and not span.obstacle:
            return catalog.last_before(oldest_ms, range(span.first.number, span.last.number + 1))
    return None


def expired(catalog: Catalog, boundary: Header) -> list[str]:
    """Returns what neither `boundary` nor a later point needs, in the order of deletion."""
    found = []
    for name in catalog.sizes:
        number = segments.number_of(name.partition("/")[2], partial=True)
        if number is not None and number < boundary.needs:
            found.append((number, name))
    # The settings are stored only when they change, so the newest old ones still apply.
    shared = [each for each in found if each[1].startswith(segments.SHARED) and each[1].endswith(".json")]
    newest = max(shared, default=(-1, ""))[0]
    return [
        name for number, name in sorted(found) if number != newest or not name.startswith(segments.SHARED)
    ]
