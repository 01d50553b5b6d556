"""All that the recorder can do. Nothing here waits: the recorder looks at the results in a later tick."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from concurrent.futures import Future
from dataclasses import dataclass, field
from typing import BinaryIO, NamedTuple, Protocol

from starling.protocol.archiving import NodeState
from starling.tools.lib.archives.objects import Objects
from starling.tools.lib.bulk.reading.snapshot import Position
from starling.tools.lib.client.connection import Address
from starling.tools.lib.nodes.topology import Member


@dataclass(slots=True)
class Now:
    """The archiver's two clocks at the start of a tick. The recorder's parts share one such object."""

    monotonic_ms: int = 0
    wall_ms: int = 0


class View(NamedTuple):
    """The cluster as one of its nodes sees it."""

    addresses: list[Address]
    members: dict[str, Member]
    shared: bytes | None
    """The shared users and settings, b"" if there are none, or None if they have not been read."""


@dataclass(slots=True)
class Feed:
    """A connection that receives a replication stream."""

    start: Future[Position | None] = field(default_factory=Future)
    """Where the stream begins, or None if the node cannot continue at the requested position."""
    chunks: deque[tuple[bytes, int]] = field(default_factory=deque)
    """What has arrived, and when on the monotonic clock. Nothing more is read while many chunks wait."""
    is_open: bool = True
    """The recorder clears it to close the connection."""


class Copy(NamedTuple):
    """A snapshot in a temporary file."""

    file: BinaryIO
    position: Position
    size: int
    sha256: str


class Outside(Protocol):
    """A Future fails with AdminError for a node, and with OSError for the storage."""

    def read_node(self, address: Address, lag_ms: int) -> Future[NodeState]: ...

    def read_cluster(self, shared_version: int | None) -> Future[View]: ...

    def open_stream(self, address: Address, after: Position | None, archive: str) -> Feed:
        """Without a position, the stream begins now."""

    def copy_shard(self, address: Address, after: Position, is_wanted: Callable[[], bool]) -> Future[Copy]:
        """Takes a snapshot of that history, at or after the position."""

    def use_storage[T](self, objects: Objects, job: Callable[[Objects], T]) -> Future[T]: ...

    def token(self) -> str:
        """Returns random letters and digits for a name."""

    def say(self, text: str) -> None: ...
