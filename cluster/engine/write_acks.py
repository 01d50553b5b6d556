"""Implements `cluster-write-acks`: a write is acknowledged only when every replica that could be promoted has
it.

The primaries that vote in failovers must agree on that set of replicas, the in-sync set (see
docs/internals/write-acks.md). This module decides which replicas to propose for it, and when replies may be
sent:

- A write is answered once every replica that is in the in-sync set, or proposed for it, has acknowledged the
  write's offset, and the set has the configured size. While the set is too small, writes are rejected before
  they execute.
- A read may have seen an unacknowledged write. It is answered once all in-sync replicas have that write,
  however few they are, and only while this primary holds a lease: the voters' time-limited promise that no
  other node can acknowledge newer writes.
- A replica joins the set once it has every write that was ever answered. A replica that is too slow to
  acknowledge is removed: quickly if enough replicas remain, and later if its removal would make writes fail.

A node that has just become primary answers nothing until the voters have first agreed on a set. The data that
it had at that moment counts as answered.

An ASK redirect tells the client that a key is no longer here, and the client then writes it on another shard.
The redirect is held until enough replicas have every write so far; otherwise a promoted replica could bring
the old key back. Listing or counting the keys of a migrating slot is held for the same reason: tools use it
to decide that the migration is complete.

A primary that neither owns nor imports slots has no agreed set, because no replica is ever elected to replace
it. The same holds for a primary that imports its first slots while some voters run an older release. In both
cases all connected replicas count as in sync.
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
    """Returns whether this node is a new primary without slots or replicas.

    Such a node accepts writes although `cluster-write-acks` requires replicas: it has no keys to protect, and
    `redis-cli --cluster add-node` must be able to load the cluster's functions into it.
    """
    core = server.core
    return core is not None and not (core.me.owned or core.importing or server.replication.replicas)


class WaitingConnection(Protocol):
    """A client connection whose replies are being held back until replicas acknowledge the writes that they
    depend on.
    """

    def release(self, *, abort: bool = False) -> None:
        """Sends the delayed replies whose replica acknowledgements have arrived. With `abort`, the remaining
        ones are replaced with errors.
        """


class WriteAcks:
    """Tracks replica acknowledgements on a primary, and decides when the replies delayed by
    `cluster-write-acks` may be sent.

    `is_on` is true if that option is in effect. Reads wait for `confirmed`, the replication offset that all
    in-sync replicas (those eligible for promotion) have reached. Writes wait for `acknowledged`, which is
    like `confirmed` but advances only while there are as many in-sync replicas as the option requires. Times
    are on the monotonic clock.
    """

    def __init__(self, server: Server) -> None:
        self._server = server
        self._replication = server.replication
        self._core = server.core
        self.is_on = False
        self.acknowledged = self.confirmed = -1
        self._written = self._term_offset = 0
        self._getack_offset = 0
        self._acked: dict[str, int] = {}
        self._awaited: dict[str, tuple[int, int]] = {}
        self._term_since_ms = 0
        self._owned_ms: int | None = None
        """The last time at which this node was seen to own slots."""
        self._waiting: dict[WaitingConnection, None] = {}
        self._now_ms = 0

    # Held replies

    def requirement_for(
        self, session: Session, argv: list[bytes], reply: Reply, before: int, now_ms: int
    ) -> AckRequirement | None:
        """Returns the replica acknowledgement that a reply must wait for under `cluster-write-acks`, or None
        if it can be sent now.

        `before` is `session.write_offset` from before the request ran; if that has changed, the request was a
        write.
        """
        if session.kind is not Kind.NORMAL or self._replication.primary is not None:
            return None
        self._update_slot_ownership(now_ms)
        if is_unused(self._server) and self._was_without_slots():
            return None
        deadline_ms = now_ms + self._server.options.cluster_write_acks_timeout_ms
        if session.write_offset != before:
            self._written = max(self._written, session.write_offset)
            return AckRequirement(session.write_offset, now_ms, deadline_ms, writes=True)
        if type(reply) is ErrorReply:
            redirects = reply.startswith(b"ASK ")
            if not redirects:
                return None
        else:
            redirects = self._lists_migrating_slot(argv)
            if reply is QUEUED or not (redirects or self._is_about_data(argv)):
                return None
        self._written = max(self._written, self._server.slot_state.write_offset)
        # The data that this node had when it became primary counts as acknowledged.
        redirects = redirects and self._written > self._term_offset
        if (
            self.acknowledged if redirects else self.confirmed
        ) >= self._written and self.leased_ms() >= now_ms:
            return None
        return AckRequirement(self._written, now_ms, deadline_ms, writes=False, redirects=redirects)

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
        """Returns the monotonic time at which this primary's read lease ends.

        The lease is the other primaries' promise that no replacement for this node can acknowledge writes
        before that time. Until then, reads on this node cannot be stale.
        """
        if self._has_no_successor():
            return self._now_ms + self._server.options.cluster_write_acks_timeout_ms
        return self._core.leased_until_ms() if self._core is not None else 0

    def wait(self, connection: WaitingConnection) -> None:
        """Registers a client connection whose replies wait for replica acknowledgements, so that release()
        notifies it.
        """
        self._waiting[connection] = None

    def forget(self, connection: WaitingConnection) -> None:
        """Unregisters a client connection that no longer has replies waiting for replica acknowledgements."""
        self._waiting.pop(connection, None)

    def release(self, *, abort: bool = False) -> None:
        """Makes every registered client connection send the delayed replies whose replica acknowledgements
        have arrived. With `abort`, the remaining ones become errors.
        """
        for connection in list(self._waiting):
            connection.release(abort=abort)

    # Acknowledgements from replicas

    def wants_acks(self) -> bool:
        """Returns whether to send REPLCONF GETACK to the replicas now, because a client's reply waits for
        their acknowledgement. Returns True at most once per write.
        """
        if not self.is_on or not self._waiting or self._getack_offset >= self._written:
            return False
        self._getack_offset = self._written
        return True

    def acked(self, node_id: str, offset: int) -> None:
        """Records the offset that a replica has acknowledged."""
        if self.is_on and node_id and self._replication.primary is None:
            if offset > self._acked.get(node_id, -1):
                self._acked[node_id] = offset
            self.update(self._now_ms)

    # The in-sync set

    def tick(self, now_ms: int) -> None:
        """Updates the in-sync set (the replicas that must acknowledge each write) and sends the delayed
        replies that have been acknowledged. Called a few times a second, and whenever an option, this node's
        role or that set changes.
        """
        self._now_ms = now_ms
        core, options = self._core, self._server.options
        was_on = self.is_on
        self.is_on = core is not None and options.cluster_write_acks > 0
        if self.is_on != was_on:
            self._begin_term(now_ms)
        if core is None:
            return
        self._update_slot_ownership(now_ms)
        if self.is_on:
            # Request acknowledgements again, in case one was lost.
            self._getack_offset = min(self._getack_offset, self.confirmed)
            self.update(now_ms)
        elif core.has_in_sync_record:
            core.execute(now_ms, ProposeInSync(()))
        lacks = self.is_on and self._replication.primary is None and not self._enough()
        # A new primary's first replica needs a moment to sync, so writes wait instead of failing.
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
        """Resets the acknowledgement state after a promotion or demotion. Client replies that still wait for
        replicas become errors.
        """
        self.release(abort=True)
        self._begin_term(now_ms)
        self.tick(now_ms)

    def _begin_term(self, now_ms: int) -> None:
        self._acked.clear()
        self._awaited.clear()
        self._written = self._term_offset = self._replication.offset
        self._getack_offset = 0
        self.acknowledged = self.confirmed = -1
        self._term_since_ms = now_ms

    def update(self, now_ms: int) -> None:
        """Sends the delayed replies that the in-sync replicas have now acknowledged.

        The in-sync replicas are those that must acknowledge each write. If a replica should join or leave
        that set, this method also proposes the change to the other primaries.
        """
        core = self._core
        if core is None or not self.is_on or core.me.is_replica or self._replication.primary is not None:
            return
        self._written = max(self._written, self._server.slot_state.write_offset)
        before = self.acknowledged, self.confirmed
        agreed, proposed = self._agreed(), core.proposed_in_sync or ()
        if agreed is not None:
            others = {*agreed, *proposed} - {core.me.node_id}
            safe = min((self._acked.get(each, -1) for each in others), default=self._replication.offset)
            self.confirmed = max(self.confirmed, safe)
            if self._enough():
                self.acknowledged = max(self.acknowledged, safe)
        if core.proposed_in_sync == core.agreed_in_sync:
            self._propose(now_ms)
        if before != (self.acknowledged, self.confirmed):
            self.release()

    def _update_slot_ownership(self, now_ms: int) -> None:
        if self._core is not None and self._core.can_be_failed_over():
            if self._was_without_slots():
                self._term_since_ms = now_ms
            self._owned_ms = now_ms

    def _was_without_slots(self) -> bool:
        """Returns whether this node has been without slots for longer than `cluster-write-acks-timeout-ms`.

        If so, any delayed reply from the time when it owned slots has already been sent or has timed out.
        """
        timeout_ms = self._server.options.cluster_write_acks_timeout_ms
        return self._owned_ms is None or self._now_ms - self._owned_ms > timeout_ms

    def _has_no_successor(self) -> bool:
        """Returns whether no replica could be elected to replace this primary, because it has no slots."""
        return self._core is not None and not self._core.can_be_failed_over() and self._was_without_slots()

    def _agreed(self) -> tuple[str, ...] | None:
        """Returns the node IDs of the replicas that must acknowledge each write, or None if there is no such
        set yet.

        The primaries that vote in failovers agree on this set. A node without slots is never failed over, so
        it uses its connected replicas instead.
        """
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
        # Until an in-sync set is agreed, all data that this node had when it became primary counts as
        # answered.
        answered = self._written if agreed is None else self.confirmed
        ready = {each for each in self._online() if self._acked.get(each, -1) >= answered}
        excluded = {core.me.node_id, core.autopilot.leaving_replica} | self._laggards(agreed, now_ms)
        members = ({*(agreed or ())} | ready) - excluded
        too_few = agreed is None and len(members) < self._server.options.cluster_write_acks
        if too_few and not self._should_stop_waiting(now_ms):
            return
        chosen = tuple(sorted(members)) or (core.me.node_id,)
        if chosen != agreed:
            core.execute(now_ms, ProposeInSync(chosen))

    def _online(self) -> set[str]:
        return {replica.node_id for replica in self._replication.replicas if replica.node_id}

    def _should_stop_waiting(self, now_ms: int) -> bool:
        """Returns whether a new primary should stop waiting for its replicas to sync.

        A new primary first waits for as many synced replicas as `cluster-write-acks` requires. It gives up
        once the node timeout has passed or all its replicas have failed. It then proposes to the other
        primaries that a smaller set of replicas must acknowledge each write.
        """
        core = self._core
        assert core is not None
        if now_ms - self._term_since_ms > core.settings.node_timeout_ms:
            return True
        return all(replica.failed for replica in core.replicas_of(core.me.node_id))

    def _laggards(self, agreed: tuple[str, ...] | None, now_ms: int) -> set[str]:
        """Returns the IDs of the replicas whose acknowledgement is so overdue that they should leave the
        in-sync set, the replicas that every write waits for.
        """
        options, core = self._server.options, self._core
        assert core is not None
        timeout_ms = options.cluster_write_acks_timeout_ms
        late: dict[str, int] = {}
        for each in agreed or ():
            offset, since_ms = self._awaited.get(each, (-1, now_ms))
            if each == core.me.node_id or self._acked.get(each, -1) >= offset:
                # The replica has caught up. It must next acknowledge everything written so far.
                self._awaited[each] = (self._written, now_ms)
            elif now_ms - since_ms > timeout_ms // 4:
                late[each] = since_ms
        if len(agreed or ()) - len(late) >= options.cluster_write_acks:
            return {*late}
        grace_ms = max(timeout_ms, core.settings.node_timeout_ms)
        return {each for each, since_ms in late.items() if now_ms - since_ms > grace_ms}
