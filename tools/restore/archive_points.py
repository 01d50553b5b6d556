"""Gives `starling restore` the files of a restore point."""

from __future__ import annotations

import tempfile
import time
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

from starling.tools.lib.archives.catalog import IDLE_MS, Catalog, now_ms, open_catalog, show_time
from starling.tools.lib.archives.download import download_chosen
from starling.tools.lib.archives.given_up import given_up
from starling.tools.lib.archives.objects import hole_in
from starling.tools.lib.archives.points import Point, Share, choose_shares
from starling.tools.lib.archives.replay import restore_files
from starling.tools.lib.bulk.reading import shared_state
from starling.tools.lib.bulk.reading.inputs import InputFile, SlotFilter
from starling.tools.lib.console.output import say
from starling.tools.lib.errors import AdminError
from starling.tools.lib.files.temporary import temporary_space
from starling.tools.lib.nodes.slots import ALL_SLOTS, show_slots
from starling.tools.lib.settings.state import Entries
from starling.tools.lib.storage.locations import Location

_RECENT_MS = 86_400_000


@contextmanager
def point_files(
    location: Location,
    time_ms: int | None,
    patterns: Sequence[bytes],
    *,
    with_settings: bool,
    wanted: SlotFilter | None = None,
    check_members: Callable[[Collection[str]], None] = lambda _: None,
) -> Iterator[tuple[list[InputFile], Entries]]:
    """Without a time, it takes the newest point. It takes only the shards with `wanted` keys.

    `check_members` gets the node ids of the archived cluster. Raises AdminError, or OSError for the storage.
    """
    catalog = open_catalog(location) if time_ms is None else _catalog_up_to(location, time_ms)

    def choose() -> Point:
        point = catalog.point_at(time_ms)
        check_members([*point.members, *(each.state.node_id for each in point.shards)])
        return point

    files: list[InputFile] = []

    def slots_of(point: Point) -> frozenset[int]:
        return ALL_SLOTS if wanted is None else wanted.needed_slots(point.spread)

    def shares_of(point: Point) -> list[Share]:
        slots = slots_of(point)
        return [_within(each, slots) for each in choose_shares(point.shards) if each.slots & slots]

    def replay(point: Point) -> None:
        files[:] = restore_files(shares_of(point), Path(folder.name), patterns)

    with temporary_space("the restore point"):
        folder = tempfile.TemporaryDirectory(prefix="starling-")
    with folder:
        point = download_chosen(catalog, choose, Path(folder.name), slots_of, replay)
        say(f"The restore point is {show_time(point.time_ms)}.")
        if time_ms is None:
            _warn_of_later_points(catalog, point)
            _warn_of_drop(point)
        for each in shares_of(point):
            if each.shard.is_stale:
                say(
                    f"warning: the slots {show_slots(each.slots)} may lack writes, because their primary "
                    f"{each.shard.address} had not answered since {show_time(each.shard.read_ms)}"
                )
        for loss in given_up(catalog):
            if loss.serial <= point.serial and loss.slots & slots_of(point):
                say(f"warning: this point may lack a whole shard: {loss.describe('HOST:PORT', location)}")
        wants_shared = point.shared and with_settings
        shared = shared_state.decode(catalog.objects.shared(point.shared)) if wants_shared else {}
        yield [replace(each, point_ms=point.time_ms) for each in files], shared


def _within(share: Share, slots: frozenset[int]) -> Share:
    arriving = {slot: source for slot, source in share.arriving.items() if slot in slots}
    return replace(share, owned=share.owned & slots, arriving=arriving)


def _warn_of_drop(point: Point) -> None:
    if (drop := point.drop) is not None and point.time_ms - drop.until_ms < _RECENT_MS:
        what = "a flush" if drop.is_flush else "a mass deletion"
        say(
            f"warning: this point comes after {what}, in which {drop}. If that was a mistake and has not "
            f"been undone, use `starling undo` afterwards. --at {show_time(drop.since_ms)} has the data "
            "before it, but loses all later writes"
        )


def _warn_of_later_points(catalog: Catalog, point: Point) -> None:
    last = max(each.last for each in catalog.listed)
    hole = hole_in(catalog.extents, point.number, last)
    if obstacle := catalog.spans()[0].obstacle or ("" if hole is None else catalog.hole(hole)):
        say(f"warning: the later points cannot be restored: {obstacle}")


def _catalog_up_to(location: Location, time_ms: int) -> Catalog:
    """Only the next segment shows that an idle cluster had no writes since the last one."""
    if time_ms > now_ms():
        raise AdminError(f"{show_time(time_ms)} is in the future")
    has_said = False
    while True:
        catalog = open_catalog(location)
        last = catalog.newest()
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
