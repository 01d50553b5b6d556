"""Implements `starling archive verify`."""

from __future__ import annotations

import tempfile
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

from starling.tools.lib.archives import segments
from starling.tools.lib.archives.catalog import BadObjectError, Catalog
from starling.tools.lib.archives.download import download, read_segments
from starling.tools.lib.archives.points import ShardPoint, Snapshot, choose_shares
from starling.tools.lib.archives.temporary_node import replayed
from starling.tools.lib.console.output import out
from starling.tools.lib.console.stages import Stage


class _Arrival(NamedTuple):
    """A snapshot, and the first segment in which its stream has reached it."""

    snapshot: Snapshot
    number: int


def find_faults(catalog: Catalog) -> list[str]:
    """Reads every object that a restore point needs. If all are intact, it replays each shard."""
    arrivals = _check_segments(catalog)
    spans = [*catalog.spans()]
    snapshots = {each for span in spans for each in span.last.snapshots}
    with Stage(out, "checking snapshots", sum(each.size for each in snapshots)) as stage:
        for each in snapshots:
            with catalog.noting():
                for chunk in catalog.snapshot_chunks(each):
                    stage.bytes += len(chunk)
    for name in {each.last.shared for each in spans} - {""}:
        with catalog.noting():
            catalog.fetch_shared(name)
    faults = [*dict.fromkeys([*catalog.bad.values(), *(each.obstacle for each in spans if each.obstacle)])]
    if faults:
        return faults
    point = catalog.point_at(None)
    for shard in (each.shard for each in choose_shares(point.shards)):
        _digest(catalog, shard, point.number)
        match [each for each in arrivals.get(shard.stream, ()) if each.snapshot in snapshots]:
            case [*_, (earlier, _), (later, number)]:
                # The stream must lead from one snapshot to the next.
                at_later = replace(shard, state=replace(shard.state, offset=later.offset))
                starts = (replace(at_later, snapshot=each) for each in (earlier, later))
                if len({_digest(catalog, each, number) for each in starts}) > 1:
                    faults.append(f"{earlier.name} and its stream differ from {later.name}")
    return faults


def _check_segments(catalog: Catalog) -> dict[str, list[_Arrival]]:
    """Returns the snapshots of each stream, since the last time that it had none."""
    numbers = range(
        min((each.last.first for each in catalog.spans()), default=0), max(catalog.numbers, default=-1) + 1
    )
    sizes = [catalog.sizes.get(segments.segment_name(each), 0) for each in numbers]
    arrivals: dict[str, list[_Arrival]] = {}
    checksum = ""
    with Stage(out, "checking segments", sum(sizes)) as stage:
        for number, size, result in zip(numbers, sizes, read_segments(catalog, numbers), strict=True):
            previous, checksum = checksum, ""
            stage.bytes += size
            with catalog.noting():
                header, _, checksum = result.result()
                if previous and header.previous not in (previous, ""):
                    raise BadObjectError(
                        segments.segment_name(number), "it does not follow the segment before it"
                    )
                for each in header.shards:
                    known = arrivals.setdefault(each.stream, [])
                    if each.snapshot is None:
                        known.clear()
                    elif each.stream_end >= each.snapshot.offset and each.snapshot not in dict(known[-1:]):
                        known.append(_Arrival(each.snapshot, number))
    return arrivals


def _digest(catalog: Catalog, shard: ShardPoint, number: int) -> object:
    """The node's clock is set far back, so that no key expires meanwhile."""
    options = "--enable-debug-command", "yes", "--debug-clock-offset-ms", str(-(10**12))
    with tempfile.TemporaryDirectory(prefix="starling-") as folder:
        download(catalog, [shard], number, Path(folder))
        with replayed(Path(folder), shard, *options) as client:
            return client.execute_command("DEBUG", "DIGEST")  # type: ignore[no-untyped-call]
