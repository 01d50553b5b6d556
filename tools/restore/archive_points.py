"""Gives `starling restore` the files of a restore point."""

from __future__ import annotations

import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from starling.tools.lib.archives.catalog import IDLE_MS, Catalog, now_ms, show_time
from starling.tools.lib.archives.download import download
from starling.tools.lib.archives.points import choose_shares
from starling.tools.lib.archives.replay import restore_files
from starling.tools.lib.archives.segments import Header
from starling.tools.lib.bulk.reading import shared_state
from starling.tools.lib.bulk.reading.inputs import InputFile
from starling.tools.lib.console.output import say
from starling.tools.lib.errors import AdminError
from starling.tools.lib.files.temporary import temporary_space
from starling.tools.lib.nodes.slots import show_slots
from starling.tools.lib.settings.state import Entries
from starling.tools.lib.storage.locations import Location


@contextmanager
def point_files(
    location: Location, time_ms: int | None, *, with_settings: bool
) -> Iterator[tuple[list[InputFile], Entries]]:
    """Without a time, it takes the newest point. Raises AdminError, or OSError for the storage."""
    catalog = Catalog(location) if time_ms is None else _catalog_up_to(location, time_ms)
    point = catalog.point_at(time_ms)
    shares = choose_shares(point.shards)
    say(f"The restore point is {show_time(point.time_ms)}.")
    if time_ms is None and (newest := next(catalog.spans())).obstacle:
        say(f"warning: the later points cannot be restored: {newest.obstacle}")
    for each in shares:
        if each.shard.is_stale:
            say(
                f"warning: the slots {show_slots(each.slots)} may lack writes, because their primary "
                f"{each.shard.address} had not answered since {show_time(each.shard.read_ms)}"
            )
    shared = _shared(catalog, point, with_settings=with_settings)
    with temporary_space("the restore point"):
        folder = tempfile.TemporaryDirectory(prefix="starling-")
    with folder:
        download(catalog, [each.shard for each in shares], point.number, Path(folder.name))
        yield restore_files(shares, Path(folder.name)), shared


def _shared(catalog: Catalog, point: Header, *, with_settings: bool) -> Entries:
    return shared_state.decode(catalog.fetch_shared(point.shared)) if point.shared and with_settings else {}


def _catalog_up_to(location: Location, time_ms: int) -> Catalog:
    """Only the next segment shows that an idle cluster had no writes since the last one."""
    if time_ms > now_ms():
        raise AdminError(f"{show_time(time_ms)} is in the future")
    has_said = False
    while True:
        catalog = Catalog(location)
        last = catalog.last_before(float("inf"))
        if last is None or last.time_ms + last.interval_ms >= time_ms or last.is_final:
            return catalog
        if now_ms() > last.time_ms + IDLE_MS + 2 * last.tolerance_ms:
            return catalog
        if not has_said:
            say(
                f"The archive ends at {show_time(last.time_ms)}. Waiting up to a minute for its next segment."
            )
            has_said = True
        time.sleep(1)
