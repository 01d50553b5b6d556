"""The coordinator's side of the shared state: turns requested edits into the next version, and answers them.

The next version is first a *draft*. A majority must have it on disk before the autopilot's record names it.
Records spread with failover votes, so such a record could otherwise become the agreed one although the only
copy of the draft had died with the coordinator.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import field
from typing import Final

from starling.cluster.core.coordination.polling import Polling
from starling.cluster.core.coordination.voters import Messenger, Witnesses
from starling.cluster.core.data.shared_content import (
    REQUESTS_MAX,
    SIZE_MAX,
    TOO_LARGE,
    Edit,
    Header,
    decode_edits,
)
from starling.cluster.core.effects import ClusterEvent
from starling.cluster.core.shared.forwarder import PENDING_BYTES_MAX, TIMEOUT_MS
from starling.cluster.core.shared.member import SharedMember
from starling.cluster.core.state import parts
from starling.protocol.gossip.autopilot_messages import NOTHING_SHARED, SharedStatus
from starling.protocol.gossip.autopilot_state import NO_STAMP, Stamp
from starling.protocol.gossip.fields import MalformedFrame, Reader
from starling.protocol.gossip.shared_messages import (
    NAMED_MAX,
    EditOutcome,
    EditReply,
    EditRequest,
    Unconfirmed,
)
from starling.protocol.values import component, mutable

STAGE_TIMEOUT_MS: Final = 4000
APPLY_TIMEOUT_MS: Final = 2000
"""How long an answer waits for members that seem reachable."""
_SALT_BYTES: Final = 16
_CONFLICT: Final = "TRYAGAIN Another client has changed the same user, setting or library"


@mutable
class _Request:
    """A member's pending request. `stamp` identifies the draft or agreed version that contains its edits."""

    sender: str
    edits: tuple[Edit, ...] = field(repr=False)
    size_bytes: int
    expires_ms: int
    stamp: Stamp = NO_STAMP
    agreed_ms: int | None = None


@component
class Editor:
    """Handles the edit requests of one coordinator term. Each term gets a new instance."""

    _env: parts.Environment
    _outbox: parts.Outbox
    _members: parts.Members
    _management: parts.Management
    _messenger: Messenger
    _witnesses: Witnesses
    _polling: Polling
    _member: SharedMember

    def __post_init__(self) -> None:
        self._store = self._member.store
        self._requests: dict[int, _Request] = {}
        self._replies: dict[int, EditReply] = {}
        """The latest answers, so that a late duplicate of a refused request is not applied."""
        self._draft = NO_STAMP
        self._drafted_ms = self._available_ms = self._env.now_ms
        self.warning = ""

    @property
    def is_busy(self) -> bool:
        return bool(self._requests) or self._store.stamp != self._polling.record.shared

    def receive(self, request: EditRequest) -> bool:
        """Returns whether the request is new."""
        request_id, encryption = request.request_id, self._member.encryption
        if request.term != self._polling.term or request_id in self._requests:
            return False
        if request_id in self._replies or not request.encrypted:
            header, key = self._messenger.header(), encryption.public_key
            reply = self._replies.get(request_id)
            self._messenger.answer(
                request.sender, reply or EditReply(*header, request_id, EditOutcome.SEND_EDITS, key=key)
            )
            return False
        pending_bytes = sum(each.size_bytes for each in self._requests.values())
        if len(self._requests) >= REQUESTS_MAX or pending_bytes > PENDING_BYTES_MAX:
            return False
        try:
            edits = decode_edits(Reader(encryption.decrypt(request.encrypted)))
        except MalformedFrame:
            return False
        expires_ms = self._env.now_ms + TIMEOUT_MS
        self._requests[request_id] = _Request(request.sender, edits, len(request.encrypted), expires_ms)
        return True

    def advance(self, agreed: Stamp) -> Stamp:
        """Makes progress on the requests. Takes the shared state's stamp in the latest record, which must be
        agreed, and returns the stamp for the next record.
        """
        reports = filter(None, map(self._polling.recent_report, self._members.ids))
        statuses = {each.sender: each.condition.shared for each in reports}
        statuses[self._members.me.node_id] = self._store.status
        newest = max(each.agreed for each in statuses.values())
        if newest > agreed:
            # A takeover has lost the stamp that members still have.
            self._drop_draft("TRYAGAIN A member has newer shared users and settings")
            return newest
        if self._draft == agreed:
            self._draft = NO_STAMP
        if self._obtain(agreed, statuses):
            self._confirm(statuses)
            if self._requests and self._draft == NO_STAMP:
                self._draft_requests()
        elif self.warning and self._draft == NO_STAMP:
            self._replace_lost(agreed, newest, statuses)
        is_staged = self._draft != NO_STAMP and self._check_staged(statuses)
        self._polling.announce_shared(self._store.stamp, self._draft)
        return self._draft if is_staged else agreed

    # The agreed version

    def _obtain(self, agreed: Stamp, statuses: dict[str, SharedStatus]) -> bool:
        """Returns whether this node has the agreed version. Sets `warning` if no reachable member has it."""
        holder_id = self._holder(agreed, statuses)
        self.warning = ""
        if not holder_id:
            self.warning = (
                f"no reachable member has version {agreed.version} of the shared users and settings"
            )
            return False
        self._available_ms = self._env.now_ms
        return self._member.transfer.obtain(agreed, holder_id)

    def _holder(self, stamp: Stamp, statuses: dict[str, SharedStatus]) -> str:
        if self._store.find(stamp) is not None:
            return self._members.me.node_id
        holders = [node_id for node_id, each in statuses.items() if stamp in (each.agreed, each.staged)]
        return self._env.rng.choice(holders) if holders else ""

    def _replace_lost(self, lost: Stamp, newest: Stamp, statuses: dict[str, SharedStatus]) -> None:
        """Continues from the newest surviving version, once no absent member can be expected to return."""
        for request_id, request in list(self._requests.items()):
            if self._env.now_ms >= request.expires_ms:
                del self._requests[request_id]
        is_complete = len(statuses) == len(self._members.ids) and not self._member.why_unavailable
        is_overdue = self._env.now_ms >= self._available_ms + self._env.settings.replace_after_ms
        if not (is_complete or is_overdue or self._member.catch_up.is_forced):
            return
        if self._member.transfer.obtain(newest, self._holder(newest, statuses)):
            text = (
                f"No member has version {lost.version} of the shared users and settings. "
                f"Continuing with {f'those of version {newest.version}' if newest.version else 'none'}."
            )
            self._outbox.emit(ClusterEvent("warning", text, "config"))
            self._stage(lost, {})

    # The next version

    def _draft_requests(self) -> None:
        """Puts all waiting requests that edit different entries into one draft."""
        content, refusal = self._store.content, self._member.why_unavailable
        chosen: dict[int, _Request] = {}
        edited: set[tuple[int, bytes]] = set()
        size_bytes = content.size_bytes
        for request_id, request in list(self._requests.items()):
            keys = {each[:2] for each in request.edits}
            if request.agreed_ms is not None or not edited.isdisjoint(keys):
                continue
            if refusal or self._env.now_ms >= request.expires_ms:
                self._reply(request_id, EditOutcome.REFUSED, refusal or "TRYAGAIN The change has timed out")
            elif not content.admits(request.edits):
                self._reply(request_id, EditOutcome.CONFLICT, _CONFLICT)
            elif (grown_bytes := size_bytes + content.growth_bytes(request.edits)) > SIZE_MAX:
                self._reply(request_id, EditOutcome.REFUSED, TOO_LARGE)
            else:
                chosen[request_id], size_bytes = request, grown_bytes
                edited |= keys
        if chosen:
            self._stage(content.stamp, chosen)

    def _stage(self, agreed: Stamp, requests: dict[int, _Request]) -> None:
        content = self._store.content
        header = Header(
            cluster_id=self._management.cluster_id,
            term=max(self._polling.term, agreed.term),
            version=max(agreed.version, content.version) + 1,
            salt=self._member.encryption.secret(_SALT_BYTES),
            requests=(*content.header.requests, *requests)[-REQUESTS_MAX:],
        )
        draft = content.with_edits(header, (edit for each in requests.values() for edit in each.edits))
        self._store.stage(draft)
        self._draft, self._drafted_ms = draft.stamp, self._env.now_ms
        for request in requests.values():
            request.stamp = draft.stamp

    def _check_staged(self, statuses: dict[str, SharedStatus]) -> bool:
        """Returns whether a majority has the draft on disk. Drops a draft for which that takes too long."""
        reports = list(self._polling.voter_reports())
        staged = {
            each.sender: each.witness for each in reports if each.condition.shared.staged == self._draft
        }
        if self._witnesses.is_majority(staged, implies_self=False):
            return True
        if self._env.now_ms >= self._drafted_ms + STAGE_TIMEOUT_MS:
            lacking = self._named((each.sender for each in reports if each.sender not in staged), statuses)
            errors = "".join(f"; {each.address}: {each.error}" for each in lacking if each.error)
            self._drop_draft(f"CLUSTERDOWN No majority could store the change{errors}")
        return False

    def _drop_draft(self, error: str) -> None:
        is_recorded = self._draft == self._polling.record.shared
        for request_id, request in list(self._requests.items()):
            if request.stamp == self._draft != NO_STAMP and not is_recorded:
                self._reply(request_id, EditOutcome.REFUSED, error)
        self._draft = NO_STAMP

    # Answers

    def _confirm(self, statuses: dict[str, SharedStatus]) -> None:
        """Answers the requests that are agreed, once the reachable members have applied them."""
        content = self._store.content
        for request_id, request in list(self._requests.items()):
            if request.agreed_ms is None:
                if request_id not in content.header.requests:
                    continue
                request.stamp, request.agreed_ms = content.stamp, self._env.now_ms
            done = {key for key, each in statuses.items() if each.is_applied and each.agreed >= request.stamp}
            missing = [each for each in self._members.ids if each not in done]
            is_overdue = self._env.now_ms >= request.agreed_ms + APPLY_TIMEOUT_MS
            if is_overdue or not any(map(self._polling.expects_report, missing)):
                failed = [each for each in sorted(done) if statuses[each].error]
                named = (*self._named(failed, statuses), *self._named(missing, {}))
                self._reply(request_id, EditOutcome.AGREED, "", named[:NAMED_MAX])

    def _named(self, ids: Iterable[str], statuses: dict[str, SharedStatus]) -> list[Unconfirmed]:
        peers = filter(None, map(self._members.peers.get, ids))
        return [
            Unconfirmed(each.client_address, statuses.get(each.node_id, NOTHING_SHARED).error)
            for each in peers
        ]

    def _reply(
        self, request_id: int, outcome: EditOutcome, error: str, unconfirmed: tuple[Unconfirmed, ...] = ()
    ) -> None:
        reply = EditReply(
            *self._messenger.header(), request_id, outcome, self._store.stamp, error, unconfirmed
        )
        self._replies[request_id] = reply
        if len(self._replies) > 4 * REQUESTS_MAX:
            del self._replies[next(iter(self._replies))]
        self._messenger.send(self._requests.pop(request_id).sender, reply)
