"""The variable `version` of nodes.conf, by which a restart chooses between it and `nodes.conf.recent`.

It includes two checksums. That of the whole file exposes a `nodes.conf.recent` that a power cut has torn. The
other omits addresses and whitespace, because startup scripts routinely replace IP addresses in nodes.conf.
A nodes.conf with any other edit always wins, like one without that variable.
"""

from __future__ import annotations

import re
import zlib
from typing import NamedTuple

RECENT_SUFFIX = ".recent"
END = b" end 1\n"
_VERSION = re.compile(rb" version (\w+)/(\d{1,19})/(\d{1,19})/([0-9a-f]{8})/([0-9a-f]{8}) end 1\s*\Z")
_ADDRESS = re.compile(rb"^([0-9a-f]{40})[ \t]+([^\s,]+)(\S*)", re.MULTILINE)
"""Matches a node's id, its `ip:port@bus-port`, and the names and ports that the node announces itself."""


class Version(NamedTuple):
    """`number` counts the versions of one process. nodes.conf had at least version `saved` at the time."""

    run_id: str
    number: int
    saved: int


def add_version(text: str, version: Version) -> bytes:
    data = text.encode().removesuffix(END) + f" version {'/'.join(map(str, version))}/".encode()
    return b"%s%08x/%08x%s" % (data, zlib.crc32(data), _state_checksum(data), END)


def newest(saved: bytes, recent: bytes) -> bytes:
    """Returns `recent` if it is an intact successor of `saved`, with the addresses of `saved` if those were
    edited. Otherwise returns `saved`.
    """
    old, new = _VERSION.search(saved), _VERSION.search(recent)
    if not (
        old and new and _is_intact(new) and old[1] == new[1] and int(new[3]) <= int(old[2]) < int(new[2])
    ):
        return saved
    if _is_intact(old):
        return recent
    if _state_checksum(saved[: old.start(4)]) != int(old[5], 16):
        return saved
    edited = {node_id: address for node_id, address, _ in _ADDRESS.findall(saved)}
    return _ADDRESS.sub(lambda line: b"%s %s%s" % (line[1], edited.get(line[1], line[2]), line[3]), recent)


def _is_intact(version: re.Match[bytes]) -> bool:
    return zlib.crc32(version.string[: version.start(4)]) == int(version[4], 16)


def _state_checksum(data: bytes) -> int:
    lines = (line.split(None, 2) for line in data.splitlines())
    return zlib.crc32(b"".join(b" ".join(fields[::2]).rstrip() for fields in lines))
