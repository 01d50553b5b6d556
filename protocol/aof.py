"""The append-only file (AOF) format: RESP commands, interleaved with `#` annotation lines.

Source: https://redis.io/docs/latest/operate/oss_and_stack/management/persistence/
"""

from __future__ import annotations

from typing import Final

from starling.protocol.large_bytes import LargeBytes
from starling.protocol.resp.fast_reader import joined, read_plain
from starling.protocol.resp.primitives import command_bytes

HEADER_BYTES_MAX: Final = 32
"""An upper bound on a `*<count>` or `$<length>` line, including its CRLF."""
ANNOTATION_BYTES_MAX: Final = 1024
ARGUMENTS_MAX: Final = 2**31 - 1
ARGUMENT_BYTES_MAX: Final = 2**40
_TIMESTAMP: Final = b"#TS:"
_POSITION: Final = b"#REPL:"
_BUFFERED_ARGUMENT_BYTES_MAX: Final = 1 << 20
_AHEAD_BYTES_MAX: Final = 1 << 18
_END: Final = b"\r\n"


class CorruptAof(Exception):
    """The file contains bytes that are not a valid record. It carries the reason and the byte offset."""

    def __init__(self, offset: int, reason: str) -> None:
        super().__init__(f"{reason} at offset {offset}")
        self.offset = offset
        self.reason = reason


class Annotation:
    """An AOF line that starts with `#` instead of holding a command.

    `unix_s` is the time in a `#TS:` line, and otherwise None. `position` is the text of a `#REPL:` line,
    which gives the replication id and offset that the file has reached, and otherwise empty.
    `line` is any other annotation with its CRLF, such as a trailer (aof_trailers.py).
    """

    def __init__(self, unix_s: int | None, position: bytes = b"", line: bytes = b"") -> None:
        self.line = line
        self.unix_s = unix_s
        self.position = position


AofRecord = list[bytes] | Annotation
"""One item of an AOF: a command's argument list, or an annotation."""


def timestamp_line(unix_s: int) -> bytes:
    """Returns the annotation that says the following commands were written at `unix_s` or later."""
    return b"#TS:%d\r\n" % unix_s


def position_line(text: bytes) -> bytes:
    """Returns the `#REPL:` AOF annotation, which says that the file has every write up to a replication
    offset.

    `text` is `id:offset,...`, or only an offset if the replication id is that of the previous annotation.
    Redis skips annotations when it loads a file.
    """
    return b"%s%s\r\n" % (_POSITION, text)


class AofReader:
    """An incremental AOF parser. `position` is the file offset just after the last complete record."""

    def __init__(self, position: int = 0) -> None:
        """`position` is the file offset of the first byte that will be fed."""
        self.position = position
        self.length_offset = self.length_record = 0
        """The file offsets of the last `$<length>` line that the general parser has read, and of its command.
        That parser gets each command that is incomplete, or has a line that begins with `#`.
        """
        self._buffer = bytearray()
        self._at = 0
        self._wanted_bytes = 0
        self._parsed: list[list[bytes]] = []
        """The next commands, in reverse order."""
        self._scanned_offset = 0
        """The fast parser has seen the file up to here, and what it has left needs the general one."""
        self._args: list[bytes] = []
        self._args_bytes = 0
        """How many bytes of an incomplete command are already parsed, so that they are not parsed again."""
        self._large: LargeBytes | None = None
        self._moved_bytes = 0
        """How many bytes of the current command's large arguments have been moved out of the buffer."""

    def feed(self, data: bytes) -> None:
        """Appends the next bytes of the file."""
        del self._buffer[: self._at]
        self._at = 0
        self._buffer += data

    def next(self) -> AofRecord | None:
        """Returns the next command or `#` annotation, or None if it is incomplete. Raises CorruptAof."""
        buffer, start = self._buffer, self._at
        if len(buffer) - start < max(1, self._wanted_bytes):
            return None
        self._wanted_bytes = 0
        is_annotation = buffer[start] == 0x23
        if not is_annotation and self.position >= self._scanned_offset:
            self._read_ahead()
        if self._parsed:
            argv = self._parsed.pop()
            size = command_bytes(argv)
            self._at += size
            self.position += size
            return argv
        record = self._annotation() if is_annotation else self._command()
        if record is not None:
            self.position += self._at - start + self._moved_bytes
            self._moved_bytes = 0
        return record

    def _read_ahead(self) -> None:
        """Runs the fast parser on the commands before the next annotation."""
        start = self._at
        end = min(len(self._buffer), start + _AHEAD_BYTES_MAX)
        line_end = self._buffer.find(b"\n#", start, end)
        if line_end >= 0:
            end = line_end + 1
        self._scanned_offset = self.position + end - start
        read_plain(self._buffer[start:end], 0, self._parsed)
        self._parsed.reverse()

    def _annotation(self) -> Annotation | None:
        line = self._line(self._at, ANNOTATION_BYTES_MAX)
        if line is None:
            return None
        if 0 in line:
            # Zeros from a power cut would otherwise join this line to a later one, and hide the gap.
            raise self._corrupt(self._at, "Expected an annotation without zero bytes")
        self._at += len(line) + 2
        if line.startswith(_POSITION):
            return Annotation(None, line[len(_POSITION) :])
        if not line.startswith(_TIMESTAMP):
            return Annotation(None, b"", line + _END)
        digits = line.removeprefix(_TIMESTAMP)
        return Annotation(int(digits) if digits.isdigit() else None)

    def _command(self) -> list[bytes] | None:
        buffer, start = self._buffer, self._at
        header = self._count(start, b"*", "Expected a command's number of arguments", ARGUMENTS_MAX)
        if header is None:
            return None
        count, at = header
        if not count:
            raise self._corrupt(start, "A command without a name")
        argv = self._args
        if argv:
            at = start + self._args_bytes
        for _ in range(len(argv), count):
            header = self._count(at, b"$", "Expected an argument's length", ARGUMENT_BYTES_MAX)
            if header is None:
                return None
            size, begin = header
            end = begin + size
            if self._large is None:
                self.length_offset = self.position + at - start + self._moved_bytes
                self.length_record = self.position
            if size > _BUFFERED_ARGUMENT_BYTES_MAX:
                if not self._move_out(begin, size):
                    return None
                end = begin
            if end + 2 > len(buffer):
                self._wanted_bytes = end + 2 - start
                if len(buffer) > end and buffer[end] != 0x0D:
                    raise self._corrupt(end, "Expected a line end after an argument")
                return None
            if buffer[end : end + 2] != _END:
                raise self._corrupt(end, "Expected a line end after an argument")
            argv.append(joined(buffer, begin, end, b"", 0) if self._large is None else self._large.result())
            at, self._large = end + 2, None
            self._args_bytes = at - start
        self._at, self._args = at, []
        return argv

    def _move_out(self, begin: int, size: int) -> bool:
        """Takes what has arrived of a large argument out of the buffer. Returns whether it is complete."""
        large = self._large = self._large or LargeBytes(size)
        part = self._buffer[begin : begin + large.missing]
        del self._buffer[begin : begin + len(part)]
        large.add(part)
        self._moved_bytes += len(part)
        return not large.missing

    def _line(self, at: int, bytes_max: int) -> bytes | None:
        """Returns the line that starts at `at`, without its CRLF, or None if it is incomplete."""
        end = self._buffer.find(_END, at, at + bytes_max)
        if end >= 0:
            return joined(self._buffer, at, end, b"", 0)
        if len(self._buffer) - at >= bytes_max:
            raise self._corrupt(at, "Expected a shorter line")
        return None

    def _count(self, at: int, mark: bytes, expected: str, limit: int) -> tuple[int, int] | None:
        """Parses a `*` or `$` header. Returns its number and the offset after it, or None if incomplete."""
        line = self._line(at, HEADER_BYTES_MAX)
        # Validate an incomplete line too. Otherwise any garbage at the end of a file would look like a
        # truncated command and be cut off.
        header_text = line if line is not None else bytes(self._buffer[at:]).removesuffix(b"\r")
        digits = header_text[1:]
        if line is None and (
            not header_text or header_text == mark or (header_text[:1] == mark and digits.isdigit())
        ):
            return None
        if header_text[:1] != mark or not digits.isdigit() or int(digits) > limit:
            raise self._corrupt(at, expected)
        return int(digits), at + len(header_text) + 2

    def _corrupt(self, at: int, reason: str) -> CorruptAof:
        return CorruptAof(self.position + at - self._at + self._moved_bytes, reason)
