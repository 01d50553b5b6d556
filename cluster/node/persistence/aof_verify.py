"""Decides whether the loaded AOF is exactly the data at a replication offset.

It is if the last file ends with a trailer whose checksum matches (protocol/aof_trailers.py). Any other AOF is
loaded all the same, because an operator may have edited it on purpose, but allows no partial resync.
"""

from __future__ import annotations

from collections.abc import Generator
from typing import NamedTuple
from zlib import crc32

from starling.cluster.node.persistence.aof_segments import WINDOW_BYTES, read_trailer
from starling.cluster.node.world import Files
from starling.protocol.aof import ANNOTATION_BYTES_MAX, AofReader, CorruptAof
from starling.protocol.aof_trailers import BATCH, RUN, SEED_LINE, TRAILER, UNTRACKED, Trailer, crc_after

TORN_BYTES_MAX = 16 << 20


def sum_commands(
    files: Files, path: str, start: int, crc: int, *, is_base: bool
) -> Generator[bool, None, int]:
    """Continues the checksum over a file from `start` on, in steps. Raises OSError."""
    end, mask = files.size_bytes(path) or 0, 0
    if is_base and (seed := SEED_LINE.search(files.read_range(path, max(start, end - 32), end))):
        end, mask = end - len(seed[0]), int(seed[1], 16)
    return (yield from sum_range(files, path, start, end, crc)) ^ mask


def sum_range(files: Files, path: str, start: int, end: int, crc: int) -> Generator[bool, None, int]:
    for at in range(start, end, WINDOW_BYTES):
        crc = crc32(files.read_range(path, at, min(end, at + WINDOW_BYTES)), crc)
        yield True
    return crc


def last_checkpoint(files: Files, path: str, trailer: Trailer | None) -> Trailer | None:
    """Returns the checkpoint at or before a trailer. Raises OSError."""
    while trailer is not None and trailer.checkpoint is None:
        trailer = read_trailer(files, path, trailer.batch_start)
    return trailer


class TornBatch(NamedTuple):
    """An incomplete batch at the end of the AOF. A stored value can look like a trailer, so the caller must
    check that a real one ends at `start`.
    """

    start: int
    damage: CorruptAof | None = None


def find_torn_batch(files: Files, path: str, size_bytes: int) -> TornBatch | None:
    """Returns what seems to be a batch that a crash has left incomplete.

    None of its writes was fsynced, so it is dropped as a whole, and the file ends with a trailer again.
    """
    synced_bytes = files.synced_bytes(path)
    if synced_bytes is None or synced_bytes >= size_bytes:
        return None
    start = max(0, synced_bytes - ANNOTATION_BYTES_MAX, size_bytes - TORN_BYTES_MAX)
    data = files.read_range(path, start, size_bytes)
    end = summed = crc = header_at = 0
    for match in TRAILER.finditer(data):
        expected = crc_after(match)
        # The last fsync ended with a real trailer. A match before that may be part of a stored value.
        is_checked = end and start + match.end() > synced_bytes
        crc, summed = crc32(data[summed : match.end()], crc) if is_checked else expected, match.end()
        if crc == expected:
            end = summed
    if not end or start + end < synced_bytes:
        return None
    reader, is_first, is_in_multi = AofReader(end), not data.startswith(BATCH, end), False
    reader.feed(data[end:])
    try:
        while True:
            at, record = reader.position, reader.next()
            if record is None:
                return TornBatch(start + end) if at < len(data) or is_in_multi else None
            if isinstance(record, list):
                # Redis and earlier releases append many batches without a trailer, and begin with SELECT.
                if is_first and record[0].upper() == b"SELECT":
                    return None
                is_first, is_in_multi = False, record[0] == b"MULTI" or (is_in_multi and record[0] != b"EXEC")
            elif RUN.match(record.line):
                header_at = reader.position
            elif (record.line == UNTRACKED and at != header_at) or TRAILER.match(record.line):
                return None
    except CorruptAof as error:
        return TornBatch(start + end, CorruptAof(start + error.offset, error.reason))
