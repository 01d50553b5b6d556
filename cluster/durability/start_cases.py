"""Decides whether a node starts from its RDB file or from its AOF (docs/internals/persistence.md).

`appendonly` decides, unless the contents show that the other file is newer.
"""

from __future__ import annotations

from collections.abc import Callable
from enum import Enum
from typing import Final, NamedTuple

from starling.cluster.durability.data_files import AOF_FIELD, DEFAULT_NAME, UNREADABLE, DataFiles
from starling.protocol.aof_trailers import CHECKSUM, SEED_FIELD


class Choice(Enum):
    """What to load. The other file is kept if it may have writes that the loaded one lacks."""

    AOF = "AOF"
    AOF_KEEP = "AOF, keep"
    RDB = "RDB"
    RDB_KEEP = "RDB, keep"
    ASK = "ask"


class Case(NamedTuple):
    """`with_aof` and `without_aof` are the choices under `appendonly yes` and `no`. None skips the case."""

    name: str
    applies: Callable[[DataFiles], bool]
    with_aof: Choice | None
    without_aof: Choice | None


def _has_no_aof(files: DataFiles) -> bool:
    return not files.aof and not files.has_old_style_aof


def _is_outdated(files: DataFiles) -> bool:
    # If a whole file was emptied, the operator was freeing space, so the snapshot is still newer. Any other
    # change to the AOF may be meant to undo a write.
    is_emptied = files.growth_bytes < 0 and not all(each.size_bytes for each in files.aof)
    return files.was(b"off", b"outdated") and (is_emptied or not files.growth_bytes)


def _is_blank(files: DataFiles) -> bool:
    """Whether the AOF has never had any data, unlike the snapshot."""
    empty_bytes = len(files.base.head) if files.base.is_empty else 0
    has_other_data = files.snapshot.exists and not files.snapshot.is_empty and not files.record.is_same
    return has_other_data and files.sequence == 1 and files.aof_bytes == empty_bytes


def _is_unusable(files: DataFiles) -> bool:
    is_own = files.is_own_aof(if_unnamed=files.options.dbfilename == DEFAULT_NAME)
    return not is_own or not all(each.exists for each in files.aof)


def _is_copied_in(files: DataFiles) -> bool:
    """Whether an operator has put the snapshot in place since the owner file was written."""
    seen, snapshot, record, base = files.seen, files.snapshot, files.record, files.base
    if seen is None or files.is_shared or not (files.aof and files.fingerprint):
        return False
    if base.head == snapshot.head and files.aof_bytes == snapshot.size_bytes:
        return False  # The AOF is only a copy of this file.
    if files.fingerprint == seen.fingerprint:
        # Only the file time shows a copy of the last snapshot, unless all files have been touched.
        is_touched = snapshot.changed_ns != seen.changed_ns and base.changed_ns == seen.base_changed_ns
        return is_touched and snapshot.changed_ns > files.aof_changed_ns
    # The owner file lags after a crash, and if release 1.4 has used the files since.
    if seen.sequence < files.sequence and snapshot.changed_ns < base.changed_ns:
        return False  # The file was here before the last rewrite.
    is_later = (record.sequence, record.size_bytes) >= (seen.sequence, seen.size_bytes)
    is_saved_since = record.is_same and is_later and snapshot.saved_s >= seen.seen_s
    return not is_saved_since and seen.incoming not in (files.fingerprint, UNREADABLE)


def _is_back_from_redis(files: DataFiles) -> bool:
    """Whether Redis has written both files since the owner file. It writes no checksums and no seed."""
    seen, snapshot, tail = files.seen, files.snapshot, files.aof_tail
    if seen is None or AOF_FIELD in snapshot.aux or snapshot.saved_s < seen.seen_s:
        return False
    if (files.sequence, files.aof_bytes) <= (seen.sequence, seen.size_bytes):
        return False
    if files.base.aux and files.aof_bytes == files.base.size_bytes:
        return SEED_FIELD not in files.base.aux and files.sequence > seen.sequence
    return tail.endswith(b"\r\n") and not CHECKSUM.fullmatch(tail, max(0, tail.rfind(b"#")))


def _is_aof_later(files: DataFiles) -> bool:
    """Whether the AOF was appended to or rewritten after the snapshot."""
    record, base, snapshot = files.record, files.base, files.snapshot
    if record.is_same:
        return files.growth_bytes > 0
    if (record.state == b"on" or (record.state and not base.saved_s)) and record.sequence < files.sequence:
        return True
    # Redis and earlier releases begin an empty AOF beside a snapshot that they have not loaded.
    return base.saved_s >= snapshot.saved_s > 0 and (snapshot.is_empty or not base.is_empty)


def _continues_snapshot(files: DataFiles) -> bool:
    if files.record.is_same:  # An AOF that has shrunk may have been rolled back on purpose.
        return files.was(b"on", b"off") and _is_aof_later(files)
    is_foreign = files.snapshot.changed_ns > files.aof_changed_ns and files.base.head != files.snapshot.head
    return _is_aof_later(files) and not is_foreign


def _is_later_and_no_backup(files: DataFiles) -> bool:
    """Whether the AOF is later, and the file times rule out that the snapshot is a restored backup."""
    snapshot, base = files.snapshot, files.base
    is_put_in = snapshot.changed_ns > files.aof_changed_ns
    if files.record.is_same:
        # If the older base file has a later file time, the whole directory has been copied.
        return _is_aof_later(files) and (not is_put_in or base.changed_ns // 10**9 > snapshot.saved_s)
    return _is_aof_later(files) and not (is_put_in or 0 < base.saved_s < snapshot.changed_ns // 10**9)


def _may_be_ignored(files: DataFiles) -> bool:
    """Whether the server has no `appendonly` line and has not used these files before. Redis or release 1.4
    has ignored the AOF then, and its snapshot does not say so.
    """
    is_first = files.options.is_derived("appendonly") and files.seen is None
    return is_first and files.record.state in (b"", b"unloaded") and files.snapshot.saved_s > 0


def _was_ignored(files: DataFiles) -> bool:
    return _may_be_ignored(files) and files.aof_changed_ns // 10**9 < files.snapshot.saved_s


def _has_lost_order(files: DataFiles) -> bool:
    """Whether a copy or a chown has changed the file times that would show an ignored AOF."""
    return _may_be_ignored(files) and files.base.changed_ns // 10**9 > files.snapshot.saved_s


AOF, AOF_KEEP, RDB, RDB_KEEP, ASK = Choice
CASES: Final = (
    Case("no files", lambda files: _has_no_aof(files) and not files.snapshot.exists, AOF, RDB),
    Case("no AOF", _has_no_aof, RDB, RDB),
    Case("shared snapshot", lambda files: files.is_shared and not files.record.is_same, AOF, None),
    Case("AOF turned off", lambda files: files.was(b"off") and not files.growth_bytes, RDB, RDB),
    Case("outdated AOF", _is_outdated, RDB_KEEP, RDB_KEEP),
    Case("blank AOF", _is_blank, RDB, None),
    Case("unusable AOF", _is_unusable, None, RDB_KEEP),
    Case("same data", lambda files: files.was(b"on") and not files.growth_bytes, AOF, RDB),
    # Redis may have turned the AOF off before its last save.
    Case("back from Redis", _is_back_from_redis, AOF_KEEP, None),
    Case("snapshot copied in", _is_copied_in, ASK, RDB_KEEP),
    # Without save points, the node may have run as a cache for any time since it turned the AOF off, and no
    # file would show that.
    Case("cache", lambda files: not files.snapshot.exists and not files.options.save, None, RDB_KEEP),
    Case("no snapshot", lambda files: not files.snapshot.exists, AOF, AOF),
    Case("empty snapshot", lambda files: files.snapshot.is_empty, AOF, None),
    Case("AOF continues", _continues_snapshot, AOF, None),
    Case("later AOF", _is_later_and_no_backup, None, AOF),
    Case("ignored AOF", _was_ignored, RDB_KEEP, None),
    Case("lost order", _has_lost_order, ASK, None),
    Case("otherwise", lambda _: True, AOF_KEEP, RDB_KEEP),
)


def choose(files: DataFiles) -> Choice:
    """Returns the choice of the first case that applies."""
    column = ((case, case.with_aof if files.options.appendonly else case.without_aof) for case in CASES)
    return next(choice for case, choice in column if choice is not None and case.applies(files))
