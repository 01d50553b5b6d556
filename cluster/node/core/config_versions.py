"""The variable `version` of nodes.conf, by which a restart chooses between it and `nodes.conf.recent`.

It includes a checksum of the file. After a power cut, that exposes a torn `nodes.conf.recent`. It also
exposes a nodes.conf that was edited, which always wins, like one from an older release or from Redis.
"""

from __future__ import annotations

import re
import zlib
from typing import NamedTuple

RECENT_SUFFIX = ".recent"
END = b" end 1\n"
_VERSION = re.compile(rb" version (\w+)/(\d{1,19})/(\d{1,19})/([0-9a-f]{8})" + END + rb"\Z")


class Version(NamedTuple):
    """`number` counts the versions of one process. nodes.conf had at least version `saved` at the time."""

    run_id: str
    number: int
    saved: int


def add_version(text: str, version: Version) -> bytes:
    data = text.encode().removesuffix(END) + f" version {'/'.join(map(str, version))}/".encode()
    return b"%s%08x%s" % (data, zlib.crc32(data), END)


def newest(saved: bytes, recent: bytes) -> bytes:
    """Returns `recent` if it is an intact successor of `saved`, and otherwise `saved`."""
    old, new = _version(saved), _version(recent)
    is_successor = old and new and old.run_id == new.run_id and new.saved <= old.number < new.number
    return recent if is_successor else saved


def _version(data: bytes) -> Version | None:
    found = _VERSION.search(data)
    if found is None or zlib.crc32(data[: found.start(4)]) != int(found[4], 16):
        return None
    return Version(found[1].decode(), int(found[2]), int(found[3]))
