"""Implements `starling check-aof`, which checks that an append only file can be loaded and can repair it."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from mmap import ACCESS_READ, mmap
from pathlib import Path
from zlib import crc32

from starling.cluster.node.os.system import sync_file
from starling.protocol.aof import ANNOTATION_BYTES_MAX, Annotation, AofReader, CorruptAof
from starling.protocol.aof_manifest import CorruptManifest, Manifest, parse_manifest
from starling.protocol.aof_trailers import parse_trailer
from starling.protocol.rdb.errors import UnsupportedFile
from starling.protocol.rdb.versions import MAGICS
from starling.tools.check_files.rdb import Report, check_rdb

PART_BYTES = 4 << 20
MANIFEST_SUFFIX = ".manifest"
Confirm = Callable[[str], bool]


class CheckFailed(Exception):
    """The AOF files cannot be loaded or cannot be repaired. The message gives the reason."""


@dataclass
class AofFindings:
    """The result of scanning one AOF file.

    The first `good_bytes` of `size_bytes` can be loaded, and `error` describes the problem after them.
    `cut_at` is the offset at which --truncate-to-timestamp cuts the file, if it has later records.
    `has_earlier` says whether data or a timestamp precedes it. Other annotations say nothing about the time.
    """

    size_bytes: int
    good_bytes: int
    error: str = ""
    cut_at: int | None = None
    has_earlier: bool = False
    ends_with_annotation: bool = False


@dataclass
class Checker:
    """Checks an AOF, and optionally truncates it.

    With `fix`, a damaged tail of the last file is truncated if the `confirm` callback returns true. With
    `until_s`, everything written after that Unix time is truncated.
    """

    report: Report
    confirm: Confirm
    now_ms: int
    fix: bool = False
    until_s: int | None = None
    _in_multi: bool = field(default=False, init=False)
    _reached_s: int = field(default=0, init=False)
    """The time of the last snapshot or timestamp in the part that is kept."""

    def check(self, path: Path) -> None:
        """Checks an AOF file, a manifest or a manifest's directory. Raises CheckFailed or OSError."""
        if path.is_dir():
            path = _manifest_in(path)
        if path.name.endswith(MANIFEST_SUFFIX) or _begins_with(path, b"file "):
            self._check_folder(path)
            return
        self.report("Start checking Old-Style AOF")
        self._check_file(path, "AOF", is_last=True)

    def _check_folder(self, path: Path) -> None:
        self.report("Start checking Multi Part AOF")
        try:
            manifest = parse_manifest(path.read_bytes())
        except CorruptManifest as error:
            where = f" at line {error.line}" if error.line else ""
            raise CheckFailed(f"{path.name}: {error.reason}{where}") from error
        if not manifest.files:
            raise CheckFailed(f"{path.name}: names no file with data")
        self._check_files(path.parent, manifest)
        self.report("All AOF files and manifest are valid")

    def _check_files(self, folder: Path, manifest: Manifest) -> None:
        for file in manifest.files:
            what = "INCR AOF"
            if file is manifest.base:
                is_rdb = _begins_with(folder / file.name, *MAGICS)
                self.report(f"Start to check BASE AOF ({'RDB' if is_rdb else 'RESP'} format).")
                what = "BASE AOF"
            elif file is manifest.increments[0]:
                self.report("Start to check INCR files.")
            self._check_file(folder / file.name, what, is_last=file is manifest.files[-1])

    def _check_file(self, path: Path, what: str, *, is_last: bool) -> None:
        found = self._examine(path)
        if is_last and self._begins_too_late(found):
            raise CheckFailed(f"AOF {path.name} has nothing before timestamp {self.until_s}, aborting...")
        if not found.size_bytes:
            self.report(f"{what} {path.name} is empty")
            return
        if found.cut_at is not None:
            self._cut_to_time(path, found.cut_at, is_last=is_last)
            return
        diff = found.size_bytes - found.good_bytes
        self.report(
            f"AOF analyzed: filename={path.name}, size={found.size_bytes}, ok_up_to={found.good_bytes}, "
            f"diff={diff}"
        )
        if not diff:
            if found.ends_with_annotation and (end := _last_changed_batch(path)):
                self.report(f"Warning: wrong checksum at offset {end}. {path.name} was edited or is damaged.")
            self.report(f"{what} {path.name} is valid")
            return
        self.report(found.error)
        if not self.fix:
            raise CheckFailed(f"AOF {path.name} is not valid. Use the --fix option to try fixing it.")
        if not is_last:
            raise CheckFailed(
                f"Failed to truncate AOF {path.name} because it is not the last file: the later files "
                "depend on it"
            )
        self._repair(path, found)

    def _repair(self, path: Path, found: AofFindings) -> None:
        size, good = found.size_bytes, found.good_bytes
        self.report(
            f"This will shrink the AOF {path.name} from {size} bytes, with {size - good} bytes, to {good} "
            "bytes"
        )
        if not self.confirm("Continue?"):
            raise CheckFailed("Aborting...")
        _truncate(path, good)
        self.report(f"Successfully truncated AOF {path.name}")

    def _begins_too_late(self, found: AofFindings) -> bool:
        """Whether the base file may hold writes from after `until_s`, which no truncation would undo."""
        if self.until_s is None:
            return False
        return self._reached_s > self.until_s or (found.cut_at is not None and not found.has_earlier)

    def _cut_to_time(self, path: Path, at: int, *, is_last: bool) -> None:
        if not is_last:
            raise CheckFailed(
                f"Failed to truncate AOF {path.name} to timestamp {self.until_s} because it is not the last "
                "file. If you insist, please delete all files after this file according to the manifest file "
                "and delete the corresponding records in manifest file manually. Then re-run check-aof."
            )
        _truncate(path, at)
        self.report(f"Successfully truncated AOF {path.name} to timestamp {self.until_s}")

    def _examine(self, path: Path) -> AofFindings:
        """Finds how much of a file can be loaded. Raises CheckFailed if its RDB preamble is corrupt."""
        size = path.stat().st_size
        position = 0
        with path.open("rb") as file:
            if _begins_with(path, *MAGICS):
                rdb = check_rdb(path, self.now_ms, self.report, allow_trailing_data=True)
                if isinstance(rdb.error, UnsupportedFile):
                    raise CheckFailed(f"Starling cannot load the RDB preamble of AOF file {path.name}.")
                if rdb.error is not None:
                    raise CheckFailed(f"RDB preamble of AOF file {path.name} is not sane, aborting.")
                self.report("RDB preamble is OK, proceeding with AOF tail...")
                position, self._reached_s = rdb.end, rdb.created_s
            file.seek(position)
            self._in_multi = False
            reader = AofReader(position)
            found = AofFindings(size, position, has_earlier=position > 0)
            try:
                while part := file.read(PART_BYTES):
                    reader.feed(part)
                    if self._walk(reader, found):
                        return found
            except CorruptAof as error:
                found.error = f"{path.name}: {error}"
                return found
        if found.good_bytes < size:
            what = (
                "Reached EOF before reading EXEC for MULTI" if reader.position == size else "Unexpected end"
            )
            found.error = f"{path.name}: {what} at offset {found.good_bytes}"
        return found

    def _walk(self, reader: AofReader, found: AofFindings) -> bool:
        """Parses the AOF records buffered in `reader`, and advances `found.good_bytes` past each complete
        command or transaction.

        Returns True if it stopped at a timestamp annotation later than `until_s`. Raises CorruptAof.
        """
        while True:
            start = reader.position
            record = reader.next()
            if record is None:
                return False
            found.ends_with_annotation = isinstance(record, Annotation)  # A value can look like a trailer.
            if not isinstance(record, Annotation):
                found.has_earlier, name = True, record[0].upper()
                self._in_multi = name == b"MULTI" or (self._in_multi and name != b"EXEC")
            elif self.until_s is not None and record.unix_s is not None:
                if record.unix_s > self.until_s:
                    found.cut_at = start
                    return True
                found.has_earlier, self._reached_s = True, record.unix_s
            if not self._in_multi:
                found.good_bytes = reader.position


def _last_changed_batch(path: Path) -> int:
    """Returns the end of the last batch whose checksum does not follow from the one before it, or 0."""
    with path.open("rb") as file, mmap(file.fileno(), 0, access=ACCESS_READ) as data:
        trailer = parse_trailer(data[-ANNOTATION_BYTES_MAX:], len(data))
        while trailer is not None and trailer.batch_start and not trailer.follows_gap:
            later, start = trailer, max(0, trailer.batch_start)
            trailer = parse_trailer(data[max(0, start - ANNOTATION_BYTES_MAX) : start], start)
            crc = trailer and crc32(data[start : later.end], trailer.crc)
            if crc != later.crc:
                return later.end
    return 0


def _manifest_in(folder: Path) -> Path:
    found = sorted(folder.glob(f"*{MANIFEST_SUFFIX}"))
    if len(found) != 1:
        raise CheckFailed(f"{folder}: {'no manifest' if not found else 'more than one manifest'} found")
    return found[0]


def _begins_with(path: Path, *prefixes: bytes) -> bool:
    with path.open("rb") as file:
        return file.read(max(map(len, prefixes))).startswith(prefixes)


def _truncate(path: Path, size: int) -> None:
    with path.open("r+b") as file:
        file.truncate(size)
        sync_file(file.fileno())
