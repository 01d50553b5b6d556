"""Requests in the form in which nearly all of them come: small, and whole in one read.

What has come is split at its line ends, and taken as long as it is plain, line for line: small counts and
sizes, no line end inside an argument. hiredis is quicker, but made for replies: it would have to be guarded
against nested and other types and against reserving memory on a mere promise.
"""

from __future__ import annotations

import re
from typing import Final

from starling.protocol.resp.layouts import Layouts
from starling.protocol.resp.primitives import BULK_HEADERS

_PARTS: Final = {b"*%d" % count: 2 * count for count in range(1, 1025)}
"""The count line of a plain request, and how many parts follow it."""
_LARGE_BULK: Final = re.compile(rb"\r\n\$(?:[5-9]|\d\d)\d{3}")
_LOOKED_AT_BYTES: Final = 128
"""Where a large argument comes so soon, to split all that follows would be in vain."""

_layouts: Final = Layouts()


def intern_name(word: bytes) -> bytes:
    """The object that the compiled form gives from now on for a request's first word where it is this one: a
    dict finds its own key sooner than an equal one."""
    return word


def read_plain(data: bytes | bytearray, start: int, found: list[list[bytes]]) -> int:
    """Appends the plain requests that `data` has from `start` on to `found`, which is empty; where they
    end."""
    if start or type(data) is not bytes:
        return start + read_plain(bytes(memoryview(data)[start:]), 0, found)
    size = len(data)
    layout = _layouts.by_size.get(size)
    if layout is not None and layout.read(data, found):
        return size
    if size > len(BULK_HEADERS) and _LARGE_BULK.search(data, 0, _LOOKED_AT_BYTES):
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
