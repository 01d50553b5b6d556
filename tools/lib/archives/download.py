"""Writes the snapshot and the stream of each shard of a restore point as an AOF."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path
from typing import BinaryIO

from starling.protocol.rdb.file_records import AuxField
from starling.protocol.resp.primitives import encode_command
from starling.tools.lib.archives import segments
from starling.tools.lib.archives.catalog import BadObjectError, Catalog
from starling.tools.lib.archives.points import ShardPoint, Snapshot
from starling.tools.lib.archives.segments import Header, Piece
from starling.tools.lib.bulk.reading.rdb_file import RdbFile
from starling.tools.lib.console.output import out
from starling.tools.lib.console.stages import Stage
from starling.tools.lib.errors import AdminError
from starling.tools.lib.files.temporary import temporary_space

BASE, STREAM = "base.rdb", "stream.aof"
_MANIFEST = f"file {BASE} seq 1 type b\nfile {STREAM} seq 1 type i\n"
_READERS = 8
_READ_AHEAD_BYTES = 16 << 20


def read_segments(
    catalog: Catalog, numbers: Sequence[int]
) -> Iterator[Future[tuple[Header, list[Piece], str]]]:
    """Reads ahead, because a day has tens of thousands of segments."""
    pending: deque[tuple[Future[tuple[Header, list[Piece], str]], int]] = deque()
    with ThreadPoolExecutor(_READERS) as pool:
        for number in numbers:
            size = catalog.sizes.get(segments.segment_name(number), 0)
            while pending and (
                len(pending) > 2 * _READERS or size + sum(each[1] for each in pending) > _READ_AHEAD_BYTES
            ):
                yield pending.popleft()[0]
            pending.append((pool.submit(catalog.segment, number), size))
        yield from (each[0] for each in pending)


def download(catalog: Catalog, shards: Sequence[ShardPoint], last: int, folder: Path) -> None:
    """Writes each shard's AOF, up to its offset in the segment `last`, into a folder named after its stream.

    It fetches everything first, so that retention has little time to delete what a slow restore needs.
    """
    snapshots = {each.stream: each.snapshot for each in shards if each.snapshot is not None}
    numbers = range(min(each.first for each in snapshots.values()), last + 1)
    sizes = [catalog.sizes.get(segments.segment_name(each), 0) for each in numbers]
    with (
        Stage(out, "downloading", sum(sizes) + sum(each.size for each in snapshots.values())) as stage,
        ExitStack() as stack,
    ):
        files, previous = {}, ""
        for name, snapshot in snapshots.items():
            (folder / name / "aof").mkdir(parents=True)
            with (folder / name / "aof" / BASE).open("wb") as base:
                for chunk in catalog.snapshot_chunks(snapshot):
                    with temporary_space("the archive's snapshots"):
                        stage.bytes += base.write(chunk)
            files[name] = _StreamFile(
                stack.enter_context((folder / name / "aof" / STREAM).open("wb")), snapshot, folder / name
            )
        for number, size, result in zip(numbers, sizes, read_segments(catalog, numbers), strict=True):
            header, pieces, checksum = result.result()
            if previous and header.previous != previous:
                raise BadObjectError(
                    segments.segment_name(number), "it does not follow the segment before it"
                )
            for piece in pieces:
                if piece.stream in files and number >= snapshots[piece.stream].first:
                    files[piece.stream].write(piece)
            stage.bytes, previous = stage.bytes + size, checksum
        for each in shards:
            files[each.stream].cut(each.state.offset)


class _StreamFile:
    """The stream after a snapshot, which begins in the snapshot's database."""

    def __init__(self, file: BinaryIO, snapshot: Snapshot, folder: Path) -> None:
        (folder / "aof" / "node.aof.manifest").write_text(_MANIFEST)
        database = b"0"
        for part in RdbFile(folder / "aof" / BASE).parts():
            if not isinstance(part, AuxField):
                break
            database = part.value if part.name == b"repl-stream-db" and part.value.isdigit() else database
        self._file, self._offset = file, snapshot.offset
        self._start = file.write(encode_command([b"SELECT", database]))

    def write(self, piece: Piece) -> None:
        self.cut(piece.offset)
        with temporary_space("the archive's streams"):
            self._file.write(memoryview(piece.data)[max(0, self._offset - piece.offset) :])

    def cut(self, offset: int) -> None:
        size = self._start + max(0, offset - self._offset)
        if size > self._file.tell():
            raise AdminError(f"the archive is damaged: a stream lacks the bytes before offset {offset}")
        if size < self._file.tell():
            self._file.truncate(self._file.seek(size))
