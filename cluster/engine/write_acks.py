"""Implements `cluster-write-acks`: a write is acknowledged only when every replica that could be promoted has
it.

The primaries that vote in failovers must agree on that set of replicas, the in-sync set (see
docs/internals/write-acks.md). These rules decide which replicas to propose for it (in_sync_choice.py), and
when replies may be sent:

- A write is answered once every replica that is in the in-sync set, or proposed for it, has acknowledged the
  write's offset, and the set has the configured size. While the set is too small, writes are rejected before
  they execute.
- A read is answered once all in-sync replicas have the writes that it has seen (reply_rules.py), however few
  they are, and only while this primary holds a read lease: a time-limited promise that no other node
  acknowledges newer writes.
- A replica joins the set once it has every write that was ever answered. A replica that is too slow to
  acknowledge is removed if enough replicas remain, and so is one that is slow or flaps (slow_copies.py).
- Otherwise it stays, because no write can be acknowledged without it, and it must remain electable in case
  this primary dies. Once it has *stalled*, writes are rejected. Reads continue, except those of the keys that
  it may lack. It is removed for such a read only if it is gone anyway.
- No write executes while a replica that has announced its shutdown is in the set, since nobody might ever
  acknowledge it. That replica first acknowledges the earlier writes, and is removed if enough others remain.

With `auto`, no replica is required. One leaves the set when its link closes or it is late, and a primary that
is left alone answers at once. Replies then time out only if the voters do not agree to such a change. A
replica could never catch up with a primary that does not wait for it, so writes also wait for one that is
close, until it has joined the set.

An ack counts only from a replica that knows the epoch of this primary's last election. Any other may yet
follow the winner of an earlier election, and lose what it has acknowledged.

With `appendfsync always`, a node acknowledges nothing while its AOF is incomplete (`Replication.awaits_aof`),
so the files of the primary and of each in-sync replica hold every acknowledged write. The primary's disk then
counts like one more replica, and may be the last to have a write.

A node that has just become primary answers nothing until the voters have first agreed on a set. The data that
it had at that moment counts as answered.

A primary that neither owns nor imports slots has no agreed set, because no replica is ever elected to replace
it. All its connected replicas count as in sync.
"""

from __future__ import annotations

from collections.abc import Callable

from starling.cluster.core.admin_commands import ProposeInSync
from starling.cluster.core.data.count import Count
from starling.cluster.core.effects import ClusterEvent
from starling.cluster.engine.copy_waits import Wait
from starling.cluster.engine.in_sync_choice import InSyncChoice
from starling.cluster.engine.replica_progress import Progress, ReplicaProgress
from starling.cluster.engine.requirement import Requirement
from starling.cluster.engine.slow_copies import SlowCopies
from starling.cluster.engine.unsafe_writes import UnsafeWrites
from starling.cluster.engine.wait_reports import DISK, WaitReports
from starling.cluster.engine.waiting_replies import WaitingReplies
from starling.cluster.replication.primary import Replica
from starling.cluster.server.server import Server
from starling.cluster.session.session import Session
from starling.protocol.reused_lists import holds

_FOREVER_MS = 1 << 60
"""Limits times and timeouts, so that their sum fits a C integer."""


def is_unused(server: Server) -> bool:
    """Returns whether this node is a new primary without slots or replicas.

    Such a node accepts writes although `cluster-write-acks` requires replicas: it has no keys to protect, and
    `redis-cli --cluster add-node` must be able to load the cluster's functions into it.
    """
    core = server.core
    if core is None or core.me.owned or core.me.is_replica:
        return False
    return not (core.importing or server.primary_side.replicas)


class WriteAcks:
    """Tracks replica acknowledgements on a primary, and decides when the replies delayed by
    `cluster-write-acks` may be sent.

    `is_on` is true if that option is in effect. Reads wait for `confirmed`, the replication offset that all
    in-sync replicas (those eligible for promotion) have reached. Writes wait for `acknowledged`, which is
    like `confirmed` but advances only while there are as many in-sync replicas as the option requires. Times
    are on the monotonic clock.
    """

    def __init__(self, server: Server, unsafe: UnsafeWrites, read_ms: Callable[[], int]) -> None:
        self._read_ms = read_ms
        self._server, self._unsafe, self._stored = server, unsafe, server.stored
        self._replication = server.replication
        self._core = server.core
        self.is_on = False
        self.acknowledged = self.confirmed = -1
        self._written = self._start_offset = 0
        self._client_offset = 0
        """The offset of the latest write that has a reply. `_written` also covers other changes."""
        self._getack_offset = 0
        self._epoch = 0
        """The config epoch that a replica must know."""
        self._progress = ReplicaProgress()
        self._held_read = 0, 0
        """The offset that the latest held read waits for, and its deadline."""
        self._started_ms = 0
        self._had_aof_ms = 0
        """The last time at which this node was not waiting for its AOF."""
        self._left_ms = self._left_offset = 0
        """The time and our offset when a member of the in-sync set last announced its shutdown."""
        self._timeouts_from_ms = 0
        """No timeout runs while a new primary waits for its predecessor's lease, which may take as long."""
        self._timeout_ms = self._patience_ms = 0
        """The value of cluster-write-acks-timeout-ms, and how long a request waits before it fails."""
        self._must_report_writable = False
        self._owned_ms = -1
        """The last time at which this node was seen to own slots, or -1."""
        self._script_had_slots = False
        self.waiting = WaitingReplies()
        self.copies = SlowCopies(WaitReports(server))
        self._disk_wait = self.copies.waits[DISK]
        self._replica_waits: dict[str, Wait] = {}
        self._now_ms = self._request_ms = 0
        self._stable_set: list[Progress] = []
        """The in-sync set, while it is large enough and no ack of a member can change it."""
        self.is_alone = False
        """Whether this primary acknowledges writes without any replica."""
        # What requests need of the core. It holds until the core's next input.
        self._inputs, self._core_inputs = server.core.inputs if server.core is not None else Count(), -1
        self._can_be_failed_over = self._is_replica = False
        self._lease_ends_ms = 0

    def _follow_core(self) -> None:
        if self._inputs.value != self._core_inputs:
            self._read_core()

    def _read_core(self) -> None:
        core, self._core_inputs = self._core, self._inputs.value
        if core is not None:
            self._stable_set = []
            self.is_alone = self.is_alone and core.agreed_in_sync == core.proposed_in_sync == (
                core.me.node_id,
            )
            self._can_be_failed_over = core.slot_map.can_be_failed_over()
            self._is_replica = core.me.is_replica
            # Whoever allows reads on a primary that is cut off has accepted stale ones.
            needs_lease = not (core.settings.acks_alone and core.settings.allow_reads_when_down)
            self._lease_ends_ms = min(core.read_lease_ends_ms(), _FOREVER_MS) if needs_lease else _FOREVER_MS

    # Held replies

    def covers(self, session: Session, now_ms: int) -> bool:
        """Returns whether the reply that a client gets now may need acks. The next calls are about it."""
        if self._replication.primary is not None:
            return False
        if session.last_command == "cluster|importapply" and self._server.import_stage.name:
            return False  # A failover discards an unfinished copy, and CLUSTER IMPORT COMPLETE does wait.
        self._follow_core()
        if not (self._can_be_failed_over and self._owned_ms == now_ms) and self._is_unused(now_ms):
            return False
        self._request_ms = now_ms
        if self.is_alone and self.acknowledged < self._replication.offset:
            self._advance_stable()
        return True

    def _is_unused(self, now_ms: int) -> bool:
        self._update_slot_ownership(now_ms)
        return self._was_without_slots() and is_unused(self._server)

    def deadline_ms(self) -> int:
        return max(self._request_ms, self._timeouts_from_ms) + self._patience_ms

    def note_write(self, offset: int) -> bool:
        """Returns whether the write is acknowledged already."""
        self._written = max(self._written, offset)
        self._client_offset = max(self._client_offset, offset)
        return self.is_alone and offset <= self.acknowledged

    def is_any_read_safe(self) -> bool:
        offset = max(self._written, self._replication.data_offset)
        return offset <= self.acknowledged and self.may_show(offset)

    def may_show(self, offset: int) -> bool:
        return offset <= self.confirmed and self.read_lease_ends_ms() >= self._request_ms

    def hold_read(self, need: Requirement, offset: int) -> None:
        need.offset, need.request_ms, need.deadline_ms = offset, self._request_ms, self.deadline_ms()
        if offset > self.confirmed and not need.redirects:
            self.await_all_changes()
            self._held_read = max(offset, self._held_read[0]), need.deadline_ms

    def is_met(self, need: Requirement) -> bool:
        if need.writes:
            return need.offset <= self.acknowledged
        safe = self.acknowledged if need.redirects else self.confirmed
        return need.offset <= safe and need.request_ms <= self.read_lease_ends_ms()

    def has_unacknowledged_writes(self) -> bool:
        """The data that this node had when it became primary counts as acknowledged."""
        written = max(self._client_offset, self._server.slot_state.write_offset)
        return written > max(self._start_offset, self.acknowledged)

    def await_all_changes(self) -> int:
        """Returns the offset of the latest change to the data, and requests acks if no reply has done so.

        No reply has for an eviction, a write under CLIENT REPLY OFF, or one that is waking blocked clients.
        Nor has the reply to a client that disconnected before the stream was sent.
        """
        replication = self._replication
        is_orphaned = self._getack_offset < self._written and not self.waiting.connections
        if replication.data_offset > self._written or (is_orphaned and self._written > self._start_offset):
            self._written = self._getack_offset = max(self._written, replication.data_offset)
            if self._written > self.confirmed and not replication.offset_frozen:
                replication.ask_for_acks()
        return self._written

    def read_lease_ends_ms(self) -> int:
        """Returns the monotonic time at which this primary's read lease ends.

        The read lease is the other primaries' promise that no replacement for this node can acknowledge
        writes before that time. Until then, reads on this node cannot be stale.
        """
        self._follow_core()
        if self._core is None or self._is_replica:
            return 0  # A running script delays the demotion, but the successor is already serving.
        if not self._can_be_failed_over and self._has_no_successor():
            return self._now_ms + self._timeout_ms
        return self._lease_ends_ms

    def holds_writes(self) -> bool:
        return bool(self.waiting.connections) and self._client_offset > max(
            self._start_offset, self.acknowledged
        )

    # Acknowledgements from replicas

    def wants_acks(self) -> bool:
        """Returns whether a waiting reply calls for REPLCONF GETACK now, at most once per write."""
        if (
            not (self.is_on and self.waiting.connections)
            or self.is_alone
            or self._getack_offset >= self._written
        ):
            return False
        self._getack_offset, now_ms = self._written, self._read_ms()
        for node_id, wait in self._replica_waits.items():
            if self._progress.of(node_id).offset < self._written:
                wait.begin(self._written, now_ms)
        return True

    def await_disk(self, aof_bytes: int) -> None:
        """Times a batch whose replies wait until the AOF is stored up to this position."""
        if self._disk_wait.awaited < 0:
            self._disk_wait.begin(aof_bytes, self._read_ms())

    def advance_alone(self) -> bool:
        """Returns whether this primary needs no replica, and if so acknowledges all that it has stored."""
        if self.is_alone:
            self._follow_core()
        return self.is_alone and self._advance_stable()

    def disk_advanced(self) -> None:
        """Sends the replies that have waited for this node's disk last."""
        if self._disk_wait.is_over(self._stored.end_bytes):
            self._disk_wait.end(self._read_ms())
        self._follow_core()
        if self.is_on and not self._advance_stable():
            self.update(self._now_ms)
        self.waiting.release()

    def acked(self, replica: Replica, offset: int) -> bool:
        """Records a replica's ack. Returns whether it was away, so that postponed writes are retried."""
        node_id = replica.node_id
        if not self.is_on or not node_id or self._replication.primary is not None:
            return False
        if not replica.knows_epoch(self._epoch) or offset < replica.told_offset:
            self._tell_epoch()
            return False
        progress, wait = self._progress.acked(node_id, offset), self._replica_waits.get(node_id)
        if wait is not None and wait.is_over(offset):
            wait.end(self._read_ms())
        self._follow_core()
        before = self.acknowledged
        if holds(self._stable_set, progress) and self._advance_stable():
            if self.acknowledged > before:
                self.waiting.release()
            return False
        was_away = node_id in self._progress.stalled
        if node_id in self._progress.leaving and not replica.is_leaving:
            self._progress.leaving.remove(node_id)
            was_away = True
        (self.tick if was_away else self.update)(self._now_ms)
        return was_away

    def _advance_stable(self) -> bool:
        """Advances without a review of the in-sync set. Returns False if it needs one, by update()."""
        if not (self._stable_set or self.is_alone) or self._replication.awaits_aof():
            return False
        for each in self._stable_set:
            each.await_next(self._written, self._now_ms)
        self._advance(self._stored.offset(), self._stable_set, is_enough=True)
        return True

    def _advance(self, safe: int, members: list[Progress], is_enough: bool) -> None:
        """Moves the position to the minimum of our own copy, which has reached `safe`, and the members."""
        for each in members:
            safe = min(safe, each.offset)
        self.confirmed = max(self.confirmed, safe)
        if is_enough:
            self.acknowledged = max(self.acknowledged, safe)

    def _tell_epoch(self) -> None:
        """Puts our claim into the stream, if a replica needs it and it is on disk."""
        core, replication = self._core, self._replication
        unaware = [
            each
            for each in self._server.primary_side.replicas
            if each.node_id and each.is_online and not each.knows_epoch(self._epoch)
        ]
        if (
            unaware
            and core
            and core.outbox.is_durable
            and not (core.me.is_replica or replication.offset_frozen)
        ):
            self._server.slot_state.publish_claim()
            for each in unaware:
                each.told_epoch, each.told_offset = core.me.config_epoch, replication.offset
            replication.ask_for_acks()

    def disconnected(self, node_id: str) -> None:
        """Records that a replica has closed its replication link, as it does when its process ends."""
        if self._progress.has_acked(node_id):
            self._progress.disconnected.add(node_id)

    def replica_leaves(self, node_id: str, now_ms: int) -> None:
        """Stops executing writes that would need an ack from this replica, which is shutting down."""
        self._progress.leaving.add(node_id)
        if node_id in self._awaited():
            if not self._replication.offset_frozen:
                self._replication.ask_for_acks()
            self._left_ms, self._left_offset = now_ms, self._replication.offset
            self.tick(now_ms)

    def needs_ack_from(self, node_id: str) -> bool:
        """Returns whether a reply, or that of a running script, may still depend on this replica."""
        has_all = self._progress.has_acked(node_id, self._written) and not self._server.scripting.is_suspended
        return not has_all and node_id in self._awaited()

    # The in-sync set

    def _awaited(self) -> set[str]:
        """Returns the members of the agreed and the proposed in-sync set."""
        if self._core is None or not self.is_on:
            return set()
        return {*(self._agreed() or ()), *(self._core.proposed_in_sync or ())}

    def _has_leaving_member(self) -> bool:
        return bool(self._progress.leaving) and not self._progress.leaving.isdisjoint(self._awaited())

    def tick(self, now_ms: int) -> None:
        """Updates the in-sync set (the replicas that must acknowledge each write) and sends the delayed
        replies that have been acknowledged. Called a few times a second, and whenever an option, this node's
        role or that set changes.
        """
        self._expire_replies_of_lost_slots(now_ms)
        self._now_ms = now_ms
        core, options = self._core, self._server.options
        self._timeout_ms = self._patience_ms = min(options.cluster_write_acks_timeout_ms, _FOREVER_MS)
        if core is not None and core.settings.acks_alone:
            # By then a late replica has left the set, or this node knows that it is cut off from the voters.
            # A new cluster's first record takes four rounds of saves, because it needs a list of voters.
            agreeing_ms = core.settings.node_timeout_ms + 4 * core.outbox.disk_allowance_ms
            self._patience_ms += min(max(agreeing_ms, self._timeout_ms), _FOREVER_MS)
        was_on = self.is_on
        self.is_on = self._unsafe.has_acks = core is not None and core.settings.write_acks != 0
        if self.is_on != was_on:
            self._start_over(now_ms)
            if self.is_on and self._server.primary_side.replicas and not self._replication.offset_frozen:
                self._replication.ask_for_acks()  # A read could time out before the periodic ack.
        self._judge_copies(now_ms)
        if core is None:
            return
        self._update_slot_ownership(now_ms)
        self._epoch = min(self._epoch, core.me.config_epoch)  # CLUSTER RESET HARD lowers it.
        if self.is_on:
            # Request acknowledgements again, in case one was lost.
            self._getack_offset = min(self._getack_offset, self.confirmed)
            self.update(now_ms)
            self._tell_epoch()
            self._ask_joining_replicas()
        elif core.has_in_sync_record:
            core.execute(now_ms, ProposeInSync(()))
        needs_acks = self.is_on and self._replication.primary is None
        lacks = needs_acks and (not self._enough() or self._has_leaving_member())
        # It takes a moment to sync a new primary's first replica, or to remove a leaving one from the set, so
        # writes wait instead of failing.
        since_ms = max(self._started_ms, self._timeouts_from_ms, self._left_ms)
        if self._replication.awaits_aof():
            since_ms = max(since_ms, self._had_aof_ms)  # So does the first rewrite of a small AOF.
        else:
            self._had_aof_ms = now_ms
        is_new = now_ms - since_ms < self._patience_ms
        self._server.awaits_in_sync_replicas = lacks and is_new
        self._server.lacks_in_sync_replicas = lacks
        if self.waiting.connections:
            if not self.is_on:  # No ack is counted any more, so these replies would time out.
                self._advance(self._replication.offset, [], is_enough=True)
            self.waiting.release()

    def _judge_copies(self, now_ms: int) -> None:
        if self._replication.aof_failed or not self._stored.is_awaited():
            self._disk_wait.awaited, self._disk_wait.recent_ms = -1, 0
        core, online, required = self._core, set(), 0
        if core is not None and self.is_on and self._replication.primary is None:
            online = {*filter(self._progress.has_acked, self._online())}
            required = core.settings.required_replicas
        members = online & self._awaited() if online else online
        self.copies.tick(now_ms, self._timeout_ms, online, members, required)
        self._replica_waits = {each: self.copies.waits[each] for each in sorted(online)}

    def _expire_replies_of_lost_slots(self, now_ms: int) -> None:
        """The replies from the time when this node owned slots must not pass as those of an empty node."""
        self._follow_core()
        is_due = now_ms - self._owned_ms > self._timeout_ms and not self._was_without_slots()
        if is_due and not (self._can_be_failed_over or self._script_had_slots):
            self.waiting.release(max(self._owned_ms, self._timeouts_from_ms) + self._patience_ms)

    def _ask_joining_replicas(self) -> None:
        """No reply of a primary that is alone asks for acks, which show whether a replica has come close."""
        if not self.is_alone or self._replication.offset_frozen:
            return
        replicas = self._server.primary_side.replicas
        if any(each.node_id and each.is_online and each.ack_offset < self._written for each in replicas):
            self._replication.ask_for_acks()

    def role_changed(self, now_ms: int) -> None:
        """Resets the state after a promotion or demotion. Replies that still wait become errors."""
        self.waiting.abort()
        self._start_over(now_ms)
        self._timeouts_from_ms = min(self._core.predecessor_lease_ends_ms(), _FOREVER_MS) if self._core else 0
        self._must_report_writable = self.is_on and self._core is not None and bool(self._core.me.owned)
        self.tick(now_ms)

    def _start_over(self, now_ms: int) -> None:
        self._progress, self._held_read = ReplicaProgress(), (0, 0)
        self._unsafe.add_all()
        self.copies.forget()
        self._stable_set, self.is_alone = [], False
        self._written = self._client_offset = self._start_offset = self._replication.data_offset
        self._getack_offset = 0
        self.acknowledged = self.confirmed = -1
        self._started_ms = now_ms
        self._epoch = self._core.me.config_epoch if self._core is not None else 0

    def update(self, now_ms: int) -> None:
        """Sends the delayed replies that the in-sync replicas have now acknowledged.

        The in-sync replicas are those that must acknowledge each write. If a replica should join or leave
        that set, this method also proposes the change to the other primaries.
        """
        self._follow_core()
        core, self._stable_set, self.is_alone = self._core, [], False
        if core is None or not self.is_on or core.me.is_replica or self._replication.primary is not None:
            return
        if self._epoch < core.reelected_epoch <= core.me.config_epoch:
            self._epoch = core.reelected_epoch
            self._progress.forget_beyond(self.confirmed)
        self._written = max(self._written, self._server.slot_state.write_offset)
        before = self.acknowledged, self.confirmed
        agreed, proposed = self._agreed(), core.proposed_in_sync or ()
        members = {*(agreed or ())} - {core.me.node_id}
        online, can_change = self._online(), True
        joining = self._update_progress(members, online, now_ms)
        if agreed is not None:
            others = members.union(proposed, joining) - {core.me.node_id}
            is_enough = self._enough()
            self._advance(self._stored.offset(), list(map(self._progress.of, others)), is_enough)
            if is_enough:
                self.is_alone = not others
                if self._must_report_writable and members <= online:
                    self._report_writable()
                is_settled = (
                    proposed == agreed and self._can_be_failed_over and not self._must_report_writable
                )
                if is_settled and not (joining or members & (self._progress.late | self._progress.leaving)):
                    self._stable_set = list(map(self._progress.of, members))
                    can_change = members != online or core.autopilot.leaving_replica in members
        if can_change and core.proposed_in_sync == core.agreed_in_sync:
            self._propose(now_ms)
        if before != (self.acknowledged, self.confirmed):
            self.waiting.release()

    def _update_progress(self, members: set[str], online: set[str], now_ms: int) -> set[str]:
        """Finds the late and the stalled replicas. Returns those for which writes wait so that they can join
        the in-sync set.
        """
        core, progress = self._core, self._progress
        assert core is not None
        stalled_ms = max(self._patience_ms, core.settings.node_timeout_ms)
        late_ms = self._timeout_ms if core.settings.acks_alone else self._timeout_ms // 4
        # Removing a replica helps nobody while our own disk is as slow. A write can wait for two fsyncs.
        late_ms = min(late_ms + 2 * self._disk_wait.longest_ms(now_ms), self._patience_ms * 3 // 4)
        progress.update(members | online, self._written, now_ms, late_ms, stalled_ms)
        self.copies.note_late(progress.late, members, now_ms)
        # A hand-over needs a successor in the set, however often that has stalled.
        needs_successor = bool(self._server.pauses) or self._server.health.is_sick
        required = max(core.settings.required_replicas, int(needs_successor))
        working = (members & online) - progress.late - progress.leaving - {core.autopilot.leaving_replica}
        progress.late.update(self.copies.left_out(working, required, self._timeout_ms))
        if not core.settings.acks_alone:
            return set()
        progress.keep_only(online | self._awaited())
        if online <= members:
            return set()
        outside = online - members - {core.autopilot.leaving_replica}
        # The margin keeps a replica that is barely fast enough from joining and leaving in turn.
        return {each for each in outside if progress.is_close(each, late_ms * 3 // 4)}

    def _report_writable(self) -> None:
        """Records the last step of a failover: this promoted node can acknowledge writes."""
        server, core = self._server, self._core
        assert core is not None
        self._must_report_writable = False
        event = ClusterEvent("debug", "The in-sync replicas are agreed", "writable", core.me.node_id)
        server.cluster_events.add(
            server.clock.refresh() - server.host.clock_offset_ms, core.current_epoch, event
        )

    def _update_slot_ownership(self, now_ms: int) -> None:
        self._follow_core()
        if self._can_be_failed_over:
            if self._was_without_slots():
                self._started_ms = now_ms
            self._owned_ms = now_ms
        else:
            # A script can outlast the slots that it uses. Its reply must not pass as that of an empty node.
            if self._script_had_slots:
                self._owned_ms = now_ms
            self._script_had_slots = self._server.scripting.is_suspended and not self._was_without_slots()

    def _was_without_slots(self) -> bool:
        """Returns whether this node has been without slots for longer than `cluster-write-acks-timeout-ms`.

        If so, any delayed reply from the time when it owned slots has already been sent or has expired.
        """
        return self._owned_ms < 0 or self._now_ms - self._owned_ms > self._timeout_ms

    def _has_no_successor(self) -> bool:
        """Returns whether no replica could be elected to replace this primary, because it has no slots."""
        self._follow_core()
        return self._core is not None and not self._can_be_failed_over and self._was_without_slots()

    def _agreed(self) -> tuple[str, ...] | None:
        """Returns the node IDs of the replicas that must acknowledge each write, or None if there is no such
        set yet.

        The primaries that vote in failovers agree on this set. A node without slots is never failed over, so
        it uses its connected replicas instead.
        """
        core = self._core
        assert core is not None
        if not self._has_no_successor():
            return core.agreed_in_sync or None
        linked = {*filter(self._progress.has_acked, self._online())}
        if core.settings.acks_alone:
            return tuple(sorted(linked - self._progress.late)) or (core.me.node_id,)
        return tuple(sorted(linked)) or None

    def _enough(self) -> bool:
        core, stalled = self._core, self._progress.stalled
        if core is None or (agreed := self._agreed()) is None or self._replication.awaits_aof():
            return False
        if core.settings.acks_alone:
            return stalled.isdisjoint(agreed)
        return len({*agreed} - stalled - {core.me.node_id}) >= core.settings.write_acks > 0

    def _propose(self, now_ms: int) -> None:
        core = self._core
        assert core is not None
        agreed = self._agreed()
        if agreed is None and self._stored.offset() < self._start_offset and not self._replication.aof_failed:
            return  # Our record ends the need for the earlier copies, so our own must be on disk.
        # Until an in-sync set is agreed, all data that this node had when it became primary counts as
        # answered.
        answered = self._written if agreed is None else self.confirmed
        # A replica's periodic ack can cross our PING every time.
        answered = min(answered, self._replication.data_offset)
        slot_state_offset = self._server.slot_state.write_offset
        read_offset, read_deadline_ms = self._held_read
        chosen = InSyncChoice(
            core=core,
            progress=self._progress,
            online=self._online(),
            agreed=agreed,
            answered=answered,
            left_offset=self._left_offset,
            waited_ms=now_ms - self._started_ms,
            timeout_ms=self._timeout_ms,
            has_successors=not self._has_no_successor(),
            is_read_waiting=read_offset > self.confirmed and now_ms < read_deadline_ms,
            is_slot_state_waiting=slot_state_offset > self.confirmed,
        ).members()
        if chosen is not None and chosen != agreed:
            core.execute(now_ms, ProposeInSync(chosen, self._replication.id))

    def _online(self) -> set[str]:
        return {replica.node_id for replica in self._server.primary_side.replicas if replica.node_id}
