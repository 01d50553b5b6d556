"""Implements `starling archive verify`."""

from __future__ import annotations

import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace
from pathlib import Path

from starling.tools.lib.archives.catalog import Catalog, show_time
from starling.tools.lib.archives.download import download
from starling.tools.lib.archives.objects import BadObjectError, hole_in
from starling.tools.lib.archives.points import Point, ShardPoint, choose_shares
from starling.tools.lib.archives.temporary_node import replayed
from starling.tools.lib.console.output import out
from starling.tools.lib.console.stages import Stage
from starling.tools.lib.console.units import show_duration


def find_faults(catalog: Catalog) -> list[str]:
    """Reads every object that a restore point needs. If all are intact, it replays each shard."""
    faults = _check_segments(catalog)
    spans = catalog.spans()
    snapshots = {each for span in spans for each in span.last.snapshots}
    with Stage(out, "checking snapshots", sum(each.size for each in snapshots)) as stage:
        for each in snapshots:
            with _noting(catalog):
                for chunk in catalog.objects.snapshot_chunks(each):
                    stage.bytes += len(chunk)
    for name in {each.last.shared for each in spans} - {""}:
        with _noting(catalog):
            catalog.objects.shared(name)
    spans = catalog.spans()  # Some may have expired meanwhile.
    for name in filter(None, (each.last.shared for each in spans)):
        faults.append(catalog.bad.get(name, "") if name in catalog.files else str(BadObjectError(name)))
    faults += [catalog.snapshot_fault(each) for span in spans for each in span.last.snapshots]
    faults = [*filter(None, dict.fromkeys([*faults, *(each.obstacle for each in spans)]))]
    if faults:
        return faults
    point = catalog.point_at(None)
    return [fault for each in choose_shares(point.shards) if (fault := _replay(catalog, each.shard, point))]


def age_fault(catalog: Catalog, now_ms: int, age_ms_max: int) -> str:
    """An archiver that cannot reach a shard goes on taking points, which have that shard's old data."""
    if (span := next((each for each in catalog.spans() if not each.obstacle), None)) is None:
        return ""
    stale = (each.shard for each in choose_shares(span.last.shards) if each.shard.is_stale)
    time_ms, text = min(
        [(span.end_ms, "the newest restore point is from")]
        + [(each.read_ms, f"the primary {each.address} has not answered since") for each in stale]
    )
    if now_ms - time_ms <= age_ms_max:
        return ""
    return (
        f"{text} {show_time(time_ms)}, more than {show_duration(age_ms_max)} ago. "
        "Check the archiver, or pass `--max-age off` if you have retired it"
    )


@contextmanager
def _noting(catalog: Catalog) -> Iterator[None]:
    try:
        yield
    except BadObjectError as error:
        catalog.note(error)


def _check_segments(catalog: Catalog) -> list[str]:
    def oldest() -> int:
        return min((each.last.first for each in catalog.spans()), default=1)

    number, last = oldest(), max((each.last for each in catalog.listed), default=0)
    with Stage(out, "checking segments", sum(each.size for each in catalog.extents)) as stage:
        while number := next((max(each.first, number) for each in catalog.extents if each.last >= number), 0):
            if number > last:
                break
            with suppress(BadObjectError):
                for extent, _ in catalog.read(number, last):
                    number, stage.bytes = extent.last + 1, stage.bytes + extent.size
    faults, number = [], oldest()
    while (hole := hole_in(catalog.extents, number, last)) is not None:
        faults.append(catalog.hole(hole))
        number = next((each.first for each in catalog.extents if each.first > hole), last + 1)
    return [*catalog.bad.values(), *faults]


def _replay(catalog: Catalog, shard: ShardPoint, point: Point) -> str:
    """The stream must also lead from the last but one snapshot to the last."""
    _digest(catalog, shard, point)
    earlier, later = shard.earlier, shard.snapshot
    if earlier is None or later is None or catalog.obstacle(earlier, point.number):
        return ""
    at_later = replace(shard, state=replace(shard.state, offset=later.offset))
    digests = {_digest(catalog, at_later, point)}
    with _noting(catalog):  # It may have expired meanwhile.
        digests.add(_digest(catalog, replace(at_later, snapshot=earlier), point))
    return f"{earlier.name} and its stream differ from {later.name}" if len(digests) > 1 else ""


def _digest(catalog: Catalog, shard: ShardPoint, point: Point) -> object:
    with tempfile.TemporaryDirectory(prefix="starling-") as folder:
        download(catalog, [shard], point, Path(folder))
        with replayed(Path(folder), shard) as client:
            return client.execute_command("DEBUG", "DIGEST")  # type: ignore[no-untyped-call]
