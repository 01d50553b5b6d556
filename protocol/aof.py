"""The append only file: commands as a client would send them, and remarks with the time in between.

Source: https://redis.io/docs/latest/operate/oss_and_stack/management/persistence/
"""

from __future__ import annotations

from typing import Final

from starling.protocol.resp.ahead import read_ahead
from starling.protocol.resp.primitives import encode_command
from starling.protocol.values import value

HEADER_BYTES_MAX: Final = 32
"""A count with its mark and line end is shorter."""
REMARK_BYTES_MAX: Final = 1024
ARGUMENTS_MAX: Final = 2**31 - 1
ARGUMENT_BYTES_MAX: Final = 2**40
_TIMESTAMP: Final = b"#TS:"
_POSITION: Final = b"#REPL:"
_END: Final = b"\r\n"


class CorruptAof(Exception):
    """Bytes that cannot be a record's: what is wrong, and at which byte."""

    def __init__(self, offset: int, reason: str) -> None:
        super().__init__(f"{reason} at offset {offset}")
        self.offset = offset
        self.reason = reason


@value
class Annotation:
    """A line that is no command. `unix_s` is the time that it states, None where it states none. `position`
    is the text of a position_line()."""

    unix_s: int | None
    position: bytes = b""


AofRecord = list[bytes] | Annotation
"""A command with its arguments, or a remark."""


def timestamp_line(unix_s: int) -> bytes:
    """The remark that what follows was written at that time, or later."""
    return b"#TS:%d\r\n" % unix_s


def position_line(text: bytes) -> bytes:
    """The annotation that the file is complete up to a replication position: an encoded Position, or just an
    offset in the history that was last named. Redis skips annotations when it loads a file."""
    return b"%s%s\r\n" % (_POSITION, text)


class AofReader:
    """Bytes of a file to records. `position` is the offset behind the last whole record."""

    def __init__(self, position: int = 0) -> None:
        """`position` is the offset of the first byte that will be fed."""
        self.position = position
        self._buffer = bytearray()
        self._at = 0
        self._wanted_bytes = 0
        self._ahead: list[list[bytes]] = []
        self._words: list[bytes] = []
        self._words_bytes = 0
        """What has been read of a command whose end has not come, and up to where: it is not read again."""

    @property
    def rest_bytes(self) -> int:
        """How much of what was fed lies behind `position`: the beginning of a record, when next() gives
        none."""
        return len(self._buffer) - self._at

    def feed(self, data: bytes) -> None:
        """Takes the file's next bytes."""
        del self._buffer[: self._at]
        self._at = 0
        self._buffer += data
        self._ahead = read_ahead(self._buffer, len(data))
        if self._ahead:
            self._words, self._wanted_bytes = [], 0

    def next(self) -> AofRecord | None:
        """The next record; None when its end has not been fed. Raises CorruptAof."""
        if self._ahead:
            size = len(encode_command(self._ahead[-1]))
            self._at += size
            self.position += size
            return self._ahead.pop()
        buffer, start = self._buffer, self._at
        if len(buffer) - start < max(1, self._wanted_bytes):
            return None
        self._wanted_bytes = 0
        record = self._remark() if buffer[start] == 0x23 else self._command()
        if record is not None:
            self.position += self._at - start
        return record

    def _remark(self) -> Annotation | None:
        line = self._line(self._at, REMARK_BYTES_MAX)
        if line is None:
            return None
        self._at += len(line) + 2
        if line.startswith(_POSITION):
            return Annotation(None, line.removeprefix(_POSITION))
        digits = line.removeprefix(_TIMESTAMP)
        return Annotation(int(digits) if len(digits) < len(line) and digits.isdigit() else None)

    def _command(self) -> list[bytes] | None:
        buffer, start = self._buffer, self._at
        header = self._count(start, b"*", "Expected a command's number of arguments", ARGUMENTS_MAX)
        if header is None:
            return None
        count, at = header
        if not count:
            raise self._corrupt(start, "A command without a name")
        argv = self._words
        if argv:
            at = start + self._words_bytes
        for _ in range(len(argv), count):
            header = self._count(at, b"$", "Expected an argument's length", ARGUMENT_BYTES_MAX)
            if header is None:
                return None
            size, begin = header
            end = begin + size
            if end + 2 > len(buffer):
                self._wanted_bytes = end + 2 - start
                if len(buffer) > end and buffer[end] != 0x0D:
                    raise self._corrupt(end, "Expected a line end behind an argument")
                return None
            if buffer[end : end + 2] != _END:
                raise self._corrupt(end, "Expected a line end behind an argument")
            argv.append(bytes(buffer[begin:end]))
            at = end + 2
            self._words_bytes = at - start
        self._at, self._words = at, []
        return argv

    def _line(self, at: int, bytes_max: int) -> bytes | None:
        """What stands before the next line end; None when that may still come."""
        end = self._buffer.find(_END, at, at + bytes_max)
        if end >= 0:
            return bytes(self._buffer[at:end])
        if len(self._buffer) - at >= bytes_max:
            raise self._corrupt(at, "Expected a shorter line")
        return None

    def _count(self, at: int, mark: bytes, expected: str, limit: int) -> tuple[int, int] | None:
        """The number in the line that begins there, and the place behind that; None when its end may still
        come."""
        line = self._line(at, HEADER_BYTES_MAX)
        # The beginning of a line must fit as well: else any bytes at a file's end would pass for half a
        # command, and be cut away.
        begun = line if line is not None else bytes(self._buffer[at:]).removesuffix(b"\r")
        digits = begun[1:]
        if line is None and (not begun or begun == mark or (begun[:1] == mark and digits.isdigit())):
            return None
        if begun[:1] != mark or not digits.isdigit() or int(digits) > limit:
            raise self._corrupt(at, expected)
        return int(digits), at + len(begun) + 2

    def _corrupt(self, at: int, reason: str) -> CorruptAof:
        return CorruptAof(self.position + at - self._at, reason)
