"""Implements `starling check-aof`, which checks that an append only file can be loaded and can repair it."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from zlib import crc32

from starling.cluster.node.os.file_calls import OsFileCalls
from starling.cluster.node.os.files import OsFiles
from starling.cluster.node.persistence.aof.synced_end import SUFFIX, missing_bytes
from starling.protocol.aof import Annotation, AofReader, CorruptAof
from starling.protocol.aof_check import Edit, Verdict, cut_names, examine, finish
from starling.protocol.aof_manifest import CorruptManifest, Manifest, file_named, parse_manifest
from starling.protocol.aof_trailers import CHECKSUM, REPAIRED, checksum_line, crc_after, crc_after_rdb
from starling.protocol.rdb.errors import UnsupportedFile
from starling.protocol.rdb.versions import MAGICS
from starling.tools.check_files.aof_listing import (
    MANIFEST_SUFFIX,
    bytes_of,
    increment_after,
    rebuilt_manifest,
)
from starling.tools.check_files.aof_repair import Draft, repair_step, restore_rdb_byte
from starling.tools.check_files.rdb import RdbFindings, Report, check_rdb
from starling.tools.lib.files.durable import sync_folder, write_file

_RDB_CHECKSUM_BYTES = 8
_USE_FIX = "is not valid. Use the --fix option to try fixing it."
Confirm = Callable[[str], bool]


class CheckFailed(Exception):
    """The AOF files cannot be loaded or cannot be repaired. The message gives the reason."""


@dataclass
class Checker:
    """Checks an AOF, and optionally changes it. Bytes that it replaces or removes are kept in another file.

    With `fix`, each damaged file is repaired (aof_repair.py) if the `confirm` callback returns true. With
    `until_s`, everything written after that Unix time is truncated.
    """

    report: Report
    confirm: Confirm
    now_ms: int
    fix: bool = False
    until_s: int | None = None
    _reached_s: int = field(default=0, init=False)
    """The time of the last snapshot or timestamp in the part that is kept."""

    def check(self, path: Path) -> None:
        """Checks an AOF file, a manifest or a manifest's directory. Raises CheckFailed or OSError."""
        path = _manifest_in(path) if path.is_dir() else _manifest_of(path) or path
        if path.name.endswith(MANIFEST_SUFFIX) or _begins_with(path, b"file "):
            self._check_folder(path)
            return
        self.report("Start checking Old-Style AOF")
        self._check_file(path, "AOF", None, is_last=True)

    # The manifest

    def _check_folder(self, path: Path) -> None:
        self.report("Start checking Multi Part AOF")
        try:
            manifest = _read_manifest(path)
        except CheckFailed as failure:
            manifest = self._rebuild(path, str(failure))
        crc = self._check_files(path.parent, manifest)
        if not manifest.increments and (unlisted := increment_after(path, crc)):
            self._check_files(path.parent, self._rebuild(path, f"{path.name}: does not list {unlisted.name}"))
        self._check_end(path, manifest)
        self.report("All AOF files and manifest are valid")

    def _check_end(self, path: Path, manifest: Manifest) -> None:
        record = path.with_name(path.name.removesuffix(MANIFEST_SUFFIX) + SUFFIX)
        paths = [str(path.parent / each.name) for each in manifest.files]
        if missing := missing_bytes(OsFiles(), str(record), paths):
            name = manifest.files[-1].name
            self.report(f"{name}: lacks at least {missing} bytes that were fsynced")
            if not self.fix:
                raise CheckFailed(f"AOF {name} {_USE_FIX}")
            self._ask(f"accept {name} without those writes")
            _remove_record(record)

    def _rebuild(self, path: Path, fault: str) -> Manifest:
        if not self.fix or not (manifest := rebuilt_manifest(path, self._crc_after_base)).files:
            raise CheckFailed(fault)
        self.report(fault)
        self._ask(f"write a new {path.name}, which lists {', '.join(each.name for each in manifest.files)}")
        kept = next(each for each in map(Path, cut_names(str(path))) if not each.exists())
        write_file(kept, path.read_bytes())
        # The node must be able to read the manifest after a repair by root.
        write_file(path, manifest.encode(), owner=path.stat())
        self.report(f"The previous manifest is kept as {kept.name}")
        return manifest

    def _crc_after_base(self, path: Path) -> int:
        rdb = check_rdb(path, self.now_ms, lambda _: None, allow_trailing_data=True)
        start, crc = (0, 0) if rdb.error else (rdb.end, _crc_after_rdb(path, rdb))
        return finish(examine(bytes_of(path), start, crc)).crc

    def _check_files(self, folder: Path, manifest: Manifest) -> int:
        crc = 0
        for file in manifest.files:
            what = "INCR AOF"
            if file is manifest.base:
                is_rdb = _begins_with(folder / file.name, *MAGICS)
                self.report(f"Start to check BASE AOF ({'RDB' if is_rdb else 'RESP'} format).")
                what = "BASE AOF"
            elif file is manifest.increments[0]:
                self.report("Start to check INCR files.")
            crc = self._check_file(folder / file.name, what, crc, is_last=file is manifest.files[-1])
        return crc

    # One file

    def _check_file(self, path: Path, what: str, crc: int | None, *, is_last: bool) -> int:
        """Takes the checksum before the file, if that is known, and returns the one after it."""
        start, size = 0, path.stat().st_size
        if _begins_with(path, *MAGICS) or (
            size and path.name.endswith(".base.rdb") and self._restore_rdb(path)
        ):
            start, crc = self._check_preamble(path)
        if self.until_s is not None:
            size = self._cut_to_time(path, start, self.until_s, is_last=is_last)
        if not size:
            self.report(f"{what} {path.name} is empty")
            return crc or 0
        is_rewritten = what == "BASE AOF" and file_named(path.name) is not None
        file = bytes_of(path, size if is_rewritten else OsFileCalls().synced_size(str(path)))
        verdict = finish(examine(file, start, crc or 0))
        if crc is None and verdict.changed and not verdict.changed.start:
            # Without the base file, the first checksum cannot be checked.
            line = file.read(0, start := verdict.changed.end)
            first = CHECKSUM.fullmatch(line, line.rfind(b"#"))
            verdict = finish(examine(file, start, crc := crc_after(first) if first else 0))
        good = verdict.changed.start if verdict.changed else verdict.good_bytes
        self.report(f"AOF analyzed: filename={path.name}, size={size}, ok_up_to={good}, diff={size - good}")
        if not (verdict.changed or verdict.error):
            self.report(f"{what} {path.name} is valid")
            return verdict.crc
        self._refuse_unless_fixing(path, verdict, is_last=is_last)
        draft = Draft(path)
        draft.start, draft.crc, draft.synced_bytes = start, crc or 0, file.synced_bytes
        return self._repair(draft, verdict)

    def _refuse_unless_fixing(self, path: Path, verdict: Verdict, *, is_last: bool) -> None:
        if batch := verdict.changed:
            self.report(
                f"{path.name}: wrong checksum at offset {batch.end}. The AOF was edited or is damaged."
            )
        if verdict.error:
            self.report(f"{path.name}: {verdict.error}")
        if not self.fix:
            raise CheckFailed(f"AOF {path.name} {_USE_FIX}")
        if verdict.is_torn and not is_last:
            raise CheckFailed(
                f"Failed to truncate AOF {path.name} because it is not the last file: the later files "
                f"depend on it. {_last_resort(path)}"
            )

    def _repair(self, draft: Draft, verdict: Verdict) -> int:
        while repair_step(draft, verdict):
            verdict = draft.examine()
        if verdict.changed:
            end = len(draft.data)
            accepts = (
                f"accept the keys and values in {draft.path.name} as they are now, even if they are wrong"
            )
            crc = crc32(REPAIRED, crc32(memoryview(draft.data)[draft.start :], draft.crc))
            draft.edit(Edit(end, end, REPAIRED + checksum_line(crc)), accepts)
        self._ask(*draft.changes)
        self._save(draft, "truncated" if draft.changes[-1].startswith("shrink") else "repaired")
        return draft.examine().crc

    def _ask(self, *changes: str) -> None:
        for change in changes:
            self.report(f"This will {change}")
        if not self.confirm("Continue?"):
            raise CheckFailed("Aborting...")

    def _save(self, draft: Draft, outcome: str, detail: str = "") -> None:
        # The operator has agreed to this change, which may shorten the file.
        _remove_record(draft.path.with_name(draft.path.name.rsplit(".", 3)[0] + SUFFIX))
        if kept := draft.save():
            self.report(f"The previous bytes, from the first change on, are kept as {kept.name}")
        self.report(f"Successfully {outcome} AOF {draft.path.name}{detail}")

    def _check_preamble(self, path: Path) -> tuple[int, int]:
        """Returns the end of the RDB data, and the checksum after it."""
        rdb = check_rdb(path, self.now_ms, self.report, allow_trailing_data=True)
        if rdb.error is not None and self._restore_rdb(path):
            return self._check_preamble(path)
        if isinstance(rdb.error, UnsupportedFile):
            raise CheckFailed(f"Starling cannot load the RDB preamble of AOF file {path.name}.")
        if rdb.error is not None:
            if self.fix:
                self.report(_last_resort(path))
            raise CheckFailed(f"RDB preamble of AOF file {path.name} is not sane, aborting.")
        self.report("RDB preamble is OK, proceeding with AOF tail...")
        self._reached_s = rdb.created_s
        return rdb.end, _crc_after_rdb(path, rdb)

    def _restore_rdb(self, path: Path) -> bool:
        if not (self.fix and restore_rdb_byte(draft := Draft(path))):
            return False
        self._ask(*draft.changes)
        self._save(draft, "repaired")
        return True

    # --truncate-to-timestamp

    def _cut_to_time(self, path: Path, start: int, until_s: int, *, is_last: bool) -> int:
        """Returns the size of the file afterwards."""
        at, has_earlier = self._find_time(path, start, until_s)
        # The base file may hold writes from after `until_s`, which no truncation would undo.
        if is_last and (self._reached_s > until_s or (at is not None and not has_earlier)):
            raise CheckFailed(f"AOF {path.name} has nothing before timestamp {until_s}, aborting...")
        if at is not None and not is_last:
            raise CheckFailed(
                f"Failed to truncate AOF {path.name} to timestamp {until_s} because it is not the last "
                "file. If you insist, please delete all files after this file according to the manifest file "
                "and delete the corresponding records in manifest file manually. Then re-run check-aof."
            )
        if at is not None:
            draft = Draft(path)
            draft.edit(Edit(at, len(draft.data), b""), "")
            self._save(draft, "truncated", f" to timestamp {until_s}")
        return path.stat().st_size

    def _find_time(self, path: Path, start: int, until_s: int) -> tuple[int | None, bool]:
        """Returns the offset of the first later timestamp, if any, and whether data or a timestamp precedes
        it. Other annotations say nothing about the time.
        """
        file, reader, has_earlier = bytes_of(path), AofReader(start), start > 0
        with suppress(CorruptAof):  # The check of the file reports that.
            for part in file.parts(start, file.size_bytes):
                reader.feed(part)
                at = reader.position
                while (record := reader.next()) is not None:
                    if not isinstance(record, Annotation):
                        has_earlier = True
                    elif record.unix_s is not None:
                        if record.unix_s > until_s:
                            return at, has_earlier
                        has_earlier, self._reached_s = True, record.unix_s
                    at = reader.position
        return None, has_earlier


def _remove_record(path: Path) -> None:
    with suppress(FileNotFoundError):
        path.unlink()
        sync_folder(path.parent)


def _last_resort(path: Path) -> str:
    return (
        f"{path.name} cannot be repaired. Restore it from a backup. Or move {path.resolve().parent} away, so "
        "that the node starts from its RDB file, from its primary, or empty."
    )


def _crc_after_rdb(path: Path, rdb: RdbFindings) -> int:
    return crc_after_rdb(rdb.seed_field, bytes_of(path).read(rdb.end - _RDB_CHECKSUM_BYTES, rdb.end))


def _read_manifest(path: Path) -> Manifest:
    try:
        manifest = parse_manifest(path.read_bytes())
    except CorruptManifest as error:
        where = f" at line {error.line}" if error.line else ""
        raise CheckFailed(f"{path.name}: {error.reason}{where}") from error
    if not manifest.files:
        raise CheckFailed(f"{path.name}: names no file with data")
    for file in manifest.files:
        if not (path.parent / file.name).exists():
            raise CheckFailed(f"{path.name}: lists {file.name}, which is missing")
    return manifest


def _manifest_of(path: Path) -> Path | None:
    """Returns the manifest whose last incremental file this is. Its checksums depend on the others."""
    manifest = path.with_name(path.name.rsplit(".", 3)[0] + MANIFEST_SUFFIX)
    with suppress(CheckFailed, OSError):
        if [each.name for each in _read_manifest(manifest).increments[-1:]] == [path.name]:
            return manifest
    return None


def _manifest_in(folder: Path) -> Path:
    found = sorted(folder.glob(f"*{MANIFEST_SUFFIX}"))
    if len(found) != 1:
        raise CheckFailed(f"{folder}: {'no manifest' if not found else 'more than one manifest'} found")
    return found[0]


def _begins_with(path: Path, *prefixes: bytes) -> bool:
    with path.open("rb") as file:
        return file.read(max(map(len, prefixes))).startswith(prefixes)
