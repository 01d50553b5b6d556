"""Forwards an administrator's changes from any member to the coordinator, and returns its answers."""

from __future__ import annotations

from starling.cluster.core.admin_commands import CommandRefused
from starling.cluster.core.autopilot.reporter import Reporter
from starling.cluster.core.coordination.timing import REPEAT_MS
from starling.cluster.core.coordination.voters import Messenger
from starling.cluster.core.data.autopilot_io import ChangeAnswered, ChangeConfig
from starling.cluster.core.state import parts
from starling.cluster.spec.uncertain import Uncertain
from starling.protocol.gossip.autopilot_messages import ChangeReply, ChangeRequest
from starling.protocol.values import component, mutable

TIMEOUT_MS = 5000
PENDING_MAX = 256
NOT_MANAGED = (
    "ERR This cluster is not self-managing. Set cluster-shards on all nodes to turn the autopilot on."
)
_NO_ANSWER = Uncertain.UNCONFIRMED_CHANGE.error(b"No coordinator has confirmed it in time").decode()


@mutable
class _Pending:
    command: ChangeConfig
    due_ms: int
    expires_ms: int
    revision: int


@component
class ChangeForwarder:
    _env: parts.Environment
    _outbox: parts.Outbox
    _management: parts.Management
    _messenger: Messenger
    _reporter: Reporter

    def __post_init__(self) -> None:
        self.pending: dict[int, _Pending] = {}
        """The pending requests by id. Ids are random, so that a reply from before a restart matches none."""

    def request(self, command: ChangeConfig) -> None:
        """Raises CommandRefused, or answers later with a ChangeAnswered effect."""
        now_ms = self._env.now_ms
        if not self._management.is_managed:
            raise CommandRefused(NOT_MANAGED)
        if len(self.pending) >= PENDING_MAX:
            raise CommandRefused("TRYAGAIN Too many changes are waiting for the coordinator")
        pending = _Pending(command, now_ms, now_ms + TIMEOUT_MS, self._management.config.revision)
        self.pending[self._env.rng.getrandbits(63)] = pending

    def receive(self, reply: ChangeReply) -> None:
        # A success counts only once the change has reached this node, so that the client can read it here. A
        # refusal counts only from the current coordinator, which may accept what its predecessor refused.
        saved = self._management.saved
        is_final = reply.term >= saved.term if reply.error else reply.revision <= saved.config.revision
        if is_final and reply.request_id in self.pending:
            self._answer(reply.request_id, _with_code(reply.error), reply.revision)

    def deadline_ms(self) -> int | None:
        return min(each.due_ms for each in self.pending.values()) if self.pending else None

    def update(self) -> None:
        for request_id, pending in list(self.pending.items()):
            if self._env.now_ms >= pending.expires_ms:
                self._answer(request_id, _NO_ANSWER, 0)
            elif self._env.now_ms >= pending.due_ms:
                pending.due_ms = self._env.now_ms + REPEAT_MS
                change, revision = pending.command.change, pending.revision
                request = ChangeRequest(*self._messenger.header(), request_id, revision, change)
                self._messenger.send(self._reporter.coordinator_id, request)

    def _answer(self, request_id: int, error: str, revision: int) -> None:
        self._outbox.emit(ChangeAnswered(self.pending.pop(request_id).command.request_id, error, revision))


def _with_code(error: str) -> str:
    return error if not error or error.startswith("TRYAGAIN ") else f"ERR {error}"
