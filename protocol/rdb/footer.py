"""Checks the header, EOF opcode and checksum of an RDB file as it streams in, without parsing it.

A replica uses this to reject a damaged full sync before it discards its own data.
"""

from __future__ import annotations

from typing import Final

from starling.protocol.checksum import crc64
from starling.protocol.rdb import codes
from starling.protocol.rdb.errors import CorruptPayload
from starling.protocol.rdb.versions import HEADER_BYTES, parse_header

CHECKSUM_BYTES: Final = 8
CHECKSUM_SINCE: Final = 5


class FooterCheck:
    """Verifies an RDB file's header and footer. Pass all its bytes to feed(), then call error().

    With `checksum` False the CRC is not verified, as with `rdbchecksum no`. `relaxed` accepts unknown
    versions.
    """

    def __init__(self, *, checksum: bool = True, relaxed: bool = False) -> None:
        self._relaxed = relaxed
        self._checksum = checksum
        self._head = b""
        self._tail = b""
        self._end = -1
        self._crc = 0

    def feed(self, data: bytes) -> None:
        """Adds the file's next chunk to the checksum, keeping only the first and last few bytes."""
        if len(self._head) < HEADER_BYTES:
            self._head += data[: HEADER_BYTES - len(self._head)]
        data = self._tail + data
        self._crc = crc64(data[:-CHECKSUM_BYTES], self._crc)
        if len(data) > CHECKSUM_BYTES:
            self._end = data[-CHECKSUM_BYTES - 1]
        self._tail = data[-CHECKSUM_BYTES:]

    def error(self) -> str:
        """Returns the reason why the file is invalid, or "" if it is valid. Call it after the last chunk."""
        try:
            version = parse_header(self._head, relaxed=self._relaxed)
        except CorruptPayload as error:
            return str(error)
        if version < CHECKSUM_SINCE:
            return ""
        if self._end != codes.EOF:
            return "unexpected end"
        stored = int.from_bytes(self._tail, "little")
        return "" if not self._checksum or stored in (0, self._crc) else "Wrong RDB checksum"
