"""The Redis modules whose commands are built in. Clients look for them before they use those commands."""

from __future__ import annotations

from typing import Final, NamedTuple

from starling.protocol.resp.types import Reply


class Module(NamedTuple):
    name: str
    version: int


MODULE_OF_GROUP: Final = {"json": Module("ReJSON", 20803), "search": Module("search", 21005)}
"""The module that has each group of commands in Redis."""

MODULE_LIST: Final[list[Reply]] = [
    {b"name": name.encode(), b"ver": version, b"path": b"", b"args": []}
    for name, version in MODULE_OF_GROUP.values()
]
"""The modules in MODULE LIST and HELLO. As in Redis, a built-in one has an empty path."""
