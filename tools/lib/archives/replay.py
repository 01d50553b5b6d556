"""Turns a restore point into RDB files. A temporary node loads each shard's part as its AOF."""

from __future__ import annotations

import os
import signal
import subprocess
import tempfile
import time
from collections import deque
from collections.abc import Iterator, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from functools import partial
from itertools import chain
from pathlib import Path
from typing import Any, BinaryIO

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

from starling.cluster.node.config.secret_sources import VARIABLES
from starling.cluster.node.os.system import signal_on_parent_death
from starling.protocol.keyslot import key_slot
from starling.protocol.rdb.file_records import AuxField, FunctionLibrary
from starling.protocol.resp.primitives import encode_command
from starling.tools.lib.archives import segments
from starling.tools.lib.archives.catalog import BadObjectError, Catalog
from starling.tools.lib.archives.points import ShardPoint, Share, Snapshot
from starling.tools.lib.archives.segments import Header, Piece
from starling.tools.lib.bulk.reading.inputs import InputFile
from starling.tools.lib.bulk.reading.rdb_file import RdbFile
from starling.tools.lib.client.waiting import sleep_unless
from starling.tools.lib.console.output import out
from starling.tools.lib.console.stages import Stage
from starling.tools.lib.errors import AdminError
from starling.tools.lib.files.temporary import temporary_space
from starling.tools.lib.local.processes import NODE_COMMAND

_BASE, _STREAM = "base.rdb", "stream.aof"
_MANIFEST = f"file {_BASE} seq 1 type b\nfile {_STREAM} seq 1 type i\n"
_START_S = 120
_READERS = 8
_READ_AHEAD_BYTES = 16 << 20
_SOCKET_FOLDER_BYTES_MAX = 80
"""The path of a Unix socket has about 100 bytes at most."""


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
            with (folder / name / "aof" / _BASE).open("wb") as base:
                for chunk in catalog.snapshot_chunks(snapshot):
                    with temporary_space("the archive's snapshots"):
                        stage.bytes += base.write(chunk)
            files[name] = _StreamFile(
                stack.enter_context((folder / name / "aof" / _STREAM).open("wb")), snapshot, folder / name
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
        for part in RdbFile(folder / "aof" / _BASE).parts():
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


@contextmanager
def replayed(folder: Path, shard: ShardPoint, *options: str) -> Iterator[redis.Redis]:
    """Yields a connection to a node that has loaded what download() has written for a shard."""
    folder /= shard.stream
    arguments = (
        f"--port 0 --appendonly yes --appenddirname aof --appendfilename node.aof "
        f"--auto-aof-rewrite-percentage 0 --databases {int(shard.state.databases)} --logfile node.log "
        f"--proto-max-bulk-len {1 << 40} --rdbcompression no --appendfsync everysec"
    )
    command = [*NODE_COMMAND, *arguments.split(), "--save", "", *options, "--unixsocket"]
    short = folder if len(bytes(folder)) < _SOCKET_FOLDER_BYTES_MAX else "/tmp"
    with (
        tempfile.TemporaryDirectory(dir=short) as private,
        subprocess.Popen(
            [*command, path := f"{private}/socket"],
            cwd=folder,
            env={name: value for name, value in os.environ.items() if name not in VARIABLES.values()},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            preexec_fn=partial(signal_on_parent_death, signal.SIGKILL),
        ) as node,
        closing(
            redis.Redis(unix_socket_path=path, socket_timeout=None, retry=Retry(NoBackoff(), 0))
        ) as client,
    ):
        try:
            _await_load(node, client, folder, shard)
            yield client
        except redis.RedisError as error:
            raise AdminError(
                f"the replay of {shard.address} failed: {error}{_last_log_line(folder)}"
            ) from error
        finally:
            node.kill()


def _await_load(node: subprocess.Popen[bytes], client: redis.Redis, folder: Path, shard: ShardPoint) -> None:
    total_bytes = sum(each.stat().st_size for each in (folder / "aof").iterdir())
    with Stage(out, f"replaying {shard.address}", total_bytes) as stage:
        deadline_s = time.monotonic() + _START_S
        while node.poll() is None:
            try:
                fields = client.info("persistence")
                if not fields["loading"]:
                    return
                stage.bytes = fields["loading_loaded_bytes"]
            except redis.ConnectionError:
                if time.monotonic() > deadline_s:
                    raise
            sleep_unless(lambda: node.poll() is not None, 0.02)
        raise AdminError(
            f"the replay of {shard.address} failed{_last_log_line(folder) or '. It may lack memory'}"
        )


def _last_log_line(folder: Path) -> str:
    path = folder / "node.log"
    lines = path.read_text(errors="replace").splitlines() if path.exists() else []
    return next((f": {line.partition(' # ')[2]}" for line in reversed(lines[-2:]) if " # " in line), "")


def restore_files(catalog: Catalog, point: Header, shares: Sequence[Share], folder: Path) -> list[InputFile]:
    """It needs the memory of one shard at a time."""
    download(catalog, [each.shard for each in shares], point.number, folder)
    files: dict[str, InputFile] = {}
    libraries: set[str] = set()
    for share in shares:
        with replayed(folder, share.shard) as client:
            # A library that is being replaced can differ between shards, so the first one's counts.
            names = {_library_name(each) for each in client.function_list()}
            for name in names & libraries:
                client.function_delete(name)
            libraries |= names
            client.save()
        for name in (_BASE, _STREAM):
            (folder / share.shard.stream / "aof" / name).unlink()
        path = (folder / share.shard.stream / "dump.rdb").rename(folder / f"{share.shard.stream}.rdb")
        files[share.shard.stream] = InputFile(RdbFile(path), owned=share.slots, has_indexes=not files)
    for share in shares:
        files[share.shard.stream].skipped = _left_to_sources(share, files)
    return [*files.values()]


def _library_name(library: Any) -> str:
    fields = library if isinstance(library, dict) else dict(zip(library[::2], library[1::2], strict=True))
    return str(fields[b"library_name"], "ascii")


def _left_to_sources(share: Share, files: dict[str, InputFile]) -> set[bytes]:
    """Of a slot that is moving here, the source's keys count, and so do its deletions that are in doubt."""
    keys: set[bytes] = set()
    for source in {each.stream: each for each in share.arriving.values()}.values():
        parts = (
            each
            for each in files[source.stream].rdb.parts()
            if not isinstance(each, AuxField | FunctionLibrary)
        )
        held = chain((each.key for each in parts), (each.encode("latin-1") for each in source.state.in_doubt))
        keys.update(key for key in held if share.arriving.get(key_slot(key)) is source)
    return keys
