"""Writes the snapshot and the stream of each shard of a restore point as an AOF."""

from __future__ import annotations

import shutil
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import BinaryIO

from starling.protocol.rdb.file_records import AuxField
from starling.protocol.resp.primitives import encode_command
from starling.tools.lib.archives.catalog import Catalog
from starling.tools.lib.archives.objects import BadObjectError, damage_of
from starling.tools.lib.archives.points import Point, ShardPoint, Snapshot, choose_shares
from starling.tools.lib.archives.segments import Piece
from starling.tools.lib.bulk.reading.rdb_file import RdbFile
from starling.tools.lib.console.output import out
from starling.tools.lib.console.stages import Stage
from starling.tools.lib.errors import AdminError
from starling.tools.lib.files.temporary import temporary_space
from starling.tools.lib.nodes.slots import ALL_SLOTS

BASE, STREAM = "base.rdb", "stream.aof"
MANIFEST = f"file {BASE} seq 1 type b\nfile {STREAM} seq 1 type i\n"


def download_chosen(
    catalog: Catalog, choose: Callable[[], Point], folder: Path, slots: frozenset[int] = ALL_SLOTS
) -> Point:
    """Downloads the shards that have some of the slots, and returns their point.

    After damage, it chooses again.
    """
    while True:
        point = choose()
        try:
            shards = [each.shard for each in choose_shares(point.shards) if each.slots & slots]
            download(catalog, shards, point, folder)
            return point
        except BadObjectError as error:
            catalog.note(error)
            if choose() == point:
                raise
        for each in folder.iterdir():
            shutil.rmtree(each)


def download(catalog: Catalog, shards: Sequence[ShardPoint], point: Point, folder: Path) -> None:
    """Writes each shard's AOF, up to its offset, into a folder named after its stream.

    It fetches everything first, so that retention has little time to delete what a slow restore needs.
    """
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
                for chunk in catalog.objects.snapshot_chunks(snapshot):
                    with temporary_space("the archive's snapshots"):
                        stage.bytes += base.write(chunk)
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
