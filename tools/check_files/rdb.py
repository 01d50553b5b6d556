"""Implements `starling check-rdb`, which checks an RDB file and reports in the format of redis-check-rdb."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path

import starling.cluster.store.values.types  # noqa: F401 - importing it declares the value types
from starling.protocol.aof_trailers import SEED_FIELD
from starling.protocol.integers import parse_integer
from starling.protocol.rdb.errors import BytesLeftOver, CorruptFile, UnsupportedFile, UnsupportedKey
from starling.protocol.rdb.file_reader import FileReader
from starling.protocol.rdb.file_records import AuxField, FilePart, KeyRecord
from starling.protocol.rdb.footer import CHECKSUM_SINCE
from starling.protocol.rdb.versions import is_known
from starling.tools.lib.files.gzipped import DamagedGzipError, read_chunks

Report = Callable[[str], None]

PART_BYTES = 1 << 20
UNSUPPORTED_SHOWN_MAX = 100
_UNCHECKED = "RDB file was saved with checksum disabled: no check performed."


@dataclass
class RdbFindings:
    """The result of checking a file. `end` is the offset just past the RDB data; `error` is set if it is
    corrupt, or to an UnsupportedFile if Starling cannot load it. `unsupported` counts the keys to blame.
    `created_s` is the Unix time of the snapshot, or 0.
    """

    end: int = 0
    keys: int = 0
    expires: int = 0
    expired: int = 0
    unsupported: int = 0
    error: CorruptFile | None = None
    created_s: int = 0
    seed_field: bytes = b""


def check_rdb(path: Path, now_ms: int, report: Report, *, allow_trailing_data: bool = False) -> RdbFindings:
    """Reads a whole RDB file, which may be gzipped, and reports its contents. Raises OSError.

    With `allow_trailing_data`, bytes may follow the RDB data, as commands do in an AOF with an RDB preamble.
    """
    found = RdbFindings()

    def note_unsupported(refusal: UnsupportedKey) -> None:
        found.error = found.error or refusal
        found.unsupported += 1
        if found.unsupported <= UNSUPPORTED_SHOWN_MAX:
            report(f"[offset {refusal.offset}] {refusal.reason}")

    reader = FileReader(relaxed=True, on_unsupported=note_unsupported, keeps_importing=True)
    report(f"[offset 0] Checking RDB file {path}")
    try:
        with closing(read_chunks(path, PART_BYTES)) as chunks:
            _count(_parts(reader, chunks), found, now_ms, report)
            found.end = reader.offset
            # Asking for more also verifies the footer of a gzip file.
            if not allow_trailing_data and (reader.rest() or next(chunks, b"")):
                found.error = BytesLeftOver(reader.offset)
        if reader.version >= CHECKSUM_SINCE:
            report(f"[offset {found.end}] {'Checksum OK' if reader.has_checksum else _UNCHECKED}")
    except DamagedGzipError as error:
        found.error = CorruptFile(reader.offset, str(error))
    except UnsupportedKey as refusal:
        note_unsupported(refusal)
        report("[info] the rest of the file cannot be checked, because the layout of this type is unknown")
    except CorruptFile as error:
        found.error = error
    _conclude(found, report)
    if not is_known(reader.version):
        report(f"[info] RDB version {reader.version} is unknown: loading needs `rdb-version-check relaxed`")
    for name in reader.skipped_modules:
        report(f"[info] module data of type {name} belongs to no key, and is skipped on loading")
    if reader.importing_slots:
        report(f"[info] {len(reader.importing_slots)} slots were being imported; their keys are skipped")
    return found


def _parts(reader: FileReader, chunks: Iterator[bytes]) -> Iterator[FilePart]:
    while not reader.is_done:
        if data := next(chunks, b""):
            reader.feed(data)
        else:
            reader.end()
        yield from reader.parts()


def _count(parts: Iterator[FilePart], found: RdbFindings, now_ms: int, report: Report) -> None:
    database = None
    for part in parts:
        if isinstance(part, AuxField):
            name, value = part.name.decode(errors="replace"), part.value.decode(errors="replace")
            shown = value.replace("\r\n", " ")  # The definitions of search indexes are RESP.
            report(f"AUX FIELD {name} = '{shown}'")
            if name == "ctime":
                found.created_s = parse_integer(part.value) or 0
            elif part.name == SEED_FIELD:
                found.seed_field = part.value
        elif isinstance(part, KeyRecord):
            if part.database != database:
                database = part.database
                report(f"Selecting DB ID {database}")
            found.keys += 1
            found.expires += bool(part.expire_ms)
            found.expired += 0 < part.expire_ms < now_ms


def _conclude(found: RdbFindings, report: Report) -> None:
    if found.error is None:
        report(f"[offset {found.end}] \\o/ RDB looks OK! \\o/")
    elif isinstance(found.error, UnsupportedFile):
        report("--- STARLING CANNOT LOAD THIS RDB FILE ---")
        report(f"[offset {found.error.offset}] {found.error.reason}")
        report(f"[info] {found.unsupported} keys of unsupported types")
    else:
        report("--- RDB ERROR DETECTED ---")
        report(f"[offset {found.error.offset}] {found.error.reason}")
    report(f"[info] {found.keys} keys read")
    report(f"[info] {found.expires} expires")
    report(f"[info] {found.expired} already expired")
