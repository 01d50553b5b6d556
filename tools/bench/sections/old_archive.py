"""Measures the tools on a generated archive of a week, in a storage that takes 50 ms for each request.

Run as a program, it is the `starling` command with that delay.
"""

from __future__ import annotations

import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import partial
from pathlib import Path
from random import Random
from typing import Any

import psutil

from starling.protocol.resp.primitives import encode_command
from starling.tools.bench.harness.results import Plan, Reading, Rows, run_rounds
from starling.tools.bench.harness.servers import STARLING, RunningServer, running, server_folder
from starling.tools.lib.archives import names, segments
from starling.tools.lib.archives.catalog import now_ms, open_catalog, show_time
from starling.tools.lib.archives.objects import Objects
from starling.tools.lib.archives.points import Point
from starling.tools.lib.archives.segments import Builder, Piece
from starling.tools.lib.client.waiting import wait_until
from starling.tools.lib.errors import AdminError
from starling.tools.lib.local.cluster import HOST
from starling.tools.lib.storage.locations import Folder

_CLI = (sys.executable, "-P", "-m", "starling.tools.bench.sections.old_archive")
_REQUEST_S = 0.05
_PAGE = 1000
_DAY_S = 86_400
_WRITES_PER_S, _KEYS = 10, 10_000
_STEADY_S = 30
_TIMEOUT_S = 600


def run_old_archive(plan: Plan, seconds: int = 7 * _DAY_S) -> Rows:
    with running(STARLING) as server:
        yield from run_rounds(replace(plan, rounds=1), [server], partial(_measure, seconds))


def _measure(seconds: int, server: RunningServer) -> list[Reading]:
    with server_folder() as folder:
        _record(server, folder / "first", 0)
        start_ms = _generate(folder / "first", archive := folder / "week", seconds)
        # The last second before a snapshot has the longest stream.
        second = min(seconds, 4 * _DAY_S) - 10
        with running(STARLING) as target:
            at = show_time(start_ms + 1000 * second)
            restore_s = _timed(
                "restore", f"{HOST}:{target.port}", archive, "--at", at, "--match", "second", "--yes"
            )
            if target.client.call("GET", "second") != b"%d" % second:
                raise AdminError("the restore has the wrong value")
        list_s = _timed("archive", "list", archive)
        start_s, memory = _record(server, archive, _STEADY_S * seconds / (7 * _DAY_S))
    return [
        Reading("From the archiver's start to a stored restore point", start_s * 1000, " ms"),
        Reading("The archiver's memory", memory / 1e6, " MB"),
        Reading("archive list", list_s * 1000, " ms"),
        Reading("Restore of one key", restore_s * 1000, " ms"),
    ]


def _timed(*arguments: object) -> float:
    start_s = time.monotonic()
    done = subprocess.run([*_CLI, *map(str, arguments)], capture_output=True, text=True, timeout=_TIMEOUT_S)
    if done.returncode:
        raise AdminError(f"{arguments[0]} failed: {done.stderr.strip()}")
    return time.monotonic() - start_s


def _record(server: RunningServer, folder: Path, duration_s: float) -> tuple[float, int]:
    """Returns the time until the server hears of a stored restore point, and the archiver's most memory."""

    def missing() -> str:
        return "" if b"archive_status:ok" in server.client.call("INFO") else "none is stored"

    server.client.call("REPLCONF", "archive-point", "off")
    start_s, memory = time.monotonic(), 0
    command = [*_CLI, "archive", "run", f"{HOST}:{server.port}", str(folder), "--interval", "100ms"]
    with subprocess.Popen(command, stdout=subprocess.DEVNULL) as process:
        try:
            wait_until("a restore point", missing, _TIMEOUT_S)
            took_s = time.monotonic() - start_s
            while time.monotonic() < start_s + took_s + duration_s:
                server.client.call("INCR", "counter")
                memory = max(memory, psutil.Process(process.pid).memory_info().rss)
                time.sleep(0.1)
        finally:
            process.terminate()
    return took_s, memory


def _generate(model: Path, folder: Path, seconds: int) -> int:
    """Writes the objects that an archiver would have left by now, and returns the time of second 0."""
    catalog = open_catalog(Folder(model))
    point, objects = catalog.point_at(None), Objects(Folder(folder), catalog.objects.identity)
    snapshot = point.shards[0].snapshot
    assert snapshot is not None
    objects.describe()
    data = b"".join(catalog.objects.snapshot_chunks(snapshot))
    start_ms, rng, offset, builder = now_ms() - 1000 * seconds, Random(1), 0, Builder()
    ends = set(_object_ends(seconds))
    for second in range(1, seconds + 1):
        if second % _DAY_S == 1:
            snapshot = replace(snapshot, name=names.snapshot_name(second, "t"), offset=offset, first=second)
            objects.create(snapshot.name, data)
        writes = [
            (b"key:%d" % rng.randrange(_KEYS), rng.randbytes(50).hex().encode())
            for _ in range(_WRITES_PER_S - 1)
        ]
        stream = b"".join(encode_command([b"SET", *each]) for each in (*writes, (b"second", b"%d" % second)))
        piece, offset = Piece(point.shards[0].stream, offset, stream), offset + len(stream)
        state = replace(point.shards[0].state, offset=offset)
        shard = replace(point.shards[0], state=state, snapshot=snapshot, stream_id="gone", stream_end=offset)
        builder.add_point(_point_at(replace(point, shards=[shard]), second, start_ms), [piece])
        if second in ends:
            whole = builder.finish(objects.identity, "")
            objects.create(names.segments_name(segments.decode_summary(whole).first, second), whole)
            builder = Builder()
    return start_ms


def _point_at(point: Point, second: int, start_ms: int) -> Point:
    point.serial = point.number = second
    point.time_ms, point.uptime_ms, point.interval_ms = start_ms + 1000 * second, 1000 * second, 1000
    point.run, point.needs, point.is_final = point.first, point.first, False
    return point


def _object_ends(seconds: int) -> Iterator[int]:
    for size in (*names.BLOCKS[::-1], 1):
        larger = [each for each in names.BLOCKS if each > size]
        start = names.block_start(seconds, larger[0]) if larger else 1
        yield from range(start + size - 1, seconds + (size == 1), size)


def _delayed(method: Callable[..., Any]) -> Callable[..., Any]:
    def call(*arguments: Any) -> Any:
        result = method(*arguments)
        time.sleep(_REQUEST_S * (1 + (len(result) // _PAGE if isinstance(result, dict) else 0)))
        return result

    return call


if __name__ == "__main__":
    from runpy import run_module

    for name in ("create", "read", "entries", "delete"):
        setattr(Folder, name, _delayed(getattr(Folder, name)))
    run_module("starling.tools.cli", run_name="__main__")
