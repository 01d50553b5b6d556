"""Finds the keys of the writes that an in-sync replica has not acknowledged (cluster-write-acks).

A stalled replica may still be elected, and would then lack those writes. Reading their keys must wait, but
all other keys are the same on both nodes. The keys are parsed from the replication backlog, so that writes
cost nothing extra while the replicas keep up.
"""

from __future__ import annotations

from starling.cluster.engine.command_table import is_custom
from starling.cluster.server.server import Server
from starling.cluster.spec.command import CommandSpec
from starling.protocol.resp.reader import Limits, RequestReader

KEYS_MAX = 100_000
_KEY_OVERHEAD_BYTES = 96
_READS_UNNAMED_KEYS = frozenset(
    ("eval", "eval_ro", "evalsha", "evalsha_ro", "fcall", "fcall_ro", "exec", "sort", "sort_ro")
)
_READS_LIBRARIES = ("function|list", "function|dump")
_NO_LIMITS = Limits(2**63 - 1, 2**63 - 1)


def reads_data(spec: CommandSpec) -> bool:
    """Returns whether a command's reply can depend on keys or function libraries."""
    if spec.name.startswith("ft.cursor"):
        return False  # Each batch of rows has waited, and an error in their place would lose them.
    return "readonly" in spec.flags or spec.writes or spec.name in _READS_LIBRARIES or _reads_any_key(spec)


def _reads_any_key(spec: CommandSpec) -> bool:
    return spec.name in _READS_UNNAMED_KEYS or is_custom(spec)


class WrittenKeys:
    """The keys of some writes. If they cannot be listed, every key counts as written: after FLUSHALL, or
    beyond KEYS_MAX.
    """

    def __init__(self) -> None:
        self.is_listed = True
        self.size_bytes = 0
        self._keys: set[bytes] = set()

    def add(self, spec: CommandSpec | None, argv: list[bytes]) -> None:
        found = spec.keys(argv) if spec is not None else []
        for key in found:
            if key not in self._keys:
                self._keys.add(key)
                self.size_bytes += _KEY_OVERHEAD_BYTES + len(key)
        if spec is None or (spec.writes and not found) or len(self._keys) > KEYS_MAX:
            self.add_all()

    def add_all(self) -> None:
        self.is_listed, self.size_bytes, self._keys = False, 0, set()

    def may_affect(self, spec: CommandSpec, argv: list[bytes]) -> bool:
        """Returns whether the reply to a read may depend on one of the writes."""
        if not self.is_listed:
            return True
        if spec.name in _READS_LIBRARIES:
            return False  # A change of libraries names no key, and so ends the listing.
        keys = [] if _reads_any_key(spec) else spec.keys(argv)
        return not self._keys.isdisjoint(keys) if keys else bool(self._keys)


class UnconfirmedKeys:
    """The keys that were written after the replication offset `confirmed`. If the writes have left the
    backlog, every key counts as written.
    """

    def __init__(self, server: Server, confirmed: int) -> None:
        self.confirmed = self._parsed = confirmed
        self._server = server
        self._reader = RequestReader(_NO_LIMITS)
        self._keys = WrittenKeys()

    def size_bytes(self) -> int:
        return self._keys.size_bytes

    def parse_up_to(self, written: int) -> None:
        backlog, keys = self._server.replication.backlog, self._keys
        while keys.is_listed and self._parsed < written:
            if backlog is None or self._parsed + 1 < backlog.first_offset:
                keys.add_all()
            elif self._parsed + 1 < backlog.next_offset:
                block = backlog.read_block(self._parsed + 1)[: written - self._parsed]
                self._parsed += len(block)
                self._reader.feed(block)
                while keys.is_listed and (argv := self._reader.next()) is not None:
                    keys.add(self._server.runner.lookup_propagated(argv), argv)
            else:
                return  # The rest enters the backlog at the end of this loop iteration.

    def may_affect(self, spec: CommandSpec, argv: list[bytes], written: int) -> bool:
        """Returns whether the reply to a read may depend on a write up to the offset `written`."""
        self.parse_up_to(written)
        return self._parsed < written or self._keys.may_affect(spec, argv)
