"""The wire format of replication: the PSYNC reply, the snapshot transfer and the command stream.

A replica sends `PSYNC <id> <offset>`. The primary replies `+FULLRESYNC <id> <offset>` and sends a snapshot,
or replies `+CONTINUE [<id>]` and resumes the stream. The snapshot is a `$<length>` line followed by the
bytes. If the primary does not know the length in advance, it is a `$EOF:<40-byte marker>` line followed by
the bytes and the marker. Neither form ends with CRLF.

A replica with the RDB channel capability may get `+RDBCHANNELSYNC <client id>` instead. It then requests the
snapshot on a second connection that names this id, and the first connection carries only the stream.

Source: https://redis.io/docs/latest/operate/oss_and_stack/management/replication/
"""

from __future__ import annotations

from io import BytesIO

from starling.protocol.position import Ancestors, Position, parse_position
from starling.protocol.resp.fast_reader import joined, read_plain
from starling.protocol.resp.large_bulks import IncomingBulk, is_large
from starling.protocol.resp.primitives import command_bytes
from starling.protocol.resp.reader import MULTIBULK_MAX, read_ahead
from starling.protocol.reused_lists import take_last
from starling.protocol.values import value

SHARDING_COUNTS = b"sharding-counts:"
"""Starts the `REPLCONF capa` argument in which an unsharded primary sends two of its statistics."""
MARKER_BYTES = 40
LINE_BYTES_MAX = 64 * 1024
BULK_BYTES_MAX = 4 * 1024**3
FIELD_EXPIRY_CAPABILITY = b"field-ends"
"""A Starling-only REPLCONF capability: the replica can load hashes with field TTLs. Redis ignores it."""
FEATURES_CAPABILITY = b"features:"
"""A Starling-only REPLCONF capability, sent after that one: the replica's features follow in decimal."""
DATA_FEATURES = 0b111111 << 21
"""One bit for each kind of data that a replica of 2.0 can hold, numbered as the bus's capabilities are."""
SKIPS_PUBLISH_CAPABILITY = b"skips-publish"
"""A Starling-only REPLCONF capability: this cluster member takes Pub/Sub messages only from the bus."""
RDB_CHANNEL_CAPABILITY = b"rdb-channel-repl"
RDB_CHANNEL_SYNC = b"+RDBCHANNELSYNC "
COMPARING_DATA = b"NOMASTERLINK Can't SYNC: I have restarted, and a replica may have newer data"
"""The error reply to PSYNC from a restarted primary that is still checking if a replica has newer data."""
STARTED_EMPTY = b"NOMASTERLINK Can't SYNC: I have started without data, and would erase your keys"
"""The error reply to PSYNC from a standalone primary that has never had the replica's data."""


class PsyncError(Exception):
    """The peer violated the replication protocol. The message describes how."""


@value
class FullResync:
    """The +FULLRESYNC reply to PSYNC: a snapshot of replication id `id` at `offset` follows.

    `diverged_at` is the last offset at which the replica's old data matched the primary's history, or -1 if
    unknown. It is an extra field that is sent only to Starling replicas.
    """

    id: str
    offset: int
    diverged_at: int = -1

    def line(self) -> bytes:
        diverged = b" %d" % self.diverged_at if self.diverged_at >= 0 else b""
        return b"+FULLRESYNC %s %d%s\r\n" % (self.id.encode(), self.offset, diverged)


@value
class Continue:
    """The +CONTINUE reply to PSYNC: the replication stream resumes at the requested offset.

    `id` is the primary's new replication id, or "" if it is unchanged. `primary_offset` is the primary's
    current offset, or -1 if unknown. It is an extra field that is sent only to Starling replicas.

    A replica that has made an offer (history.py) also gets the primary's `history`, with the offset after
    which the stream resumes, and the `ancestors` of the primary's position.
    """

    id: str = ""
    primary_offset: int = -1
    history: Position | None = None
    ancestors: Ancestors = ()

    def line(self) -> bytes:
        if self.history is not None:
            position = Position(self.id, self.primary_offset, self.ancestors)
            fields = self.id.encode(), self.primary_offset, self.history.encode(), position.encode()
            return b"+CONTINUE %b %d %b %b\r\n" % fields
        offset = b" %d" % self.primary_offset if self.primary_offset >= 0 else b""
        return b"+CONTINUE %s%s\r\n" % (self.id.encode(), offset) if self.id else b"+CONTINUE\r\n"


@value
class TryLater:
    """A temporary PSYNC error: the primary is loading or has lost the link to its own primary."""

    text: str


def parse_psync_reply(line: bytes) -> FullResync | Continue | TryLater:
    """Parses the primary's reply to PSYNC, given without its CRLF. Raises PsyncError."""
    fields = line.decode("latin-1").split()
    if fields[:1] == ["+FULLRESYNC"]:
        numbers = fields[2:]
        if 1 <= len(numbers) <= 2 and len(fields[1]) == MARKER_BYTES and all(map(str.isdecimal, numbers)):
            return FullResync(fields[1], *map(int, numbers))
        raise PsyncError("Master replied with wrong +FULLRESYNC syntax.")
    if fields[:1] == ["+CONTINUE"]:
        if len(fields) < 2 or len(fields[1]) != MARKER_BYTES:
            return Continue()
        if len(fields) >= 5:
            history, position = (parse_position(each.encode()) for each in fields[3:5])
            if not fields[1] == history.id == position.id:
                raise PsyncError("Master replied with wrong +CONTINUE syntax.")
            return Continue(history.id, position.offset, history, position.ancestors)
        return Continue(fields[1], int(fields[2]) if len(fields) > 2 and fields[2].isdecimal() else -1)
    text = line.decode("latin-1")
    if line.startswith((b"-NOMASTERLINK", b"-LOADING")):
        return TryLater(text)
    if line.startswith(b"-ERR"):
        raise PsyncError(f"Master does not support PSYNC or is in error state (reply: {text})")
    raise PsyncError(f"Unexpected reply to PSYNC from master: {text}")


class Payload:
    """Separates the snapshot of a full sync from the replication stream that follows it.

    `length` is the snapshot's size, or None if it is terminated by an EOF marker.
    """

    def __init__(self, header: bytes) -> None:
        """`header` is the `$...` line that announces the snapshot, without its CRLF. Raises PsyncError."""
        self.done = False
        self.length: int | None = None
        self._marker = b""
        self._held = b""
        if header.startswith(b"$EOF:") and len(header) == 5 + MARKER_BYTES:
            self._marker = header[5:]
        elif header.startswith(b"$") and header[1:].isdigit():
            self.length = self._left = int(header[1:])
            self.done = not self._left
        else:
            printable = header[:80].decode("latin-1")
            raise PsyncError(
                f"Bad protocol from MASTER, the first byte is not '$' (we received '{printable}'), "
                "are you sure the host and port are right?"
            )

    def take(self, data: bytes) -> tuple[bytes, bytes]:
        """Splits received data into (snapshot bytes, bytes after the end of the snapshot)."""
        return self._take_marked(data) if self._marker else self._take_counted(data)

    def _take_counted(self, data: bytes) -> tuple[bytes, bytes]:
        snapshot = data[: self._left]
        self._left -= len(snapshot)
        self.done = not self._left
        return snapshot, data[len(snapshot) :]

    def _take_marked(self, data: bytes) -> tuple[bytes, bytes]:
        data = self._held + data
        end = data.find(self._marker)
        if end >= 0:
            self.done = True
            return data[:end], data[end + MARKER_BYTES :]
        # The last bytes may be the start of the marker, so hold them back until more data arrives.
        keep = min(len(data), MARKER_BYTES - 1)
        self._held = data[len(data) - keep :]
        return data[: len(data) - keep], b""


class CommandStream:
    """Splits the replication stream into commands, keeping the raw bytes that advance the offset."""

    def __init__(self) -> None:
        self._data = bytearray()
        self._at = 0
        self._parsed: list[list[bytes]] = []
        self._whole: list[list[bytes]] = []
        """Like `_parsed`, in reverse order, the commands that never entered `_data`. They come first."""
        self._read, self._read_at = b"", 0
        """The bytes of those commands, and where the next one starts."""
        self.is_canonical = False
        """Whether the last raw bytes are known to be what encode_command() would return."""
        self._args: list[bytes] = []
        self._args_bytes = 0
        """How many bytes of an incomplete command are already parsed, so that they are not parsed again."""
        self._large: IncomingBulk | None = None
        """The current argument if it is large. Only its header and CRLF are then in `_data`."""
        self._raw: BytesIO | None = None
        """The stream from the start of the current command, if `_data` lacks one of its arguments."""

    def feed(self, data: bytes) -> None:
        """Buffers bytes received from the primary, for next() to parse."""
        if self._at:
            del self._data[: self._at]
            self._at = 0
        if self._raw is not None:
            self._raw.write(data)
            self._data += data if self._large is None else data[self._large.take(data) :]
            return
        if not self._data and not self._whole and not is_large(len(data)):
            end = read_plain(data, 0, self._whole)
            self._whole.reverse()
            self._read, self._read_at = data if end else b"", 0
            if end == len(data):
                return
            data = data[end:]
        self._data += data
        self._parsed = read_ahead(self._data, len(data))
        if self._parsed:
            self._args = []

    def next(self) -> tuple[list[bytes], bytes] | None:
        """Returns the next command and its raw bytes, or None if it is incomplete. Raises PsyncError."""
        self.is_canonical = True
        if self._whole:
            argv, read, start = take_last(self._whole), self._read, self._read_at
            self._read_at += command_bytes(argv)
            if not self._whole:
                self._read = b""
            is_all = self._read_at - start == len(read)
            return argv, read if is_all else joined(read, start, self._read_at, b"", 0)
        if self._parsed:
            argv, start = self._parsed.pop(), self._at
            self._at += command_bytes(argv)
            return argv, joined(self._data, start, self._at, b"", 0)
        return self._parse() if self._at < len(self._data) else None

    def _parse(self) -> tuple[list[bytes], bytes] | None:
        start, self.is_canonical = self._at, False
        found = self._line(start)
        if found is None:
            return None
        line, position = found
        if not line.startswith(b"*"):
            return self._taken(line.split(), position)
        argv = self._args
        if argv:
            position = start + self._args_bytes
        for _ in range(len(argv), _number(line[1:], MULTIBULK_MAX)):
            found = self._line(position)
            if found is None:
                return None
            line, position = found
            if not line.startswith(b"$"):
                raise PsyncError(f"Protocol error: expected '$', got '{line[:1].decode('latin-1')}'")
            end = position + _number(line[1:], BULK_BYTES_MAX) if self._large is None else position
            if len(self._data) < end + 2:
                if is_large(end - position):
                    self._begin_large(position, end)
                return None
            argv.append(bytes(self._data[position:end]) if self._large is None else self._large.value())
            self._large = None
            position = end + 2
            self._args_bytes = position - start
        self._args = []
        return self._taken(argv, position)

    def _begin_large(self, start: int, end: int) -> None:
        if self._raw is None:
            self._raw = BytesIO()
            self._raw.write(self._data[self._at :])
        self._large = IncomingBulk(end - start)
        self._large.take(self._data[start:end])
        del self._data[start:end]

    def _taken(self, argv: list[bytes], end: int) -> tuple[list[bytes], bytes]:
        if self._raw is None:
            raw = bytes(self._data[self._at : end])
        else:
            self._raw.truncate(self._raw.tell() - (len(self._data) - end))
            raw, self._raw = self._raw.getvalue(), None
        self._at = end
        return argv, raw

    def _line(self, start: int) -> tuple[bytes, int] | None:
        end = self._data.find(b"\n", start, start + LINE_BYTES_MAX)
        if end >= 0:
            return bytes(self._data[start:end]).rstrip(b"\r"), end + 1
        if len(self._data) - start >= LINE_BYTES_MAX:
            raise PsyncError("Protocol error: too big inline request")
        return None


def _number(digits: bytes, maximum: int) -> int:
    if not digits.isdigit() or len(digits) > 20 or int(digits) > maximum:
        raise PsyncError(f"Protocol error: invalid length '{digits[:32].decode('latin-1')}'")
    return int(digits)
