"""Reads an RDB file from disk in bounded memory."""

from __future__ import annotations

import hashlib
import os
import stat
import tempfile
import weakref
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from typing import IO, BinaryIO, TypeAlias

import starling.cluster.store.values.types  # noqa: F401 - importing it declares the value types
from starling.protocol.checksum import crc64
from starling.protocol.keyslot import key_slot
from starling.protocol.rdb import codes, versions
from starling.protocol.rdb.errors import CorruptFile, CorruptPayload, UnsupportedFile, UnsupportedKey
from starling.protocol.rdb.file_reader import FileReader
from starling.protocol.rdb.file_records import AuxField, FunctionLibrary, KeyRecord
from starling.protocol.rdb.footer import CHECKSUM_BYTES, CHECKSUM_SINCE
from starling.tools.lib.bulk.indexes.strings import IndexStrings
from starling.tools.lib.bulk.reading.large_key import LargeKey, encode_length, large_key_at
from starling.tools.lib.errors import AdminError
from starling.tools.lib.files.gzipped import DamagedGzipError, is_gzipped, read_chunks
from starling.tools.lib.files.temporary import discard, temporary_space

_CHUNK_BYTES = 64 << 10
_LARGE_BYTES = 128 << 10
"""A value that takes more of the file is read in pieces. Decoding can multiply its size by a hundred."""

Part: TypeAlias = KeyRecord | LargeKey | UnsupportedKey | FunctionLibrary | AuxField


class UnreadableFileError(AdminError):
    """An RDB file is damaged, or has a format that Starling does not know."""

    def __init__(self, path: Path, reason: str) -> None:
        super().__init__(f"{path}: {reason}")
        self.reason = reason


def _check_header(path: Path, start: bytes) -> None:
    if start.startswith(versions.COMPRESSED_MAGIC):
        raise UnreadableFileError(path, versions.COMPRESSED)
    if len(start) < versions.HEADER_BYTES or not versions.may_be_header(start[: versions.HEADER_BYTES]):
        raise UnreadableFileError(path, "not an RDB file")


def _expand(path: Path, out: IO[bytes]) -> None:
    """Writes the content of a gzipped RDB file to `out`. Raises AdminError."""
    try:
        for chunk in read_chunks(path, 16 * _CHUNK_BYTES):
            if not out.tell():
                _check_header(path, chunk)
            with temporary_space(f"the content of {path}"):
                out.write(chunk)
                out.flush()
    except DamagedGzipError as error:
        raise UnreadableFileError(path, str(error)) from error
    except OSError as error:
        raise AdminError(f"cannot decompress {path}: {error}") from error


class RdbFile:
    """An RDB file that can be read several times. Its checksum is left to check().

    `offset` is how far the current pass has come. `skipped_modules` names the module data that belongs to no
    key, such as search indexes. `relaxed` accepts unknown RDB versions.

    Large values need random access, so a gzipped file is expanded into an anonymous temporary file, to which
    `size` and `offset` then refer.
    """

    def __init__(self, path: Path) -> None:
        status = path.stat()
        if not stat.S_ISREG(status.st_mode):
            raise UnreadableFileError(path, "not a regular file")
        self.path = path
        self.size = status.st_size
        self.offset = 0
        self.relaxed = False
        self.skipped_modules: set[str] = set()
        self.index_strings = IndexStrings()
        self._identity = _identity(status)
        self._expanded: IO[bytes] | None = None
        if is_gzipped(path):
            with temporary_space(f"the content of {path}"):
                self._expanded = tempfile.TemporaryFile()  # noqa: SIM115 - lives as long as this object
            weakref.finalize(self, discard, self._expanded)
            _expand(path, self._expanded)
            self.size = self._expanded.tell()

    def _open(self) -> BinaryIO:
        file = (
            self.path.open("rb")
            if self._expanded is None
            else os.fdopen(os.dup(self._expanded.fileno()), "rb")
        )
        file.seek(0)
        return file

    def checked_sha256(self) -> str:
        """Runs check(), and returns the SHA-256."""
        digest = hashlib.sha256()
        self.check(digest.update)
        return digest.hexdigest()

    def check(self, on_chunk: Callable[[bytes], None] = lambda _: None) -> None:
        """Raises UnreadableFileError unless the RDB header and CRC are right."""
        crc, tail = 0, b""
        with self._open() as file:
            header = file.read(versions.HEADER_BYTES)
            _check_header(self.path, header)
            file.seek(0)
            while chunk := file.read(16 * _CHUNK_BYTES):
                on_chunk(chunk)
                data = tail + chunk
                crc, tail = crc64(data[:-CHECKSUM_BYTES], crc), data[-CHECKSUM_BYTES:]
        # A file that was saved with `rdbchecksum no` ends in zeros.
        if int(header[-3:]) >= CHECKSUM_SINCE and int.from_bytes(tail, "little") not in (0, crc):
            raise UnreadableFileError(
                self.path, "wrong RDB checksum: the file is damaged, truncated or an AOF"
            )

    def parts(self) -> Iterator[Part]:
        """Yields the records of the file. A LargeKey can be read only until the next part is taken.

        Raises UnreadableFileError.
        """
        with self._open() as file:
            if self._expanded is None and _identity(os.fstat(file.fileno())) != self._identity:
                raise UnreadableFileError(self.path, "the file has changed since it was checked")
            try:
                yield from self._parts(file)
            except UnsupportedFile as error:
                raise UnreadableFileError(self.path, error.reason) from error
            except (CorruptFile, CorruptPayload) as error:
                reason = error.reason if isinstance(error, CorruptFile) else error
                raise UnreadableFileError(
                    self.path, f"damaged near offset {self.offset}: {reason}"
                ) from error

    def _parts(self, file: BinaryIO) -> Iterator[Part]:
        unsupported: list[UnsupportedKey] = []
        header = file.read(versions.HEADER_BYTES)
        new_reader = partial(
            FileReader,
            checksum=False,
            relaxed=self.relaxed,
            on_unsupported=unsupported.append,
            on_module_string=self.index_strings.add,
        )
        reader = new_reader()
        reader.feed(header)
        base = self.offset = 0  # `base` is the file offset that corresponds to the reader's offset 0.
        position = len(header)  # tell() is a system call.
        while not reader.is_done:
            if chunk := file.read(_CHUNK_BYTES):
                position += len(chunk)
                reader.feed(chunk)
            else:
                reader.end()
            yield from reader.parts()
            yield from unsupported
            unsupported.clear()
            self.skipped_modules.update(reader.skipped_modules)
            self.offset = base + reader.offset
            if reader.is_done or position - self.offset <= _LARGE_BYTES:
                continue
            if large := large_key_at(file.fileno(), header, self.offset, reader.database):
                large.producers, large.on_read = reader.pending_producers, partial(setattr, self, "offset")
                if key_slot(large.key) not in reader.importing_slots:
                    yield large
                self.offset = position = file.seek(large.end())
                # Continue after the large value with a new reader that is in the same database.
                start = header + bytes((codes.SELECT,)) + encode_length(reader.database)
                before, base = reader, self.offset - len(start)
                reader = new_reader()
                reader.importing_slots, reader.templates = before.importing_slots, before.templates
                reader.feed(start)
        if self.offset < self.size:
            raise CorruptPayload("bytes left over after the end")


def _identity(status: os.stat_result) -> tuple[int, int, int]:
    return status.st_ino, status.st_size, status.st_mtime_ns
