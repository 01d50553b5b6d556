"""The fast request parser, for the common case: small requests that arrive complete in one read.

The input is split at CRLF and accepted for as long as the requests are "plain": canonical and small counts
and lengths, and no CRLF inside an argument. RequestReader handles the rest. hiredis is faster but is made for
replies, so it would need guards against nested and other types, and against allocating memory for a merely
declared length.
"""

from __future__ import annotations

import re
from typing import Final

from starling.protocol.resp.layouts import Layouts
from starling.protocol.resp.primitives import BULK_HEADERS

_PARTS: Final = {b"*%d" % count: 2 * count for count in range(1, 1025)}
"""Maps the `*<count>` line of a plain request to the number of lines that follow it."""
_LARGE_BULK: Final = re.compile(rb"\r\n\$(?:[5-9]|\d\d)\d{3}")
_LOOKAHEAD_BYTES: Final = 128
"""If a large argument is declared within this many bytes, splitting the input would be wasted work."""

_layouts: Final = Layouts()


def intern_name(command_name: bytes) -> bytes:
    """Registers a command name and returns the object that the compiled parser will use for it as argv[0].

    A dict finds an identical key object faster than an equal one.
    """
    return command_name


def read_plain(data: bytes | bytearray, start: int, found: list[list[bytes]]) -> int:
    """Parses the complete, canonical requests at data[start:] into the empty list `found`.

    Returns the offset after them.
    """
    if start or type(data) is not bytes:
        return start + read_plain(bytes(memoryview(data)[start:]), 0, found)
    size = len(data)
    layout = _layouts.by_size.get(size)
    if layout is not None and layout.read(data, found):
        return size
    if size > len(BULK_HEADERS) and _LARGE_BULK.search(data, 0, _LOOKAHEAD_BYTES):
        return 0
    parts = data.split(b"\r\n")
    start, last = 0, len(parts) - 1
    headers = BULK_HEADERS
    try:
        while start < last:
            index = start + 1
            end = index + _PARTS[parts[start]]
            argv = parts[start + 2 : end : 2]
            for argument in argv:
                if parts[index] != headers[len(argument)]:
                    break
                index += 2
            if index != end or end > last:
                break
            found.append(argv)
            start = end
    except LookupError:
        pass
    if start == last and not parts[last]:
        _layouts.parsed(size, found)
        return size
    return sum(map(len, parts[:start])) + 2 * start
