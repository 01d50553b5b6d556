"""cluster-write-acks: a write is acknowledged when those who may take over have it.

Which replicas those are the voters must know (cluster.core.in_sync). Here is decided whom to name to them,
and what may be said to clients meanwhile:

- A write is answered when every replica that is in sync, or is about to be, has acknowledged its place in the
  stream, and they are at least as many as asked for. While they are fewer, writes are refused before they are
  carried out.
- A read may have seen a write that is not acknowledged yet: it is answered when that one is safe with those
  in sync, however few they are. And it is answered only while nobody else can have acknowledged newer writes.
- A replica joins when it has all that was ever answered. One that has not acknowledged something for too long
  leaves: sooner while there are enough without it, later when writes are to be refused for it.

In a new term nothing is answered before the first agreement: what this node had when it began counts as
answered.

An ASK redirect says that a key is gone from here, and the client then writes it on another shard. It is held
until enough replicas have every write so far, or a successor could bring the old key back. So is a list of
the keys that a migrating slot has left, on which a tool decides that the migration is complete.

A primary that neither owns nor imports slots has no agreement, as nobody is elected in its place. Nor has one
that imports its first slots while some voters run an older release. Then all its connected replicas count as
in sync.
"""

from __future__ import annotations

from typing import Protocol

from starling.cluster.core.admin_commands import ProposeInSync
from starling.cluster.engine.held_replies import AckRequirement
from starling.cluster.server.server import Server
from starling.cluster.session.session import Kind, Session
from starling.protocol.resp.types import QUEUED, ErrorReply, Reply

DATA_FLAGS = frozenset(("readonly", "write", "may_replicate"))
KEY_LISTINGS = frozenset(("cluster|getkeysinslot", "cluster|countkeysinslot"))


def is_unused(server: Server) -> bool:
    """Whether this is a new primary without slots or replicas. It has no keys to promise anything about, and
    `redis-cli --cluster add-node` loads the cluster's functions into it."""
    core = server.core
    return core is not None and not (core.me.owned or core.importing or server.replication.replicas)


class Waiting(Protocol):
    """A connection with held replies."""

    def release(self, *, abort: bool = False) -> None:
        """Sends what may leave now; `abort` refuses the rest."""


class WriteAcks:
    """One node's. `is_on` says that replies may have to wait. `confirmed` is up to where all those in sync
    have the stream, `acknowledged` up to where they were enough as well. Times are the World's."""

    def __init__(self, server: Server) -> None:
        self._server = server
        self._replication = server.replication
        self._core = server.core
        self.is_on = False
        self.acknowledged = self.confirmed = -1
        self._written = self._term_offset = 0
        self._asked_for = 0
        self._acked: dict[str, int] = {}
        self._owed: dict[str, tuple[int, int]] = {}
        self._term_since_ms = 0
        self._owned_ms: int | None = None
        """When this node was last seen to own slots."""
        self._waiting: dict[Waiting, None] = {}
        self._now_ms = 0

    # replies

    def requirement_for(
        self, session: Session, argv: list[bytes], reply: Reply, before: int, now_ms: int
    ) -> AckRequirement | None:
        """What this reply has to wait for. `before` was the session's write_offset before the request."""
        if session.kind is not Kind.NORMAL or self._replication.primary is not None:
            return None
        self._note_slots(now_ms)
        if is_unused(self._server) and self._was_without_slots():
            return None
        until_ms = now_ms + self._server.options.cluster_write_acks_timeout_ms
        if session.write_offset != before:
            self._written = max(self._written, session.write_offset)
            return AckRequirement(session.write_offset, now_ms, until_ms, writes=True)
        if type(reply) is ErrorReply:
            redirects = reply.startswith(b"ASK ")
            if not redirects:
                return None
        else:
            redirects = self._lists_migrating_slot(argv)
            if reply is QUEUED or not (redirects or self._is_about_data(argv)):
                return None
        self._written = max(self._written, self._server.slot_state.write_offset)
        # What this node had when its term began counts as acknowledged.
        redirects = redirects and self._written > self._term_offset
        if (
            self.acknowledged if redirects else self.confirmed
        ) >= self._written and self.leased_ms() >= now_ms:
            return None
        return AckRequirement(self._written, now_ms, until_ms, writes=False, redirects=redirects)

    def _lists_migrating_slot(self, argv: list[bytes]) -> bool:
        if self._core is None or not self._core.migrating:
            return False
        spec = self._server.runner.lookup(argv)
        return spec is not None and spec.name in KEY_LISTINGS and int(argv[2]) in self._core.migrating

    def _is_about_data(self, argv: list[bytes]) -> bool:
        spec = self._server.runner.lookup(argv)
        if spec is None:
            return False
        return not DATA_FLAGS.isdisjoint(spec.flags) or spec.name == "exec"

    def leased_ms(self) -> int:
        """Up to when nobody else can have acknowledged writes."""
        if self._has_no_successor():
            return self._now_ms + self._server.options.cluster_write_acks_timeout_ms
        return self._core.leased_until_ms() if self._core is not None else 0

    def wait(self, connection: Waiting) -> None:
        """This connection has replies that wait."""
        self._waiting[connection] = None

    def forget(self, connection: Waiting) -> None:
        """It has none any more."""
        self._waiting.pop(connection, None)

    def release(self, *, abort: bool = False) -> None:
        """Has all who wait look again; `abort` refuses what may not leave."""
        for connection in list(self._waiting):
            connection.release(abort=abort)

    # the stream

    def wants_acks(self) -> bool:
        """Whether the replicas should tell their offsets behind what is sent now. Once for each write."""
        if not self.is_on or not self._waiting or self._asked_for >= self._written:
            return False
        self._asked_for = self._written
        return True

    def acked(self, node_id: str, offset: int) -> None:
        """A replica has told how far it is."""
        if self.is_on and node_id and self._replication.primary is None:
            if offset > self._acked.get(node_id, -1):
                self._acked[node_id] = offset
            self.look(self._now_ms)

    # who is in sync

    def tick(self, now_ms: int) -> None:
        """A few times a second, and whenever an option, our role or the agreement has changed."""
        self._now_ms = now_ms
        core, options = self._core, self._server.options
        was_on = self.is_on
        self.is_on = core is not None and options.cluster_write_acks > 0
        if self.is_on != was_on:
            self._begin_term(now_ms)
        if core is None:
            return
        self._note_slots(now_ms)
        if self.is_on:
            # Who has lost an answer on the way is to be asked again.
            self._asked_for = min(self._asked_for, self.confirmed)
            self.look(now_ms)
        elif core.has_in_sync_record:
            core.execute(now_ms, ProposeInSync(()))
        lacks = self.is_on and self._replication.primary is None and not self._enough()
        # A new primary has its first replica in step after a moment.
        is_new = now_ms - self._term_since_ms < options.cluster_write_acks_timeout_ms
        self._server.awaits_in_sync_replicas = lacks and is_new
        self._refuse_writes(lacks)
        if self._waiting:
            self.release()

    def _refuse_writes(self, lacks: bool) -> None:
        if lacks != self._server.lacks_in_sync_replicas:
            self._server.lacks_in_sync_replicas = lacks
            self._server.refresh()

    def role_changed(self, now_ms: int) -> None:
        """We lead, or follow somebody: a new term, and the old one's replies are refused."""
        self.release(abort=True)
        self._begin_term(now_ms)
        self.tick(now_ms)

    def _begin_term(self, now_ms: int) -> None:
        self._acked.clear()
        self._owed.clear()
        self._written = self._term_offset = self._replication.offset
        self._asked_for = 0
        self.acknowledged = self.confirmed = -1
        self._term_since_ms = now_ms

    def look(self, now_ms: int) -> None:
        """Works out anew how far the stream is safe, and whom to name."""
        core = self._core
        if core is None or core.me.is_replica or self._replication.primary is not None:
            return
        self._written = max(self._written, self._server.slot_state.write_offset)
        before = self.acknowledged, self.confirmed
        agreed, asked = self._agreed(), core.proposed_in_sync or ()
        if agreed is not None:
            others = {*agreed, *asked} - {core.me.node_id}
            safe = min((self._acked.get(each, -1) for each in others), default=self._replication.offset)
            self.confirmed = max(self.confirmed, safe)
            if self._enough():
                self.acknowledged = max(self.acknowledged, safe)
        if core.proposed_in_sync == core.agreed_in_sync:
            self._propose(now_ms)
        if before != (self.acknowledged, self.confirmed):
            self.release()

    def _note_slots(self, now_ms: int) -> None:
        if self._core is not None and self._core.can_be_failed_over():
            if self._was_without_slots():
                self._term_since_ms = now_ms
            self._owned_ms = now_ms

    def _was_without_slots(self) -> bool:
        """Whether no reply is held any more that is about slots of this node."""
        timeout_ms = self._server.options.cluster_write_acks_timeout_ms
        return self._owned_ms is None or self._now_ms - self._owned_ms > timeout_ms

    def _has_no_successor(self) -> bool:
        """Whether this primary has nothing for which somebody could be elected."""
        return self._core is not None and not self._core.can_be_failed_over() and self._was_without_slots()

    def _agreed(self) -> tuple[str, ...] | None:
        """The replicas that the voters know of; None where they know of none, or of no promise."""
        if self._has_no_successor():
            return tuple(sorted(self._online() & self._acked.keys())) or None
        agreed = self._core.agreed_in_sync if self._core is not None else None
        return agreed or None

    def _enough(self) -> bool:
        me = self._core.me.node_id if self._core is not None else ""
        count = sum(each != me for each in self._agreed() or ())
        return count >= self._server.options.cluster_write_acks > 0

    def _propose(self, now_ms: int) -> None:
        core = self._core
        assert core is not None
        agreed = self._agreed()
        # What was here when the term began counts as answered, until there is an agreement.
        answered = self._written if agreed is None else self.confirmed
        ready = {each for each in self._online() if self._acked.get(each, -1) >= answered}
        members = ({*(agreed or ())} | ready) - {core.me.node_id} - self._laggards(agreed, now_ms)
        too_few = agreed is None and len(members) < self._server.options.cluster_write_acks
        if too_few and not self._is_alone(now_ms):
            return
        chosen = tuple(sorted(members)) or (core.me.node_id,)
        if chosen != agreed:
            core.execute(now_ms, ProposeInSync(chosen))

    def _online(self) -> set[str]:
        return {replica.node_id for replica in self._replication.replicas if replica.node_id}

    def _is_alone(self, now_ms: int) -> bool:
        """Whether it is no use to wait for a replica before the first word of a term."""
        core = self._core
        assert core is not None
        if now_ms - self._term_since_ms > core.settings.node_timeout_ms:
            return True
        return all(replica.failed for replica in core.replicas_of(core.me.node_id))

    def _laggards(self, agreed: tuple[str, ...] | None, now_ms: int) -> set[str]:
        """Those in sync who have kept something waiting for too long."""
        options, core = self._server.options, self._core
        assert core is not None
        timeout_ms = options.cluster_write_acks_timeout_ms
        late: dict[str, int] = {}
        for each in agreed or ():
            offset, since_ms = self._owed.get(each, (-1, now_ms))
            if each == core.me.node_id or self._acked.get(each, -1) >= offset:
                # What it owes now is what has been written until now.
                self._owed[each] = (self._written, now_ms)
            elif now_ms - since_ms > timeout_ms // 4:
                late[each] = since_ms
        if len(agreed or ()) - len(late) >= options.cluster_write_acks:
            return {*late}
        patience_ms = max(timeout_ms, core.settings.node_timeout_ms)
        return {each for each, since_ms in late.items() if now_ms - since_ms > patience_ms}
