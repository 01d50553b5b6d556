"""Fetches a version of the shared state from another member in encrypted chunks, and serves such requests."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import field
from typing import Final

from starling.cluster.core.coordination.timing import POLL_MS, REPEAT_MS
from starling.cluster.core.coordination.voters import Messenger
from starling.cluster.core.data.shared_content import EMPTY, SIZE_MAX, Content
from starling.cluster.core.shared.encryption import Encryption
from starling.cluster.core.shared.store import Store
from starling.cluster.core.state import parts
from starling.protocol.gossip.autopilot_messages import Poll
from starling.protocol.gossip.autopilot_state import Stamp
from starling.protocol.gossip.fields import MalformedFrame
from starling.protocol.gossip.shared_messages import Chunk, ChunkRequest
from starling.protocol.values import component, mutable

CHUNK_BYTES: Final = 64 << 10
"""A shorter chunk ends a transfer."""
_SERVED_MAX: Final = 2


@mutable
class _Fetch:
    stamp: Stamp
    base: Content
    is_agreed: bool = False
    repeat_ms: int = 0
    repeats: int = 0
    data: bytearray = field(default_factory=bytearray, repr=False)


@component
class Transfer:
    """Fetches one version at a time. There is no timer: a lost request is repeated when a poll or a caller
    asks for the version again.
    """

    _env: parts.Environment
    _management: parts.Management
    _messenger: Messenger
    _store: Store
    _encryption: Encryption

    def __post_init__(self) -> None:
        self._fetch: _Fetch | None = None
        self._poll: Poll | None = None
        self._served: dict[tuple[Stamp, int], bytes] = {}
        """The data of the latest transfers that need several chunks. It is kept so that they can finish even
        if the shared state changes meanwhile.
        """

    def reset(self) -> None:
        self._fetch = self._poll = None
        self._served.clear()

    def polled(self, poll: Poll) -> None:
        """Obtains the versions that the current coordinator has."""
        self._poll = poll
        if self.obtain(poll.shared, poll.sender) and self._should_stage(poll.staged):
            self._start(poll.staged, poll.sender, is_agreed=False)

    def obtain(self, agreed: Stamp, source_id: str) -> bool:
        """Returns whether this agreed version or a later one is in effect. If not, starts to fetch it."""
        store = self._store
        if agreed > store.stamp:
            if (found := store.find(agreed)) is not None:
                store.commit(found)
            else:
                self._start(agreed, source_id, is_agreed=True)
        return agreed <= store.stamp

    def _should_stage(self, stamp: Stamp) -> bool:
        # An earlier coordinator's draft must not overwrite one that a record may already name.
        poll, store = self._poll, self._store
        is_wanted = poll is not None and (poll.term, poll.staged) == (self._management.saved.term, stamp)
        return is_wanted and stamp > store.stamp and stamp != store.staged.stamp

    def _start(self, stamp: Stamp, source_id: str, *, is_agreed: bool) -> None:
        fetch, now_ms = self._fetch, self._env.now_ms
        if fetch is None or fetch.stamp != stamp:
            if fetch is not None and now_ms < fetch.repeat_ms and (fetch.data or fetch.stamp > stamp):
                return
            fetch = self._fetch = _Fetch(stamp, self._store.content)
        fetch.is_agreed |= is_agreed
        if now_ms >= fetch.repeat_ms:
            self._request(fetch, source_id)
            fetch.repeats += 1

    def _request(self, fetch: _Fetch, source_id: str) -> None:
        # The growing pause keeps repeated chunks from piling up on a slow link.
        fetch.repeat_ms = self._env.now_ms + min(POLL_MS, REPEAT_MS // 2 + fetch.repeats * REPEAT_MS)
        position = fetch.stamp, fetch.base.version, len(fetch.data)
        key = self._encryption.public_key
        self._messenger.answer(source_id, ChunkRequest(*self._messenger.header(), *position, key))

    def receive_chunk(self, chunk: Chunk) -> None:
        fetch, position = self._fetch, (chunk.stamp, chunk.since, chunk.offset)
        if fetch is None or position != (fetch.stamp, fetch.base.version, len(fetch.data)):
            return
        try:
            fetch.data += self._encryption.decrypt(chunk.encrypted)
            if len(fetch.data) == chunk.offset + CHUNK_BYTES <= 2 * SIZE_MAX:
                self._request(fetch, chunk.sender)
            else:
                self._finish(fetch, fetch.base.with_changes(bytes(fetch.data)), chunk.sender)
        except MalformedFrame:
            self._fetch = None

    def _finish(self, fetch: _Fetch, content: Content, source_id: str) -> None:
        self._fetch = None
        if content.stamp != fetch.stamp and fetch.base is not EMPTY:
            # The changes alone did not give the right digest, so fetch everything. Our version may be from
            # the other side of a takeover, or have deleted entries whose tombstones the sender has dropped.
            self._fetch = _Fetch(fetch.stamp, EMPTY, fetch.is_agreed)
            self._request(self._fetch, source_id)
        elif content.stamp == fetch.stamp and content.header.cluster_id == self._management.cluster_id:
            if fetch.is_agreed:
                self._store.commit(content)
            elif self._should_stage(content.stamp):
                self._store.stage(content)
            if self._poll is not None:
                self.polled(self._poll)

    def receive_request(self, request: ChunkRequest) -> None:
        key = request.stamp, request.since
        data = self._served.pop(key, None)
        if data is None:
            if (content := self._store.find(request.stamp)) is None:
                return
            data = content.changes_since(request.since) if request.since else content.encoded
        if len(data) >= CHUNK_BYTES:
            self._served = dict([*self._served.items(), (key, data)][-_SERVED_MAX:])
        with suppress(MalformedFrame):
            part = self._encryption.encrypt(request.key, data[request.offset : request.offset + CHUNK_BYTES])
            self._messenger.answer(
                request.sender, Chunk(*self._messenger.header(), *key, request.offset, part)
            )
