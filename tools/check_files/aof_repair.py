"""Works out the smallest repair of a damaged AOF, and applies it without losing a byte.

A checksum locates one changed byte. That byte is restored, unless it is in a key or value, where it may be a
deliberate edit. Other unreadable bytes are removed, and the writes after them stay.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from contextlib import suppress
from itertools import islice
from pathlib import Path
from zlib import crc32

from starling.cluster.node.os.file_calls import OsFileCalls
from starling.cluster.node.os.system import sync_file
from starling.protocol.aof import AofReader, CorruptAof
from starling.protocol.aof_check import PART_BYTES, AofBytes, Batch, Edit, Verdict, cut_names, examine, finish
from starling.protocol.aof_trailers import CHECKSUM, crc_after
from starling.protocol.checksum import crc64
from starling.tools.lib.files.durable import write_file

_CHECKSUMS_TRIED = 4
"""The first ones after the damage may be damaged too, or be part of a value."""
_EDITED_BYTES_MAX = 1 << 20
"""In a larger batch, one byte explains a wrong checksum too often by chance."""
_RDB_CHECKSUM_BYTES = 8
_COMMAND = re.compile(rb"(?<=\r\n)\*\d+\r\n\$\d+\r\n[A-Za-z]")
_EXEC = re.compile(rb"\*1\r\n\$4\r\nEXEC\r\n", re.IGNORECASE)
_WITHOUT_KEY = (b"SELECT", b"SWAPDB", b"FUNCTION", b"XGROUP", b"SCRIPT", b"CLUSTER")
"""Their first argument decides whether a node can load the command."""


class Draft:
    """A file's bytes, which are changed in memory until the operator agrees. `crc` precedes `start`."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self.data = bytearray(path.read_bytes())
        self.start = self.crc = 0
        self.synced_bytes = OsFileCalls().synced_size(str(path))
        self.changes: list[str] = []
        self._kept_from = len(self.data)

    def examine(self) -> Verdict:
        file = AofBytes(lambda start, end: bytes(self.data[start:end]), len(self.data), self.synced_bytes)
        return finish(examine(file, self.start, self.crc))

    def edit(self, edit: Edit, description: str) -> None:
        self.data[edit.start : edit.end] = edit.data
        self._kept_from = min(self._kept_from, edit.start)
        if len(edit.data) != edit.end - edit.start:
            self.synced_bytes = None
        self.changes.append(description)

    def save(self) -> Path | None:
        """Writes in place, so that the owner stays. Returns the file with the replaced bytes, if any."""
        kept = None
        with self.path.open("r+b") as file:
            file.seek(self._kept_from)
            if replaced := file.read():
                kept = next(each for each in map(Path, cut_names(str(self.path))) if not each.exists())
                write_file(kept, replaced)
            file.seek(self._kept_from)
            file.write(memoryview(self.data)[self._kept_from :])
            file.truncate()
            file.flush()
            sync_file(file.fileno())
        return kept


def repair_step(draft: Draft, verdict: Verdict) -> bool:
    """Repairs the first fault. Returns False if nothing but edited keys or values remains."""
    if verdict.changed and _restore_byte(draft, verdict.changed, parses=True):
        return True
    if verdict.error is None:
        return False
    size, good = len(draft.data), verdict.good_bytes
    if verdict.is_torn:
        shrinks = (
            f"shrink the AOF {draft.path.name} from {size} bytes, with {size - good} bytes, to {good} bytes"
        )
        draft.edit(Edit(good, size, b""), shrinks)
        return True
    if edit := verdict.correction:
        draft.edit(edit, f"correct the length at offset {edit.start} to {edit.data.decode()}")
        return True
    ends = [each.end() for each in islice(CHECKSUM.finditer(draft.data, good), _CHECKSUMS_TRIED)]
    batches = (Batch(verdict.batch_start, end, verdict.batch_crc) for end in ends)
    if not any(_restore_byte(draft, batch, parses=False) for batch in batches):
        end = min(_next_command(draft.data, verdict), *ends[:1], size)
        draft.edit(
            Edit(good, end, b""), f"remove {end - good} unreadable bytes at offset {good}, and their writes"
        )
    return True


def _next_command(data: bytearray, verdict: Verdict) -> int:
    """Returns where the commands resume after an error. A transaction is removed as a whole."""
    assert verdict.error is not None
    if verdict.is_in_multi:
        return match.end() if (match := _EXEC.search(data, verdict.error.offset)) else len(data)
    return match.start() if (match := _COMMAND.search(data, verdict.error.offset + 1)) else len(data)


def _restore_byte(draft: Draft, batch: Batch, *, parses: bool) -> bool:
    if parses and batch.end - batch.start > _EDITED_BYTES_MAX:
        return False
    data = draft.data[batch.start : batch.end]
    checksum = CHECKSUM.fullmatch(bytes(data[data.rfind(b"#") :]))
    assert checksum is not None
    for at, mask in _changed_bytes(crc32, len(data), crc32(data, batch.crc) ^ crc_after(checksum)):
        data[at] ^= mask
        if (role := _role(data, at)) and not (parses and role == "data"):
            edit = Edit(batch.start + at, batch.start + at + 1, bytes(data[at : at + 1]))
            draft.edit(edit, f"restore the changed byte at offset {edit.start}")
            return True
        data[at] ^= mask
    return False


def _role(batch: bytearray, at: int) -> str:
    """Returns whether the byte is "data" or "syntax", or "" if the batch cannot be parsed."""
    reader, role = AofReader(), "syntax"
    with suppress(CorruptAof):
        for part in range(0, len(batch), PART_BYTES):
            reader.feed(bytes(batch[part : part + PART_BYTES]))
            start = reader.position
            while (record := reader.next()) is not None:
                if isinstance(record, list) and start <= at < reader.position:
                    role = (
                        "data" if any(start + a <= at < start + b for a, b in _data_spans(record)) else role
                    )
                start = reader.position
    return role if reader.position == len(batch) else ""


def _data_spans(argv: list[bytes]) -> Iterator[tuple[int, int]]:
    at = len(b"*%d\r\n" % len(argv))
    for index, argument in enumerate(argv):
        at += len(b"$%d\r\n" % len(argument))
        if index > (argv[0].upper() in _WITHOUT_KEY):
            yield at, at + len(argument)
        at += len(argument) + 2


def restore_rdb_byte(draft: Draft) -> bool:
    """Restores one changed byte of a file that is all RDB. Returns whether its checksum has found one."""
    end = max(0, len(draft.data) - _RDB_CHECKSUM_BYTES)
    right = crc64(bytes(draft.data[:end])).to_bytes(_RDB_CHECKSUM_BYTES, "little")
    difference = int.from_bytes(right, "little") ^ int.from_bytes(draft.data[end:], "little")
    if difference.to_bytes(_RDB_CHECKSUM_BYTES).count(0) == _RDB_CHECKSUM_BYTES - 1:
        draft.edit(Edit(end, len(draft.data), right), f"restore the checksum at offset {end}")
        return True
    for at, mask in _changed_bytes(crc64, end, difference):
        draft.edit(
            Edit(at, at + 1, bytes([draft.data[at] ^ mask])), f"restore the changed byte at offset {at}"
        )
        return True
    return False


def _changed_bytes(crc: Callable[[bytes], int], size: int, difference: int) -> Iterator[tuple[int, int]]:
    """Yields each index and XOR mask of one byte that would change the CRC of `size` bytes by `difference`.

    A CRC is linear, so the difference is the CRC of the mask and the zeros after it. This undoes those zeros.
    """
    table = [crc(bytes([byte])) ^ crc(b"\0") for byte in range(256)]
    shift = max(table).bit_length() - 8
    by_top = {entry >> shift: (byte, entry) for byte, entry in enumerate(table)}
    for at in reversed(range(size if difference else 0)):
        byte, entry = by_top[difference >> shift]
        if difference == entry:
            yield at, byte
        difference = (difference ^ entry) << 8 | byte
