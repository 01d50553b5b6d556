"""Implements `starling check-rdb`, which checks an RDB file and reports in the format of redis-check-rdb."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from starling.protocol.rdb.errors import BytesLeftOver, CorruptFile
from starling.protocol.rdb.file_reader import decode_file
from starling.protocol.rdb.file_records import AuxField, KeyRecord
from starling.protocol.rdb.footer import CHECKSUM_BYTES, CHECKSUM_SINCE

Report = Callable[[str], None]

_UNCHECKED = "RDB file was saved with checksum disabled: no check performed."


@dataclass
class RdbFindings:
    """The result of checking a file. `end` is the offset just past the RDB data; `error` is set if it is
    corrupt.
    """

    end: int = 0
    keys: int = 0
    expires: int = 0
    expired: int = 0
    error: CorruptFile | None = None


def check_rdb(path: Path, now_ms: int, report: Report, *, allow_trailing_data: bool = False) -> RdbFindings:
    """Reads a whole RDB file and reports its contents. Raises OSError.

    With `allow_trailing_data`, bytes may follow the RDB data, as commands do in an AOF with an RDB preamble.
    """
    data = path.read_bytes()
    found = RdbFindings(len(data))
    report(f"[offset 0] Checking RDB file {path}")
    database = None
    try:
        for part in decode_file(data):
            if isinstance(part, AuxField):
                name, value = part.name.decode(errors="replace"), part.value.decode(errors="replace")
                report(f"AUX FIELD {name} = '{value}'")
            elif isinstance(part, KeyRecord):
                if part.database != database:
                    database = part.database
                    report(f"Selecting DB ID {database}")
                found.keys += 1
                found.expires += bool(part.expire_ms)
                found.expired += 0 < part.expire_ms < now_ms
    except BytesLeftOver as more:
        found.end = more.offset
        found.error = None if allow_trailing_data else more
    except CorruptFile as error:
        found.error = error
    _conclude(found, data, report)
    return found


def _conclude(found: RdbFindings, data: bytes, report: Report) -> None:
    if found.error is None:
        if int(data[5:9]) >= CHECKSUM_SINCE:
            has_one = any(data[found.end - CHECKSUM_BYTES : found.end])
            report(f"[offset {found.end}] {'Checksum OK' if has_one else _UNCHECKED}")
        report(f"[offset {found.end}] \\o/ RDB looks OK! \\o/")
    else:
        report("--- RDB ERROR DETECTED ---")
        report(f"[offset {found.error.offset}] {found.error.reason}")
    report(f"[info] {found.keys} keys read")
    report(f"[info] {found.expires} expires")
    report(f"[info] {found.expired} already expired")
