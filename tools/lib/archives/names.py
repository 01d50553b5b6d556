"""The names of an archive's objects, which docs/internals/formats.md describes."""

from __future__ import annotations

import re
from hashlib import sha256

LOG, MERGED, SNAPSHOTS, SHARED, RETENTION = "log", "merged", "snapshots", "shared", "retention"
BLOCKS = (64, 4096)
"""A merged object lies within one block of each size, or is made of whole ones. The first begins at 1."""

_NAME = re.compile(r"[a-z]+/(\d{12})(?:-(\d{12})|-\w+\.(?:rdb|json))?")


def block_start(number: int, size: int = 0) -> int:
    """The default is a large block."""
    size = size or BLOCKS[-1]
    return (max(number, 1) - 1) // size * size + 1


def digits(number: int) -> str:
    return f"{number:012}"


def segments_name(first: int, last: int) -> str:
    return f"{LOG}/{digits(first)}" if first == last else f"{MERGED}/{digits(first)}-{digits(last)}"


def snapshot_name(first: int, token: str) -> str:
    return f"{SNAPSHOTS}/{digits(first)}-{token}.rdb"


def shared_name(first: int, data: bytes) -> str:
    return f"{SHARED}/{digits(first)}-{sha256(data).hexdigest()}.json"


def retention_name(number: int, keep_ms: int) -> str:
    return f"{RETENTION}/{digits(number)}-{keep_ms}.json"


def suffix_of(name: str) -> str:
    """Returns the checksum in the name of shared settings, or the milliseconds in that of a retention."""
    return name.partition("-")[2].removesuffix(".json")


def numbers_of(name: str, *, partial: bool = False) -> tuple[int, int] | None:
    """Returns the first and last number in a name, or None for another file. `partial` allows unfinished."""
    found = (_NAME.match if partial and name.endswith(".partial") else _NAME.fullmatch)(name)
    return (int(found[1]), int(found[2] or found[1])) if found else None
