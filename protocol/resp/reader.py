"""RESP parsers: RequestReader for the server side of a connection and ReplyReader for the client side.

Source: https://redis.io/docs/latest/develop/reference/protocol-spec/
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final

import hiredis

from starling.protocol.integers import parse_integer
from starling.protocol.resp.fast_reader import joined, read_arguments, read_length, read_plain
from starling.protocol.resp.inline import split_args
from starling.protocol.resp.large_bulks import IncomingBulk, is_large
from starling.protocol.resp.types import ErrorReply, Reply
from starling.protocol.reused_lists import take_last


class ProtocolError(Exception):
    """The peer sent invalid RESP. The caller sends this message as an ERR and closes the connection."""


class QueryBufferExceeded(ProtocolError):
    """An incomplete request exceeds client-query-buffer-limit. As in Redis, the client is closed without a
    reply.
    """


class Limits:
    """The request size limits proto-max-bulk-len and client-query-buffer-limit.

    The parsers of many connections may share one instance. A change applies from the next `$<length>` line or
    socket read.
    """

    __slots__ = ("bulk_bytes", "query_buffer_bytes", "unauthenticated_arguments")

    def __init__(
        self,
        bulk_bytes: int = 512 * 1024 * 1024,
        query_buffer_bytes: int = 1024 * 1024 * 1024,
        unauthenticated_arguments: int = 10,
    ) -> None:
        self.bulk_bytes = bulk_bytes
        self.query_buffer_bytes = query_buffer_bytes
        self.unauthenticated_arguments = unauthenticated_arguments


INLINE_BYTES_MAX: Final = 64 * 1024
"""The most bytes buffered while waiting for the end of an inline request or of a `*` or `$` header."""

MULTIBULK_MAX: Final = 2**31 - 1
UNAUTHENTICATED_BULK_BYTES: Final = 16384


class RequestReader:
    """Parses the bytes of one connection into requests, sent as arrays of bulk strings or inline.

    It combines two parsers. The fast one (fast_reader.py) takes all complete requests in canonical form. The
    general one handles the rest one request at a time: requests split across reads, large arguments, inline
    commands, unauthenticated clients and malformed input. Only the general parser reports errors.
    """

    __slots__ = (
        "_argv",
        "_buffer",
        "_bulk_size",
        "_large",
        "_missing",
        "_position",
        "_ready",
        "_split",
        "_taken",
        "authenticated",
        "limits",
        "on_pipeline",
    )

    def __init__(self, limits: Limits | None = None) -> None:
        self.limits = Limits() if limits is None else limits
        self.authenticated = True
        """While False, requests are limited to 10 arguments of 16 kB each, as for unauthenticated clients in
        Redis.

        Set it before feed() or between calls of next().
        """
        self.on_pipeline: Callable[[list[list[bytes]]], None] | None = None
        """An optional callback that sees a pipeline's requests before next() returns them, to prefetch
        keys.
        """
        self._ready: list[list[bytes]] = []
        """Parsed requests in reverse order, so that next() can pop them."""
        self._buffer = bytearray()
        self._position = 0
        self._split = False
        self._argv: list[bytes] = []
        self._missing = 0
        self._bulk_size = -1
        self._large: IncomingBulk | None = None
        """The current argument if it is large. Only its CRLF then passes through the buffer."""
        self._taken = 0

    def pending_bytes(self) -> int:
        """Returns the number of buffered bytes that belong to requests which are not complete yet."""
        return self._taken + len(self._buffer) - self._position

    def has_more(self) -> bool:
        """Whether there is buffered input from which next() may return a request."""
        return bool(self._ready or self._buffer)

    def feed(self, data: bytes) -> None:
        """Adds bytes read from the connection. Raises QueryBufferExceeded."""
        if not (self._buffer or self._missing):
            end = self._read_plain(data, 0)
        else:
            buffered = len(self._buffer) - self._position
            if self._taken + buffered + len(data) > self.limits.query_buffer_bytes:
                raise QueryBufferExceeded("Protocol error: query buffer limit exceeded")
            self._split = True
            if self._large is None:
                rest = self._bulk_size - buffered
                end = self._resume(data, rest) if self.authenticated and 0 <= rest <= len(data) - 2 else 0
            else:
                end = self._large.take(data)
                self._taken += end
        if end < len(data):
            self._buffer += data[end:] if end else data

    def _resume(self, data: bytes, rest: int) -> int:
        """Completes a split argument with the first `rest` bytes of `data`, and parses on in `data` itself,
        so that a pipeline of large values is not copied to the buffer. Returns the offset where it stopped.
        """
        self._argv.append(joined(self._buffer, self._position, len(self._buffer), data, rest))
        self._taken += self._bulk_size + 2
        self._buffer = bytearray()  # clear() would keep a huge argument's mapping, which is slow to grow.
        self._position, self._bulk_size = 0, -1
        self._missing -= 1
        end = self._read_arguments(data, rest + 2)
        if self._missing:
            self._taken += end - rest - 2
            return end
        self._ready.append(self._argv)
        self._argv, self._taken, self._split = [], 0, False
        return self._read_plain(data, end)

    def _read_arguments(self, data: bytes | bytearray, start: int) -> int:
        """Adds the complete, ordinary arguments in data[start:] to the request, and returns their end."""
        before = len(self._argv)
        end = read_arguments(data, start, self._argv, self._missing, self._bulk_bytes_max())
        self._missing -= len(self._argv) - before
        return end

    def _bulk_bytes_max(self) -> int:
        if self.authenticated:
            return self.limits.bulk_bytes
        return min(self.limits.bulk_bytes, UNAUTHENTICATED_BULK_BYTES)

    def next(self) -> list[bytes] | None:
        """Returns the next request, which is never empty, or None if more bytes are needed.

        Raises ProtocolError, and keeps raising it on later calls. The caller must close the connection.
        """
        if self._ready:
            return take_last(self._ready)
        return self._next_general() if self._buffer else None

    def peek(self) -> list[bytes] | None:
        """Returns the request that next() will return if it is already parsed, and otherwise None."""
        return self._ready[-1] if self._ready else None

    def _read_plain(self, data: bytes | bytearray, start: int) -> int:
        """Queues the complete, ordinary requests in data[start:] for next(), using the fast parser
        (fast_reader.py).

        Returns the offset of the first byte that is left for the slower, general parser.
        """
        if not self.authenticated or len(data) - start > self.limits.bulk_bytes:
            return start
        found = [] if self._ready else self._ready
        end = read_plain(data, start, found)
        if len(found) > 1:
            found.reverse()
            if self.on_pipeline is not None:
                self.on_pipeline(found)
        if found is not self._ready:
            self._ready = found + self._ready
        return end

    # The general parser

    def _next_general(self) -> list[bytes] | None:
        argv = self._one()
        if argv is None:
            del self._buffer[: self._position]
            self._position = 0
            return None
        self._taken = 0
        if self._split:
            # The split request is complete, so the fast parser may handle what follows. Try it only once per
            # feed(), to keep parsing linear in the input size.
            self._split = False
            del self._buffer[: self._read_plain(self._buffer, self._position)]
            self._position = 0
        elif self._position == len(self._buffer):
            self._buffer = bytearray()
            self._position = 0
        return argv

    def _one(self) -> list[bytes] | None:
        """Parses the next non-empty request, or returns None if it is incomplete."""
        buffer = self._buffer
        while self._missing or self._position < len(buffer):
            if self._missing:
                return self._arguments()
            if buffer[self._position] == 0x2A:
                if not self._multibulk_header():
                    return None
            else:
                args = self._inline()
                if args is None or args:
                    return args
            if not self._missing:
                self._taken = 0
        return None

    def _arguments(self) -> list[bytes] | None:
        while self._missing:
            if self._bulk_size < 0:
                self._advance(self._read_arguments(self._buffer, self._position))
                if not self._missing:
                    break
                if not self._bulk_header():
                    return None
            start, size = self._position, self._bulk_size
            if len(self._buffer) < start + size + 2:
                if is_large(size):
                    self._large, self._bulk_size = IncomingBulk(size), 0
                    self._advance(start + self._large.take(self._buffer[start:]))
                return None
            if self._large is None:
                self._argv.append(joined(self._buffer, start, start + size, b"", 0))
            else:
                self._argv.append(self._large.value())
                self._large = None
            self._advance(start + size + 2)
            self._bulk_size = -1
            self._missing -= 1
        argv, self._argv = self._argv, []
        return argv

    def _multibulk_header(self) -> bool:
        count = read_length(self._buffer, self._position, b"*")
        if count >= 0 and self.authenticated:
            self._advance(self._position + _header_bytes(count))
            self._missing = count
            return True
        return self._unusual_multibulk_header()

    def _unusual_multibulk_header(self) -> bool:
        line = self._line(b"\r", "too big mbulk count string")
        if line is None:
            return False
        count = parse_integer(line[1:])
        if count is None or count > MULTIBULK_MAX:
            raise ProtocolError("Protocol error: invalid multibulk length")
        if count > self.limits.unauthenticated_arguments and not self.authenticated:
            raise ProtocolError("Protocol error: unauthenticated multibulk length")
        self._advance(self._position + len(line) + 2)
        self._missing = max(count, 0)
        return True

    def _bulk_header(self) -> bool:
        size = read_length(self._buffer, self._position, b"$")
        if 0 <= size <= self._bulk_bytes_max():
            self._advance(self._position + _header_bytes(size))
            self._bulk_size = size
            return True
        return self._unusual_bulk_header()

    def _unusual_bulk_header(self) -> bool:
        line = self._line(b"\r", "too big bulk count string")
        if line is None:
            return False
        if line[:1] != b"$":
            got = " " if line[:1] in b"\r\n" else chr(line[0])
            raise ProtocolError(f"Protocol error: expected '$', got '{got}'")
        size = parse_integer(line[1:])
        if size is None or not 0 <= size <= self.limits.bulk_bytes:
            raise ProtocolError("Protocol error: invalid bulk length")
        if size > UNAUTHENTICATED_BULK_BYTES and not self.authenticated:
            raise ProtocolError("Protocol error: unauthenticated bulk length")
        self._advance(self._position + len(line) + 2)
        self._bulk_size = size
        return True

    def _inline(self) -> list[bytes] | None:
        line = self._line(b"\n", "too big inline request")
        if line is None:
            return None
        args = split_args(line)
        if args is None:
            raise ProtocolError("Protocol error: unbalanced quotes in request")
        self._advance(self._position + len(line) + 1)
        return args

    def _line(self, end: bytes, too_big: str) -> bytes | None:
        """Returns the buffered bytes up to the next terminator `end` (CR or LF), or None if the line is
        incomplete.

        A line that ends in CR is complete only when one more byte, normally LF, has arrived. Terminators
        after a NUL byte are not found, as in Redis, which searches with strchr(). Raises ProtocolError with
        the text `too_big` if an incomplete line exceeds 64 kB.
        """
        buffer, start = self._buffer, self._position
        at = buffer.find(end, start)
        if at < 0 or buffer.find(b"\0", start, at) >= 0:
            if len(buffer) - start > INLINE_BYTES_MAX:
                raise ProtocolError(f"Protocol error: {too_big}")
            return None
        if end == b"\r" and at + 1 >= len(buffer):
            return None
        return bytes(buffer[start:at])

    def _advance(self, position: int) -> None:
        self._taken += position - self._position
        self._position = position


def _header_bytes(number: int) -> int:
    """Returns the length of a header such as `$5` with its CRLF."""
    size = 4
    while number >= 10:
        number //= 10
        size += 1
    return size


_INCOMPLETE_BYTES_MAX: Final = 1 << 14
"""read_ahead() parses nothing if more than this many bytes were left over from earlier chunks.

They belong to one long, incomplete command, which would otherwise be rescanned for every chunk.
"""
_AHEAD_BYTES_MAX: Final = 1 << 18


def read_ahead(buffer: bytearray, new_bytes: int) -> list[list[bytes]]:
    """Quickly parses complete commands at the start of an AOF or replication buffer, without consuming them.

    `new_bytes` is how much the buffer has just grown. Returns some of the leading commands, possibly none, in
    reverse order. Each one appears in the buffer exactly as encode_command() writes it, so the caller can
    count its bytes for file and replication offsets.
    """
    found: list[list[bytes]] = []
    if len(buffer) - new_bytes <= _INCOMPLETE_BYTES_MAX:
        read_plain(buffer[:_AHEAD_BYTES_MAX], 0, found)
        found.reverse()
    return found


class ReplyReader:
    """Parses replies from another node. Errors are returned as ErrorReply values, and statuses as bytes."""

    __slots__ = ("_reader",)

    _NEED_MORE: Final = object()

    def __init__(self) -> None:
        self._reader = hiredis.Reader(replyError=_ReplyError, notEnoughData=ReplyReader._NEED_MORE)

    def feed(self, data: bytes) -> None:
        """Adds bytes read from the connection."""
        self._reader.feed(data)

    def replies(self) -> list[Reply]:
        """Returns all complete replies. Raises ProtocolError for invalid RESP."""
        try:
            found = list(iter(self._reader.gets, ReplyReader._NEED_MORE))
        except hiredis.ProtocolError as error:
            raise ProtocolError(f"Protocol error: {error}") from None
        return [_as_reply(value) for value in found]


class _ReplyError(Exception):
    """The exception class that hiredis requires for error replies."""


def _as_reply(value: Any) -> Any:
    if isinstance(value, _ReplyError):
        return ErrorReply(str(value).encode("utf-8", "surrogateescape"))
    if isinstance(value, list):
        return [item if type(item) is bytes else _as_reply(item) for item in value]
    if isinstance(value, dict):
        return {key: _as_reply(item) for key, item in value.items()}
    return value
