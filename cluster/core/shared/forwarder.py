"""Forwards edits of the shared state from any member to the coordinator, and returns its answers."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import field
from typing import Final

from starling.cluster.core.admin_commands import CommandRefused
from starling.cluster.core.coordination.timing import POLL_MS, REPEAT_MS
from starling.cluster.core.coordination.voters import Messenger
from starling.cluster.core.data.shared_content import REQUESTS_MAX, SIZE_MAX, TOO_LARGE, encode_edits
from starling.cluster.core.data.shared_io import NOT_SHARED, EditShared, SharedAnswered
from starling.cluster.core.shared.encryption import Encryption
from starling.cluster.core.shared.transfer import Transfer
from starling.cluster.core.state import parts
from starling.cluster.spec.uncertain import Uncertain
from starling.protocol.gossip.fields import MalformedFrame
from starling.protocol.gossip.shared_messages import EditOutcome, EditReply, EditRequest
from starling.protocol.values import component, mutable

TIMEOUT_MS: Final = 8000
"""Long enough for the election of another coordinator."""
UNAVAILABLE: Final = f"{NOT_SHARED} This cluster is not self-managing"
PENDING_BYTES_MAX: Final = 2 * SIZE_MAX
_NOT_SENT: Final = "TRYAGAIN No coordinator has confirmed the change in time. Nothing was changed."
_NO_ANSWER: Final = Uncertain.UNCONFIRMED_CHANGE.error(b"No coordinator has confirmed it in time").decode()


@mutable
class _Pending:
    command_id: int
    edits: bytes = field(repr=False)
    expires_ms: int
    due_ms: int
    sent_ms: int | None = None
    reply: EditReply | None = None


@component
class EditForwarder:
    _env: parts.Environment
    _outbox: parts.Outbox
    _members: parts.Members
    _voters: parts.Voters
    _management: parts.Management
    _messenger: Messenger
    _transfer: Transfer
    _encryption: Encryption

    def __post_init__(self) -> None:
        self.pending: dict[int, _Pending] = {}

    def request(self, command: EditShared) -> None:
        """Raises CommandRefused, or answers later with a SharedAnswered effect."""
        edits = encode_edits(command.edits)
        if not self._management.is_managed:
            raise CommandRefused(UNAVAILABLE)
        if len(edits) > SIZE_MAX:
            raise CommandRefused(TOO_LARGE)
        if not self._members.primary_ids:
            raise CommandRefused("CLUSTERDOWN This node is not in a cluster yet")
        if self._voters.ids and not self._voters.can_reach_majority():
            raise CommandRefused(f"CLUSTERDOWN A majority of the {self._voters.noun} is not reachable")
        pending_bytes = len(edits) + sum(len(each.edits) for each in self.pending.values())
        if len(self.pending) >= REQUESTS_MAX or pending_bytes > PENDING_BYTES_MAX:
            raise CommandRefused("TRYAGAIN Too many changes are waiting for the coordinator")
        pending = _Pending(command.request_id, edits, self._env.now_ms + TIMEOUT_MS, self._env.now_ms)
        self.pending[self._env.rng.getrandbits(63)] = pending

    def reset(self) -> None:
        """Ends all requests, so that none reaches another cluster."""
        for request_id in list(self.pending):
            self._answer(request_id)

    def receive(self, reply: EditReply) -> None:
        pending = self.pending.get(reply.request_id)
        # Ignore an earlier coordinator's refusal, because its successor may have the same request and accept
        # it.
        if pending is None or pending.reply is not None or reply.term < self._management.saved.term:
            return
        if reply.outcome is not EditOutcome.SEND_EDITS:
            pending.reply = reply
        elif pending.sent_ms is None or self._env.now_ms >= pending.sent_ms + POLL_MS:
            with suppress(MalformedFrame):
                edits = self._encryption.encrypt(reply.key, pending.edits)
                self._messenger.answer(
                    reply.sender, EditRequest(*self._messenger.header(), reply.request_id, edits)
                )
                pending.sent_ms = self._env.now_ms

    def update(self, coordinator_id: str) -> None:
        now_ms = self._env.now_ms
        for request_id, pending in list(self.pending.items()):
            # Answer only once this node has the new version, so that the client can read its change here.
            reply = pending.reply
            if now_ms >= pending.expires_ms or (reply and self._transfer.obtain(reply.stamp, reply.sender)):
                self._answer(request_id)
            elif now_ms >= pending.due_ms:
                pending.due_ms = now_ms + REPEAT_MS
                if reply is None:
                    self._messenger.send(coordinator_id, EditRequest(*self._messenger.header(), request_id))

    def _answer(self, request_id: int) -> None:
        pending = self.pending.pop(request_id)
        if (reply := pending.reply) is None:
            answer = SharedAnswered(pending.command_id, _NOT_SENT if pending.sent_ms is None else _NO_ANSWER)
        else:
            answer = SharedAnswered(
                pending.command_id,
                reply.error,
                reply.stamp.version,
                is_conflict=reply.outcome is EditOutcome.CONFLICT,
                failures=tuple((each.address, each.error) for each in reply.unconfirmed if each.error),
                unreached=tuple(each.address for each in reply.unconfirmed if not each.error),
            )
        self._outbox.emit(answer)
