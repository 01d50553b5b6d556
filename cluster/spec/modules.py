"""The Redis modules whose commands are built in. Clients look for them before they use those commands."""

from __future__ import annotations

from typing import Final, NamedTuple

from starling.protocol.resp.types import Reply


class Module(NamedTuple):
    name: str
    version: int


MODULE_OF_GROUP: Final = {
    "json": Module("ReJSON", 20803),
    **dict.fromkeys(("search", "suggestion"), Module("search", 21005)),
    **dict.fromkeys(("bloom", "cuckoo", "cms", "topk", "tdigest"), Module("bf", 20802)),
    "timeseries": Module("timeseries", 11202),
}
"""The module that has each group of commands in Redis."""
MODULES: Final = tuple(dict.fromkeys(MODULE_OF_GROUP.values()))

MODULE_LIST: Final[list[Reply]] = [
    {b"name": name.encode(), b"ver": version, b"path": b"", b"args": []} for name, version in MODULES
]
"""The modules in MODULE LIST and HELLO. As in Redis, a built-in one has an empty path."""
