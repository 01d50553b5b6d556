"""Writes the snapshot and the stream of each shard of a restore point as an AOF."""

from __future__ import annotations

import os
import shutil
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import BinaryIO

from starling.protocol.rdb.file_records import AuxField
from starling.protocol.resp.primitives import encode_command
from starling.tools.lib.archives.catalog import Catalog
from starling.tools.lib.archives.objects import BadObjectError, checked, damage_of
from starling.tools.lib.archives.points import Point, ShardPoint, Snapshot, choose_shares
from starling.tools.lib.archives.segments import Piece
from starling.tools.lib.bulk.reading.rdb_file import RdbFile
from starling.tools.lib.console.output import out
from starling.tools.lib.console.stages import Stage
from starling.tools.lib.errors import AdminError
from starling.tools.lib.files.temporary import temporary_space
from starling.tools.lib.nodes.slots import ALL_SLOTS
from starling.tools.lib.storage.locations import CHUNK_BYTES

BASE, STREAM = "base.rdb", "stream.aof"
MANIFEST = f"file {BASE} seq 1 type b\nfile {STREAM} seq 1 type i\n"


def download_chosen(
    catalog: Catalog,
    choose: Callable[[], Point],
    folder: Path,
    slots_of: Callable[[Point], frozenset[int]] = lambda _: ALL_SLOTS,
    meanwhile: Callable[[Point], None] = lambda _: None,
) -> Point:
    """Downloads the shards that have some of the slots, and returns their point.

    After damage, it chooses again. See download() for `meanwhile`.
    """
    while True:
        point = choose()
        slots = slots_of(point)
        try:
            shards = [each.shard for each in choose_shares(point.shards) if each.slots & slots]
            download(catalog, shards, point, folder, meanwhile)
            return point
        except BadObjectError as error:
            catalog.note(error)
            if choose() == point:
                raise
        for each in folder.iterdir():
            if each.is_dir():
                shutil.rmtree(each)
            else:
                each.unlink()


def download(
    catalog: Catalog,
    shards: Sequence[ShardPoint],
    point: Point,
    folder: Path,
    meanwhile: Callable[[Point], None] = lambda _: None,
) -> None:
    """Writes each shard's AOF, up to its offset, into a folder named after its stream.

    It fetches everything first, so that retention has little time to delete what a slow restore needs.
    A snapshot's SHA-256 can take longer than its download. So `meanwhile` can already work on the files,
    while threads check them. If one is damaged, BadObjectError replaces its result or its error.
    """
    checks: list[Future[None]] = []
    # The files are closed first, which ends the threads after an interruption.
    with ThreadPoolExecutor(os.process_cpu_count()) as pool, ExitStack() as stack:

        def check(snapshot: Snapshot, path: Path) -> None:
            checks.append(pool.submit(_check, snapshot, stack.enter_context(path.open("rb"))))

        try:
            _fetch(catalog, shards, point, folder, check)
            meanwhile(point)
        except Exception:
            _await_all(checks)
            raise
        _await_all(checks)


def _check(snapshot: Snapshot, file: BinaryIO) -> None:
    for _ in checked(snapshot.name, iter(partial(file.read, CHUNK_BYTES), b""), snapshot.sha256):
        pass


def _await_all(checks: Sequence[Future[None]]) -> None:
    for each in checks:
        each.result()


def _fetch(
    catalog: Catalog,
    shards: Sequence[ShardPoint],
    point: Point,
    folder: Path,
    check: Callable[[Snapshot, Path], None],
) -> None:
    snapshots = {each.stream: each.snapshot for each in shards if each.snapshot is not None}
    first = min(each.first for each in snapshots.values())
    sizes = [each.size for each in catalog.extents if each.last >= first and each.first <= point.number]
    with (
        Stage(out, "downloading", sum(sizes) + sum(each.size for each in snapshots.values())) as stage,
        ExitStack() as stack,
    ):
        files = {}
        for name, snapshot in snapshots.items():
            (aof := folder / name / "aof").mkdir(parents=True)
            with (aof / BASE).open("wb") as base:
                for chunk in catalog.objects.chunks(snapshot.name):
                    with temporary_space("the archive's snapshots"):
                        stage.bytes += base.write(chunk)
            check(snapshot, aof / BASE)
            (aof / "node.aof.manifest").write_text(MANIFEST)
            files[name] = file = stack.enter_context((aof / STREAM).open("wb"))
            file.write(encode_command([b"SELECT", _stream_database(aof / BASE)]))
        for size in write_streams(catalog, shards, point, files):
            stage.bytes += size


def write_streams(
    catalog: Catalog, shards: Sequence[ShardPoint], point: Point, files: Mapping[str, BinaryIO]
) -> Iterator[int]:
    """Appends each shard's stream after its snapshot to its file. Yields the size of each object it reads."""
    snapshots = {each.stream: each.snapshot for each in shards if each.snapshot is not None}
    streams = {name: _StreamFile(files[name], each) for name, each in snapshots.items()}
    for extent, whole in catalog.read(min(each.first for each in snapshots.values()), point.number):
        with damage_of(extent.name), temporary_space("the archive's streams"):
            for piece in whole.pieces(point.serial):
                if piece.stream in streams:
                    streams[piece.stream].write(piece)
        yield extent.size
    for each in shards:
        streams[each.stream].cut(each.state.offset)


def _stream_database(path: Path) -> bytes:
    """Returns the database in which the stream after a snapshot begins."""
    for part in RdbFile(path).parts():
        if not isinstance(part, AuxField):
            break
        if part.name == b"repl-stream-db" and part.value.isdigit():
            return part.value
    return b"0"


class _StreamFile:
    """The stream after a snapshot."""

    def __init__(self, file: BinaryIO, snapshot: Snapshot) -> None:
        self._file = file
        self._start = self._end = snapshot.offset

    def write(self, piece: Piece) -> None:
        """A piece beyond the end has writes that a failover has lost, or follows a hole that cut() finds."""
        if piece.offset <= self._end:
            self.cut(piece.offset)
            self._end += self._file.write(memoryview(piece.data)[self._end - piece.offset :])

    def cut(self, offset: int) -> None:
        offset = max(offset, self._start)
        if offset > self._end:
            raise AdminError(f"the archive is damaged: a stream lacks the bytes before offset {offset}")
        if offset < self._end:
            self._file.truncate(self._file.seek(self._file.tell() - (self._end - offset)))
            self._end = offset
