"""Spreads directives through the members' memory while disks fail, since the remedy must not need a disk.

There is no agreement without disks, so the last writer wins. Each change of a directive has a *serial*: the
Unix time, raised above every serial that its author knows for that directive. An unstored value stays in
force until a value with the same or a higher serial is stored. So an earlier change that a slow disk
completes late does not undo a later one.

1. If a member's change takes too long, the member asks the voters to test their disks. If no disk fails, it
   keeps waiting.
2. Otherwise it sends the value to all members. Each member passes its unstored values on to a random member
   every second, and to any node that is catching up.
3. The coordinator submits the unstored values as an ordinary change, until that succeeds.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from starling.cluster.core.coordination.timing import POLL_MS
from starling.cluster.core.coordination.voters import Messenger
from starling.cluster.core.data.shared_content import (
    EMPTY,
    Content,
    Entry,
    Key,
    Kind,
    decode_edits,
    encode_edits,
)
from starling.cluster.core.data.shared_io import SharedChanged
from starling.cluster.core.shared.store import Store
from starling.cluster.core.state import parts
from starling.cluster.spec.options import ACCESS_DIRECTIVES, DIRECTIVES
from starling.protocol.gossip.fields import MalformedFrame, Reader
from starling.protocol.gossip.shared_messages import UnstoredSettings
from starling.protocol.values import component

MAY_BE_UNSTORED: Final[frozenset[Key]] = frozenset(
    (Kind.DIRECTIVE, name.encode())
    for name, option in DIRECTIVES.items()
    if option.shared and name not in ACCESS_DIRECTIVES
)
_AUTHORS: Final = 1 << 16
_SERIAL_MAX: Final = 1 << 63


def serial_key(key: Key) -> Key:
    return Kind.INTERNAL, b"serial %b" % key[1]


@component
class Unstored:
    """`entries` has the unstored values, with their serials as versions."""

    _env: parts.Environment
    _outbox: parts.Outbox
    _members: parts.Members
    _voters: parts.Voters
    _messenger: Messenger
    _store: Store

    def __post_init__(self) -> None:
        self.entries: dict[Key, Entry] = {}
        self.lacking: set[str] = set()
        """The members that have not confirmed this node's latest change."""
        self.disk_failed_ms: int | None = None
        """When a voter last reported that its disk fails."""
        self.due_ms: int | None = None
        self._base = self._in_force = EMPTY
        self._serial = 0

    @property
    def in_force(self) -> Content:
        """The agreed state with the unstored values. It is the same object until either changes."""
        if self._base is not self._store.content:
            self._set(self.entries)
        return self._in_force

    @property
    def names(self) -> list[str]:
        return sorted(name.decode() for _, name in self.entries)

    def next_serial(self, key: Key, unix_ms: int) -> int:
        """Returns a serial above all that this node knows for the directive. The clock matters only between
        changes whose authors did not know of each other, and the node id breaks ties.
        """
        count = max(unix_ms, max(self._serial, self._latest_serial(key)) // _AUTHORS + 1)
        self._serial = count * _AUTHORS + int(self._members.me.node_id, 16) % _AUTHORS
        return self._serial

    def _stored_serial(self, key: Key) -> int:
        return int.from_bytes(self._store.content.get(*serial_key(key)).value or b"")

    def _latest_serial(self, key: Key) -> int:
        return max(self._stored_serial(key), self.entries[key].version if key in self.entries else 0)

    def _set(self, entries: Mapping[Key, Entry]) -> None:
        self.entries = {key: each for key, each in entries.items() if each.version > self._stored_serial(key)}
        base = self._base = self._store.content
        self._in_force = Content(base.header, {**base.entries, **self.entries}) if self.entries else base
        self.due_ms = (self.due_ms or self._env.now_ms + POLL_MS) if self.entries else None
        if not self.entries:
            self.lacking.clear()

    def _merge(self, entries: Mapping[Key, Entry]) -> None:
        newer = {
            key: each
            for key, each in entries.items()
            if key in MAY_BE_UNSTORED and self._latest_serial(key) < each.version < _SERIAL_MAX
        }
        if newer:
            self._set(self.entries | newer)
            self._outbox.emit_first(SharedChanged())

    def reset(self) -> None:
        """Forgets the values, so that none reaches another cluster."""
        if self.entries:
            self._set({})
            self._outbox.emit_first(SharedChanged())

    def spread(self, entries: Mapping[Key, Entry]) -> None:
        """Adds this node's change, if any. Then sends the unstored values to the voters and to the members
        that have not confirmed them, and asks those nodes to test their disks.
        """
        if entries:
            self._merge(entries)
            self.lacking = {peer.node_id for peer in self._members.others}
        for node_id in sorted({*self._voters.ids, *self.lacking} - {self._members.me.node_id}):
            self.send(node_id, is_request=True)
        self._store.test_disk()
        if self._store.disk_fails:
            self.disk_failed_ms = self._env.now_ms

    def send(self, node_id: str, *, is_request: bool = False) -> None:
        peer = self._members.get(node_id)
        if peer is not None:
            entries = encode_edits(key + each for key, each in self.entries.items())
            message = UnstoredSettings(*self._messenger.header(), entries, is_request, self._store.disk_fails)
            self._outbox.send(peer, message)

    def receive(self, message: UnstoredSettings) -> None:
        try:
            theirs = {each[:2]: Entry(*each[2:]) for each in decode_edits(Reader(message.entries))}
        except MalformedFrame:
            return
        self._merge(theirs)
        if self.entries.items() <= theirs.items():
            self.lacking.discard(message.sender)
        if message.disk_fails and message.sender in self._voters:
            self.disk_failed_ms = self._env.now_ms
        if message.is_request:
            self._store.test_disk()
            self.send(message.sender)

    def update(self) -> None:
        """Gossips the values, for members that were unreachable."""
        if self.due_ms is not None and self._env.now_ms >= self.due_ms:
            self.due_ms = self._env.now_ms + POLL_MS
            if self._members.others:
                self.send(self._env.rng.choice(self._members.others).node_id)
