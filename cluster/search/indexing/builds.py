"""The running builds of a node's indexes, and the one scan of the keys that they share.

The scan only hands each index the keys of its documents. An index then works through its own keys, so a small
one does not wait for a large one, and its progress is known exactly.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import field
from typing import Protocol

from starling.cluster.search.indexing.environment import Environment
from starling.cluster.spec.errors import CommandError
from starling.protocol.gossip.health import IndexState
from starling.protocol.values import mutable

SCAN_KEYS = 256
BLOCKING_NS = 250_000_000
"""How long transactions and scripts may wait for a build, while no other client is served. They share this
time, so that neither retries nor a loop in a script can add up to more.
"""
NODE_BLOCKING_NS = 2 * BLOCKING_NS
NODE_BLOCKING_SHARE = 4
"""All builds together get NODE_BLOCKING_NS at once, and beyond that a quarter of the node's time."""
NOT_BUILT = "ERR The index is still being built, and a transaction or script cannot wait for that"


class Buildable(Protocol):
    def is_document(self, key: bytes) -> bool: ...

    def progress(self) -> tuple[int, int]: ...


@mutable
class Build:
    """The work that an index has left after FT.CREATE, FT.ALTER or a load."""

    began_ms: int
    is_loading: bool = False
    """Whether the index came with the node's data, as at a restart, so that the other nodes have it built."""
    is_scanning: bool = False
    keys: list[bytes] = field(default_factory=list)
    """Those that the scan has found, and that are not indexed yet."""
    done: int = 0
    blocked_ns: int = 0


class Builds:
    def __init__(
        self, environment: Environment, by_prefix: Mapping[int, Mapping[bytes, Sequence[Buildable]]]
    ) -> None:
        self._environment, self._by_prefix = environment, by_prefix
        self.running: dict[Buildable, Build] = {}
        """The oldest comes first."""
        self._cursor = self._blocked_ns = self._counted_at_ns = 0
        self._scanning: dict[Buildable, Build] = {}
        self._waiting: dict[Buildable, Build] = {}
        """These have missed the start of the present scan, and share the next."""
        self.is_paused = False
        """Whether the background job leaves the builds alone. Queries still advance them."""

    def tick(self) -> None:
        self.is_paused = bool(self.running) and self._environment.awaits_evictions()

    def begin(self, index: Buildable, *, scans: bool) -> Build:
        """Starts a build, or adds to the one that is running."""
        environment = self._environment
        build = self.running.setdefault(index, Build(environment.database.clock.monotonic_ms()))
        build.is_loading |= environment.is_receiving_data()
        if scans:
            self._scanning.pop(index, None)
            self._waiting[index], build.is_scanning, build.keys, build.done = build, True, [], 0
        return build

    def end(self, index: Buildable) -> None:
        for table in (self.running, self._scanning, self._waiting):
            table.pop(index, None)

    def count_blocking(self, index: Buildable, spent_ns: int) -> None:
        """Raises CommandError once the time of this build, or that of the node, is used up."""
        build, now_ns = self.running[index], self._environment.database.clock.stopwatch_ns()
        # Retries that are refused must not use up the time of other builds.
        if build.blocked_ns > BLOCKING_NS:
            raise CommandError(NOT_BUILT)
        build.blocked_ns += spent_ns
        earned_ns, self._counted_at_ns = (now_ns - self._counted_at_ns) // NODE_BLOCKING_SHARE, now_ns
        self._blocked_ns = min(max(0, self._blocked_ns - earned_ns) + spent_ns, NODE_BLOCKING_NS)
        if build.blocked_ns > BLOCKING_NS or self._blocked_ns == NODE_BLOCKING_NS:
            raise CommandError(NOT_BUILT)

    def state(self) -> IndexState:
        if not self.running:
            return IndexState.BUILT
        is_loading = any(each.is_loading for each in self.running.values())
        return IndexState.LOADING if is_loading else IndexState.BUILDING

    def percent(self) -> int:
        """Returns the share of the documents that all builds together have done."""
        shares = [index.progress() for index in self.running]
        return 100 * sum(done for done, _ in shares) // sum(total for _, total in shares) if shares else 100

    def scan(self) -> None:
        """Does one step of the scan."""
        if not self._scanning:
            self._scanning, self._waiting, self._cursor = self._waiting, {}, 0
        scanning = self._scanning
        self._cursor, keys = self._environment.database.scan(self._cursor, SCAN_KEYS)
        for length, table in self._by_prefix.items():
            for key in keys:
                for index in table.get(key[:length], ()):
                    if index in scanning and index.is_document(key):
                        scanning[index].keys.append(key)
        if not self._cursor:
            for build in scanning.values():
                build.is_scanning = False
            scanning.clear()
