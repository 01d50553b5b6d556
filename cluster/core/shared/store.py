"""This node's copy of the shared state, and the format of its file.

The file holds `STARLING-SHARED1`, the agreed and the staged content, each after its 32-bit length, and the
SHA-256 of all that. `cluster/core/data/shared_content.py` defines the encoding.
"""

from __future__ import annotations

import hashlib
from collections import deque
from typing import Final

from starling.cluster.core.data.shared_content import EMPTY, Content
from starling.cluster.core.data.shared_io import SaveShared, SharedApplied, SharedChanged
from starling.cluster.core.state import parts
from starling.protocol.gossip.autopilot_messages import NOTHING_SHARED, SharedStatus
from starling.protocol.gossip.autopilot_state import NO_STAMP, Stamp
from starling.protocol.gossip.fields import BYTES, MalformedFrame, Reader
from starling.protocol.values import component

SAVE_RETRY_MS: Final = 1000
SLOW_SAVE_MS: Final = 1000
_MAGIC: Final = b"STARLING-SHARED1"
_CHECKSUM_BYTES: Final = 32


@component
class Store:
    """`content` is the agreed version, which is in effect. `staged` is a draft of the next version, which may
    never be agreed, or EMPTY.
    """

    _env: parts.Environment
    _outbox: parts.Outbox
    _members: parts.Members
    _management: parts.Management

    def __post_init__(self) -> None:
        self.content = self.staged = EMPTY
        self.applied = SharedApplied(0)
        self._staged_on_disk = NO_STAMP
        self._saving: deque[tuple[Stamp, int]] = deque()
        """The staged version and the start of each save that is under way."""
        self._was_slow = False
        self._tested_until_ms = 0
        self.save_error = ""
        self.retry_ms: int | None = None

    @property
    def stamp(self) -> Stamp:
        """The stamp of `content`, or NO_STAMP if that is left over from another cluster and must not
        spread.
        """
        return (
            self.content.stamp if self.content.header.cluster_id == self._management.cluster_id else NO_STAMP
        )

    @property
    def status(self) -> SharedStatus:
        if self.content is self.staged:
            return NOTHING_SHARED
        is_applied = self.applied.version == self.content.version and not self._saving
        error = self.save_error or self.applied.error
        return SharedStatus(self.stamp, self._staged_on_disk, is_applied, error)

    @property
    def is_saving(self) -> bool:
        return bool(self._saving)

    @property
    def disk_fails(self) -> bool:
        """Whether the last save has failed, or a current one is slow."""
        now_ms = self._env.now_ms
        is_slow = bool(self._saving) and now_ms - self._saving[0][1] >= SLOW_SAVE_MS
        return is_slow or bool(self.save_error) or (self._was_slow and now_ms < self._tested_until_ms)

    def test_disk(self) -> None:
        """Saves the file only to update `disk_fails`. Failing disks can prevent the election of a
        coordinator, and then no draft arrives that would show the failure.
        """
        if not self._saving and self._env.now_ms >= self._tested_until_ms:
            self._save()

    def find(self, stamp: Stamp) -> Content | None:
        return next((each for each in (self.content, self.staged) if each.stamp == stamp), None)

    def stage(self, content: Content) -> None:
        self.staged = content
        self._save()

    def commit(self, content: Content) -> None:
        """Puts agreed content into effect, unless this node already has newer content."""
        if content.stamp > self.stamp:
            self._replace(content, self.staged if self.staged.stamp > content.stamp else EMPTY)

    def _replace(self, content: Content, staged: Content) -> None:
        self.content, self.staged, self.applied = content, staged, SharedApplied(0)
        self._outbox.emit_first(SharedChanged())
        self._save()

    def update(self) -> None:
        cluster_id = self.content.header.cluster_id
        # A node that has merely been reset keeps its users and its password, as in Redis.
        if cluster_id not in ("", self._management.cluster_id) and (
            self._management.cluster_id or (self._members.others and not self._management.is_managed)
        ):
            self._outbox.trace(
                "warning", f"Dropping the shared users and settings of former cluster {cluster_id}"
            )
            self._replace(EMPTY, EMPTY)
        elif self.retry_ms is not None and self._env.now_ms >= self.retry_ms:
            self._save()

    # The file

    def load(self, data: bytes) -> None:
        """Raises MalformedFrame if the file is damaged."""
        self.content, self.staged = decode_file(data)
        self._staged_on_disk = self.staged.stamp

    def _save(self) -> None:
        body = bytearray(_MAGIC)
        for each in (self.content, self.staged):
            BYTES.write(body, each.encoded)
        self.retry_ms = None
        self._saving.append((self.staged.stamp, self._env.now_ms))
        self._outbox.emit(SaveShared(bytes(body) + hashlib.sha256(body).digest()))

    def note_applied(self, report: SharedApplied) -> None:
        self.applied = report

    def saved(self, error: str) -> None:
        staged, started_ms = self._saving.popleft()
        self._was_slow = self._env.now_ms - started_ms >= SLOW_SAVE_MS
        self._tested_until_ms = self._env.now_ms + SAVE_RETRY_MS
        if error and error != self.save_error:
            self._outbox.trace("warning", f"The shared users and settings are only in memory: {error}")
        self.save_error = error
        self._staged_on_disk = NO_STAMP if error else staged
        self.retry_ms = self._env.now_ms + SAVE_RETRY_MS if error else None


def decode_file(data: bytes) -> tuple[Content, Content]:
    """Returns the agreed and the staged content of a node's file. Raises MalformedFrame."""
    reader = Reader(body := data[:-_CHECKSUM_BYTES])
    if reader.take(len(_MAGIC)) != _MAGIC or hashlib.sha256(body).digest() != data[-_CHECKSUM_BYTES:]:
        raise MalformedFrame("wrong checksum")
    content, staged = (_decode(BYTES.read(reader)) for _ in range(2))
    return content, staged


def _decode(data: bytes) -> Content:
    return EMPTY if data == EMPTY.encoded else EMPTY.with_changes(data)
