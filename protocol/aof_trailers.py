"""The lines that end each batch of writes in the AOF. On a node that replicates, a full trailer is:

    #SUM:<batch bytes> <offset> <idle bytes> <database> <delta>[ <checkpoint>] <checksum>

- The batch is everything since the previous trailer, so a file can be read backward without parsing values.
- `offset` is the replication offset after the batch. The stream's last `idle bytes` before it are no writes,
  and `database` is the one that the stream has selected.
- `delta` turns the batch into its part of the stream (aof_delta.py). `@N` stands for a long one, which is in
  `#DELTA:` lines in the last N bytes of the batch.
- `checksum` is the CRC-32 of all that precedes it. A base file supplies the initial value, which ties it to
  its incremental file.

Some trailers are *checkpoints*, which name the replication ids and point to the previous checkpoint.

Most batches end with a short trailer instead. Those after a full one form a *run*:

    #<delta><checksum>

Here the delta accounts for every byte of the batch, so it gives the batch's size and the growth of the
offset. The checksum has six digits of base 64, from `?` to `~`. The first short trailer follows run_header().
For example, `#c41g1A~kPx_` says that the stream has the batch's 41 bytes and one GETACK. A full trailer ends
the run at a checkpoint, and for any unusual batch, such as one that changes the database.

A batch that has no replication offset ends with a plain checksum, which is a short trailer without a delta.
Redis and release 1.4 skip it like any annotation that they do not know.

In files of releases 1.3 and 1.4, UNTRACKED follows the header of a run, and means nothing there. The full
trailer after such a run counts it in its batch, and its delta begins with `f0s<run bytes>`.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from typing import Final, NamedTuple
from zlib import crc32

from starling.protocol.aof_delta import measure
from starling.protocol.aof_primitives import add_short_trailer
from starling.protocol.integers import parse_integer
from starling.protocol.position import Position, parse_position

UNTRACKED: Final = b"#UNTRACKED\r\n"
"""Says that the data no longer matches a replication offset, so that batches have no trailers from here."""
BATCH: Final = b"#BATCH\r\n"
"""Precedes a batch that may begin with SELECT, as does whatever Redis or an earlier release appends."""
REPAIRED: Final = b"#REPAIRED\r\n"
"""Precedes the checksum with which `starling check-aof --fix` accepts all that comes before."""
SEED_FIELD: Final = b"aof-checksum-seed"
"""The auxiliary field in which an RDB base file has the initial value of the checksum."""
SEED_LINE: Final = re.compile(rb"#SEED:([0-9a-f]{8})\r\n\Z")
"""Ends a base file of commands. XOR with the CRC of those gives the initial value."""
TRAILER: Final = re.compile(
    rb"#(?:SUM:(N) (N) (N) (N) (?:f0s(N))?([^ #]*)(?: (-1|N) (N) (N) (N) ([01]) ([^ #]+) ([^ #]+))?"
    rb" (?P<hex>[0-9a-f]{8})|(?P<short>(?:[cspgf]N)+)(?P<crc>[?-B][?-~]{5}))\r\n".replace(b"N", rb"\d{1,18}")
)
CHECKSUM: Final = re.compile(TRAILER.pattern.replace(rb"{1,18})+)(?P<crc>", rb"{1,18})*)(?P<crc>"))
"""A trailer or a plain checksum."""
RUN: Final = re.compile(rb"#RUN:(\d{1,18}) (\d{1,18}) ([01])\r\n")
_DELTA: Final = b"#DELTA:"
_DELTA_LINE_BYTES: Final = 1000


class FileLink(NamedTuple):
    """The checkpoint at which a rewrite forked: its file's sequence number, its end, and the CRC there."""

    sequence: int = 0
    end: int = 0
    crc: int = 0


class Checkpoint(NamedTuple):
    """`distance` is the number of bytes since the previous checkpoint, or -1 if the stream has a gap there.
    If that leads to the start of the file, `link` leads on. history.py explains `history` and `token`.
    """

    distance: int
    link: FileLink
    has_field_expiry: bool
    history: Position
    token: bytes

    def encode(self) -> bytes:
        return b" %d %d %d %d %d %b %b" % (
            self.distance,
            *self.link,
            self.has_field_expiry,
            self.history.encode(),
            self.token,
        )


class Trailer(NamedTuple):
    """A parsed trailer, whose line is from `start` to `end` in its file. `crc` is that of an intact file up
    to `end`. The offsets of a short one count from the start of its batch, and its database is -1.
    """

    batch_start: int
    start: int
    end: int
    offset: int
    data_offset: int
    database: int
    delta: bytes
    checkpoint: Checkpoint | None
    crc: int

    @property
    def follows_gap(self) -> bool:
        return self.checkpoint is not None and self.checkpoint.distance < 0


def parse_trailer(tail: bytes, end: int) -> Trailer | None:
    """Returns the trailer with which `tail` ends, if any. `end` is the file position after `tail`."""
    match = TRAILER.fullmatch(tail, max(0, tail.rfind(b"#")))
    if match is None:
        return None
    start, checkpoint, crc = end - len(match[0]), None, crc_after(match)
    if delta := match["short"]:
        size, offset, data_offset = measure(delta)
        return Trailer(start - size, start, end, offset, data_offset, -1, delta, None, crc)
    size, offset, idle, database = map(int, match.group(1, 2, 3, 4))
    size -= min(size, int(match[5] or 0))
    if match[7]:
        link = FileLink(*map(int, match.group(8, 9, 10)))
        checkpoint = Checkpoint(int(match[7]), link, match[11] == b"1", parse_position(match[12]), match[13])
    return Trailer(start - size, start, end, offset, offset - idle, database, match[6], checkpoint, crc)


def crc_after(trailer: re.Match[bytes]) -> int:
    """Returns the CRC of an intact file up to the end of a match of TRAILER or CHECKSUM."""
    if digits := trailer["hex"]:
        return crc32(digits + b"\r\n", int(digits, 16))
    checksum = 0
    for digit in trailer["crc"]:
        checksum = checksum * 64 + digit - ord("?")
    return crc32(trailer["crc"] + b"\r\n", checksum)


def checksum_line(crc: int) -> bytes:
    """Returns the plain checksum that follows bytes with this CRC."""
    line = bytearray()
    add_short_trailer(line, 0, bytearray(), crc)
    return bytes(line)


def crc_after_rdb(seed_field: bytes, rdb_checksum: bytes) -> int:
    """Returns the initial value of the checksum, from an RDB's SEED_FIELD or else its last eight bytes."""
    seed = parse_integer(seed_field)
    return (crc32(rdb_checksum) if seed is None else seed) & 0xFFFFFFFF


def run_header(offset: int, database: int, *, is_primary: bool) -> bytes:
    """Returns the line that begins a run at `offset`. Only a primary's position includes its idle bytes."""
    return b"#RUN:%d %d %d\r\n" % (offset, database, is_primary)


def delta_lines(delta: bytearray) -> bytes:
    """Splits a long delta, because Redis reads an annotation into a buffer of 1024 bytes."""
    starts = range(0, len(delta), _DELTA_LINE_BYTES)
    return b"".join(_DELTA + delta[at : at + _DELTA_LINE_BYTES] + b"\r\n" for at in starts)


def join_delta(lines: bytes) -> bytes:
    return lines.replace(_DELTA, b"").replace(b"\r\n", b"")


def with_seed(commands: Iterable[bytes], seed: int) -> Iterator[bytes]:
    """Yields a base file of commands after which the checksum continues from `seed`."""
    crc = 0
    for part in commands:
        crc = crc32(part, crc)
        yield part
    if crc:  # A base file without data stays empty.
        yield (line := checksum_line(crc))
        crc = crc32(line, crc)
    if crc != seed:
        yield b"#SEED:%08x\r\n" % (crc ^ seed)
