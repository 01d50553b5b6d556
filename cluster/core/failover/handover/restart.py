"""Makes a restarted primary check whether a replica has newer data before it serves.

The primary's files may be old, truncated or missing, whatever its settings say. So it serves no client and no
sync (`LocalCopy.is_comparing_data`) until it has compared the replication position that it loaded with the
positions that its replicas report in their replication handshakes. If a replica has a better copy, the
primary asks it to start a forced failover. Otherwise the primary serves.

With cluster-write-acks, the primary has saved a list of in-sync replicas, which hold every acknowledged
write. A report from one of them is decisive if it has not restarted, or has proven its files complete
(data/saved_data.py). So is such a proof of the primary's own files. Otherwise the primary waits for all of
them, however long that takes, unless it learns that a disk is lost. Without cluster-write-acks it waits for
one node timeout. So does a primary that has handed over all its slots, or that was the only in-sync copy and
lacks a proof, unless it has no data at all.

A replica that reports only after the primary began to serve still takes over, as long as no client has
written since the restart. A primary with complete files also stays once it has begun to move slots.
"""

from __future__ import annotations

from collections.abc import Iterable

from starling.cluster.core.admin_commands import CommandRefused
from starling.cluster.core.data.migration_records import HANDED_OVER, Phase, slots_of
from starling.cluster.core.data.saved_data import DAMAGED_FILES
from starling.cluster.core.failover.handover.manual import ManualFailover
from starling.cluster.core.failover.write_acks.in_sync import InSyncSets
from starling.cluster.core.failover.write_acks.lost_disks import replacement_of
from starling.cluster.core.failover.write_acks.sync_records import SyncRecords
from starling.cluster.core.peers import Peer
from starling.cluster.core.server_reports import ReplicaReported
from starling.cluster.core.state import parts
from starling.cluster.spec.version import UNSUPPORTED_RELEASE
from starling.protocol.data_state import DataState
from starling.protocol.gossip.messages import RestartedWithoutData, RestartedWithoutDataAck
from starling.protocol.position import UNCOUNTED, Content, DataReport, Position, Relation, is_better, relation
from starling.protocol.values import component

RECONNECT_MS = 2000
"""A running replica reconnects within this time: it tries once a second."""
STUCK_CONNECT_MS = 7000
"""The extra time that a replica needs to reconnect if its last connection attempt must time out first."""
CHECK_MS = 100
HAND_OVER_RETRY_MS = 500

NO_DATA = DataReport(Position(), Content.NOTHING, DataState.EMPTY)


@component
class Restart:
    """Decides whether a restarted primary serves the data that it loaded or asks a replica with newer data to
    take over. On a replica, it handles that request.
    """

    _env: parts.Environment
    _outbox: parts.Outbox
    _members: parts.Members
    _voters: parts.Voters
    _slot_map: parts.SlotMap
    _local_copy: parts.LocalCopy
    _identity: parts.Identity
    _records: SyncRecords
    _in_sync: InSyncSets
    _manual: ManualFailover

    def __post_init__(self) -> None:
        self._me = self._members.me
        self.loaded: DataReport | None = None
        """The replication position of the data that this primary loaded at startup, for comparison with its
        replicas' data. It is None once no such comparison is needed any more.
        """
        self._started_ms = self._claims_at_start = 0
        self._served_id_at_start = ""
        self._reports: dict[str, tuple[int, ReplicaReported]] = {}
        self._declined: set[str] = set()
        self._refused: set[str] = set()
        """The replicas whose release was refused, until they report after their upgrade."""
        self._replicas_at_start: set[str] = set()
        self._long_absent: set[str] = set()
        """The members that may have been down for any time when this node stopped."""
        self._is_old_copy = False
        self._next_check_ms = 0
        self._next_request_ms = 0
        self._logged = ""
        self.is_overruled = False
        """Whether an operator has chosen the loaded data. Otherwise the node stops if its AOF is damaged."""
        self.needs_operator = False
        """Whether this restarted primary waits without a time limit: for a replica that is down, or because
        the replica with the newest data may not take over.
        """

    # The primary

    def restore(self, saved: Iterable[Peer]) -> None:
        # If the files were already damaged at the last start, that run has overwritten the saved failure
        # flags, so any member may have been down.
        is_unknown = self._local_copy.saved_data == DAMAGED_FILES
        self._long_absent = {peer.node_id for peer in saved if peer.failing or is_unknown}

    def data_loaded(self, loaded: DataReport) -> None:
        if self._me.is_replica or not self._has_slots():
            return
        self.loaded, self._started_ms = loaded, self._env.now_ms
        self._served_id_at_start, self._claims_at_start = self._local_copy.served_id, self._me.claims
        self._replicas_at_start = self._replica_ids()
        if self._replicas_at_start:
            self._local_copy.begin_comparing(loaded.state)
            self._log("notice", "Restarted as a primary: checking whether a replica has newer data.")

    def compare_again(self, data: DataReport) -> None:
        """Starts the comparison again, because our files have turned out to be an old copy. Our list of
        replicas may then be outdated too.
        """
        self._reports.clear()
        self.loaded, self._is_old_copy = data, True
        self.data_loaded(data)
        if not self._me.is_replica:
            self._local_copy.begin_comparing(data.state)

    def joined(self) -> None:
        """Restarts the wait once this node has joined. If its address has changed, its replicas could not
        find it until now.
        """
        if self._local_copy.is_comparing_data:
            self._started_ms = self._env.now_ms

    def _has_slots(self) -> bool:
        me = self._me
        return bool(me.claims) or self._slot_map.can_be_failed_over()

    def _is_drained(self) -> bool:
        """Returns whether this primary has only keys that atomic migrations have left behind.

        Other shards own their slots and have every acknowledged write, so no replica is worth an unlimited
        wait. It would never end if the replica was removed from the cluster while we were down.
        """
        slot_map = self._slot_map
        records = slot_map.own_migrations.values()
        return not (
            self._me.claims
            or self._me.owned
            or slot_map.importing
            or any(record.phase is Phase.READY for record in records)
            or slots_of(records, HANDED_OVER) & slot_map.uncovered
        )

    def _replica_ids(self) -> set[str]:
        return {*self._members.replica_index.of(self._me.node_id), *self._in_sync_ids()}

    def _in_sync_ids(self) -> set[str]:
        members = (self._members.get(each) for each in self._in_sync.holders())
        known = (peer for peer in members if peer is not None)
        return {peer.node_id for peer in known if not (self._has_left(peer) or self._has_lost_its_disk(peer))}

    def _has_lost_its_disk(self, peer: Peer) -> bool:
        return replacement_of(self._env, self._members, peer, self._started_ms) is not None

    def _has_left(self, peer: Peer) -> bool:
        """Returns whether an in-sync replica was reset or moved to another shard. This restarted primary need
        not wait for such a replica to reconnect.

        Our view of the replica's role may be outdated. We therefore trust that view only if the replica is up
        and has had enough time to reconnect.
        """
        is_up = peer.pong_received_ms > self._started_ms and not peer.failing
        had_time = self._env.now_ms - self._started_ms > self._timeout_ms() + STUCK_CONNECT_MS
        return is_up and had_time and not self._members.same_shard(peer, self._me)

    def replica_reported(self, report: ReplicaReported) -> None:
        local_copy = self._local_copy
        if self.loaded is None or self._me.is_replica or self._members.get(report.node_id) is None:
            return
        if not local_copy.is_comparing_data and report.node_id in self._reports:
            return  # Its data has been compared already, and it has synced from us since.
        if not local_copy.is_comparing_data and self._has_moved_slots(self.loaded):
            self._end()
            return
        self._reports[report.node_id] = self._env.now_ms, report
        self._refused.discard(report.node_id)
        if not local_copy.is_comparing_data and self._better_replicas(self.loaded):
            local_copy.begin_comparing(self.loaded.state)
        if local_copy.is_comparing_data:
            self._decide(self.loaded)

    def _has_moved_slots(self, loaded: DataReport) -> bool:
        """An atomic migration changes no key at first. A replica that has missed it would keep stale copies
        of the moved keys, and has no acknowledged write that complete files lack.
        """
        has_moved = bool(self._slot_map.own_migrations) or self._me.claims != self._claims_at_start
        return has_moved and loaded.state is DataState.PROVEN and self._is_strict()

    @property
    def may_yield(self) -> bool:
        """Whether this primary is comparing its data, or will once a late replica reports."""
        has_late_replica = self.loaded is not None and bool(self._replicas_at_start - self._reports.keys())
        return not self._me.is_replica and (self._local_copy.is_comparing_data or has_late_replica)

    def keep_loaded_data(self) -> None:
        """Makes this restarted primary serve the data that it loaded, without waiting to learn whether a
        replica has newer data. CLUSTER FAILOVER TAKEOVER on the primary triggers this.
        """
        self._outbox.trace("warning", "Serving the data loaded from disk (user request).")
        self.is_overruled = True
        self._end()

    def _end(self) -> None:
        self._local_copy.end_comparing()
        self.loaded = None
        self._reports.clear()
        self._refused.clear()

    def deadline_ms(self) -> int | None:
        is_due = self.loaded is not None and self._local_copy.is_comparing_data
        return max(self._next_check_ms, self._env.now_ms) if is_due else None

    def tick(self) -> None:
        if self.loaded is None:
            return
        if self._me.is_replica or not self._has_slots():
            self._end()
        elif self._local_copy.is_comparing_data and self._env.now_ms >= self._next_check_ms:
            self._next_check_ms = self._env.now_ms + CHECK_MS
            self._decide(self.loaded)

    def _decide(self, loaded: DataReport) -> None:
        self.needs_operator = False
        if self._identity.holder_address:
            return
        peers = self._members.peers
        self._refused = {
            each for each in self._replica_ids() if each in self._refused or peers[each].is_refused
        }
        self._drop_expired_reports(loaded)
        better = self._better_replicas(loaded)
        if self._must_wait(better) or self._awaits_upgrade(better):
            return
        if not better:
            self._local_copy.end_comparing()
            if loaded.state is not DataState.DAMAGED:
                self._log("notice", "No replica has reported newer data: serving the data loaded from disk.")
            if self._is_strict() and self._decisive_replicas():
                self._end()  # No other replica can have an acknowledged write that we lack.
            return
        eligible = [each for each in better if not self._ineligibility_reason(each)]
        # An in-sync replica that has restarted may lack acknowledged writes that a newer one has.
        if not eligible or (
            self._is_strict() and not self._up_to_date_replicas() and self._best(better) not in eligible
        ):
            best, self.needs_operator = self._best(better), True
            self._log(
                "warning",
                f"Replica {best} has {self._merit()} but {self._ineligibility_reason(best)}. Not "
                "serving until CLUSTER FAILOVER TAKEOVER is run on the node whose data is to be kept.",
            )
            return
        self._hand_over(self._members.peers[self._best(eligible)])

    def _merit(self) -> str:
        return "an intact copy" if self._local_copy.data.state is DataState.DAMAGED else "newer data"

    def _ineligibility_reason(self, node_id: str) -> str:
        """Returns the reason why this replica must not be promoted automatically, or "" if it may be."""
        if self._members.peers[node_id].no_failover:
            return "cluster-replica-no-failover or replica-priority 0 is set"
        if node_id in self._refused:
            return "its release is refused"
        data, loaded = self._data(node_id), self.loaded or NO_DATA
        if loaded.state is DataState.DAMAGED:
            if data.content < loaded.content:
                return "no keys, and this node's AOF may have been edited to undo a FLUSHALL"
            if relation(data.position, loaded.position) is not Relation.INCLUDES and not self._is_recent(
                node_id
            ):
                return f"may lack many writes (offset {data.position.offset} of {loaded.position.offset})"
        if data.state is DataState.DAMAGED:
            return "that data was edited or is damaged"
        return "could not apply all of it" if data.state in (DataState.DIVERGED, DataState.TORN) else ""

    def _is_recent(self, node_id: str) -> bool:
        """Returns whether promoting this replica costs no more writes than any failover."""
        if self._data(node_id).state < DataState.RESTORED:
            return False
        return node_id in self._in_sync_ids() if self._is_strict() else node_id not in self._long_absent

    def _drop_expired_reports(self, loaded: DataReport) -> None:
        """Forgets each replica that reported newer data than this restarted primary has, but then went
        silent.

        A running replica repeats its report every second while we refuse its sync. A silent one is therefore
        down and will not take over, unless it was refused: we have told the operator to restart that one.
        """
        since_ms = self._env.now_ms - self._timeout_ms() - RECONNECT_MS
        for node_id, (at_ms, _) in list(self._reports.items()):
            is_down = at_ms < since_ms and node_id not in self._refused
            if self._members.get(node_id) is None or (is_down and self._is_better(node_id, loaded)):
                del self._reports[node_id]

    def _timeout_ms(self) -> int:
        return max(self._env.settings.node_timeout_ms, RECONNECT_MS)

    def _data(self, node_id: str) -> DataReport:
        """Returns a replica's report, or NO_DATA if its data must be ignored.

        A replica may have synced from an election winner that our re-election has overtaken. That data has
        branched off from the replication id that we served. It can look newer, but any copy with a higher
        offset under our id is better.
        """
        data = NO_DATA if node_id in self._declined else self._reports[node_id][1].data
        if not (self._is_from_older_rival(data) and self._is_strict()):
            return data
        copies = (self.loaded or NO_DATA, *(report.data for _, report in self._reports.values()))
        for served_id in self._served_ids(data):
            branched_at = dict(data.position.ancestors).get(served_id, UNCOUNTED)
            reached = max(dict(each.position.lineage).get(served_id, 0) for each in copies)
            if branched_at != UNCOUNTED and reached > branched_at:
                return NO_DATA
        return data

    def _is_from_older_rival(self, data: DataReport) -> bool:
        return 0 < data.rival_epoch < self._me.config_epoch

    def _served_ids(self, data: DataReport) -> set[str]:
        """Returns the replication ids that we have served, against which `data` is checked for a branch.

        A replica with an overtaken winner's data may report only after we have begun to serve under a new id,
        so for it the id from before the restart counts too. For other replicas it does not, because they may
        have writes that our files lack.
        """
        earlier = {self._served_id_at_start} if self._is_from_older_rival(data) else set()
        return earlier | {self._local_copy.served_id}

    def _is_strict(self) -> bool:
        return bool(self._env.settings.write_acks and (self._in_sync_ids() or self._in_sync.is_only_copy()))

    def _up_to_date_replicas(self) -> set[str]:
        """Returns the replicas that are certain to have every acknowledged write: in-sync replicas that have
        reconnected to this restarted primary and have lost nothing in a restart of their own.
        """
        return {
            each for each in self._in_sync_ids() & self._reports.keys() if self._data(each).state.is_complete
        }

    def _decisive_replicas(self) -> set[str]:
        """Returns the replicas whose reports make all others irrelevant.

        There are none if our in-sync set may be outdated. That is so if our files are an old copy, or if
        there is no other voter that could have recognized them as one.
        """
        return set() if self._is_old_copy or len(self._voters.ids) < 2 else self._up_to_date_replicas()

    def _is_better(self, node_id: str, loaded: DataReport) -> bool:
        data = self._data(node_id)
        if self._is_strict() and self._is_abandoned_branch(data, loaded.position):
            return False
        # Replicas get a write before our disk does. If our files are complete, nobody has seen the rest.
        if loaded.state is DataState.PROVEN and self._is_strict():
            if data.position.id == loaded.position.id and self._ineligibility_reason(node_id):
                return False
            # A hand-over would make it electable, although its files may lack writes that we acknowledged.
            if data.is_unstored and node_id not in self._in_sync_ids():
                return False
        if node_id in self._up_to_date_replicas():
            both_empty = data.content is loaded.content is Content.NOTHING
            we_have_all = both_empty or relation(loaded.position, data.position) is Relation.INCLUDES
            return loaded.state is DataState.DAMAGED or not we_have_all
        is_newcomer = node_id not in self._replicas_at_start and not data.state.is_complete
        is_unrelated = relation(data.position, loaded.position) is Relation.UNRELATED
        if is_newcomer and is_unrelated and loaded.content is Content.KEYS:
            return False  # Its keys and its offset are those of the shard that it came from.
        if loaded.state is DataState.DAMAGED and data.state >= DataState.DAMAGED:
            return data.state > DataState.DAMAGED  # If it is much older, the operator must choose.
        if self._is_strict() and node_id not in self._in_sync_ids():
            if (loaded.is_durable or self._up_to_date_replicas()) and not self._includes_in_sync_data(
                data, loaded
            ):
                return False
            # A replica outside the in-sync set may lack writes even if it never restarted.
            data = DataReport(data.position, data.content, min(data.state, DataState.SUSPECT))
        return is_better(data, loaded)

    def _is_abandoned_branch(self, data: DataReport, ours: Position) -> bool:
        """Returns whether a replica's data has branched off before the data that we served and have loaded.

        It is that of a primary which we have replaced. It can look newer, but lacks values that clients have
        read here.
        """
        theirs = data.position
        our_ids, their_ids = dict(ours.lineage).keys(), dict(theirs.lineage).keys()
        has_branched_off = bool(self._served_ids(data) & (our_ids - their_ids) and our_ids & their_ids)
        return has_branched_off and relation(theirs, ours) is not Relation.INCLUDES

    def _includes_in_sync_data(self, data: DataReport, loaded: DataReport) -> bool:
        """Returns whether `data` has every write that we and our in-sync replicas have.

        A replica that was briefly promoted has a later replication id, and may have a higher offset, but
        lacks the writes that were acknowledged since.
        """
        copies = [loaded, *map(self._data, self._in_sync_ids() & self._reports.keys())]
        positions = (each.position for each in copies if each.position.offset)
        return all(relation(data.position, each) is Relation.INCLUDES for each in positions)

    def _better_replicas(self, loaded: DataReport) -> list[str]:
        known = (
            each for each in self._decisive_replicas() or self._reports if self._members.get(each) is not None
        )
        better = (each for each in known if self._is_better(each, loaded))
        return sorted(better, key=lambda each: (each in self._refused, each))  # The first wins a tie.

    def _best(self, node_ids: list[str]) -> str:
        best = node_ids[0]
        for each in node_ids[1:]:
            if is_better(self._data(each), self._data(best)):
                best = each
        return best

    def _must_wait(self, better: list[str]) -> bool:
        """Returns whether this restarted primary must keep waiting for a replica that has not reconnected yet
        and may have the newest data.
        """
        missing = self._replica_ids() - self._reports.keys()
        waited_ms = self._env.now_ms - self._started_ms
        if self._is_old_copy and waited_ms < RECONNECT_MS:
            return True  # Running replicas that the copy does not list report within this time.
        up_to_date = self._up_to_date_replicas()
        # If we voted for a successor before the restart, it may have won without our hearing of it. With a
        # list of voters, a re-election settles that, so we need not wait.
        may_be_replaced = self._records.voted_against_myself() and not self._voters.keep_their_votes
        is_settled = (bool(up_to_date) or self._local_copy.data.state.is_complete) and not may_be_replaced
        needed = missing & self._in_sync_ids() or self._last_copies(missing)
        if needed and self._is_strict() and not (is_settled or self._is_drained()):
            if waited_ms > self._timeout_ms():
                self.needs_operator = any(self._members.peers[each].failing for each in needed)
                self._log(
                    "warning",
                    f"Not serving until replica {', '.join(sorted(needed))} is back: it may have "
                    "acknowledged writes that this node lacks. CLUSTER FAILOVER TAKEOVER here gives them up.",
                )
            return True
        if up_to_date and not better:
            return False
        if any(self._data(each).state.is_complete for each in better):
            return bool(missing) and waited_ms < RECONNECT_MS
        return any(waited_ms < self._report_timeout_ms(self._members.peers[each]) for each in missing)

    def _last_copies(self, missing: set[str]) -> set[str]:
        """Returns the missing replicas if we were the only in-sync copy, and have returned without data."""
        is_empty = (self.loaded or NO_DATA).content is Content.NOTHING and self._in_sync.is_only_copy()
        if not is_empty or any(self._data(each).content is not Content.NOTHING for each in self._reports):
            return set()
        return {each for each in missing if not self._has_lost_its_disk(self._members.peers[each])}

    def _awaits_upgrade(self, better: list[str]) -> bool:
        """Returns whether a refused replica may have the only best copy. It cannot be asked to take over, and
        would lose that data in the sync after its upgrade if another node had served meanwhile.
        """
        ids = [self._best(better)] if better else []
        states = (self._local_copy.data.state, *(self._data(each).state for each in self._reports))
        if not any(each.is_complete for each in states):
            ids += sorted(self._replica_ids() - self._reports.keys())  # It may never report, even while up.
        for peer in (self._members.peers[each] for each in ids if each in self._refused):
            self.needs_operator = True
            self._log(
                "warning",
                f"Not serving, because the replica at {peer.client_address} may have the newest data, and "
                f"{UNSUPPORTED_RELEASE} Or run CLUSTER FAILOVER TAKEOVER on the node with the data to keep.",
            )
            return True
        return False

    def _report_timeout_ms(self, replica: Peer) -> int:
        """Returns how long after its restart this primary waits for a replica to reconnect and report its
        replication position.
        """
        if replica.pong_received_ms > self._started_ms and not replica.failing:
            return self._timeout_ms() + STUCK_CONNECT_MS
        is_complete = self._local_copy.data.state.is_complete
        return RECONNECT_MS if replica.fail_holds() or is_complete else self._timeout_ms()

    def _hand_over(self, successor: Peer) -> None:
        self._log("warning", f"Replica {successor.node_id} has {self._merit()}: asking it to take over.")
        if self._env.now_ms >= self._next_request_ms:
            self._next_request_ms = self._env.now_ms + HAND_OVER_RETRY_MS
            if self._in_sync.is_only_copy() and not self._local_copy.data.state.is_complete:
                self._local_copy.note_lost_writes(successor.node_id)
            self._in_sync.allow_election_of(successor.node_id)
            self._outbox.send(successor, RestartedWithoutData(*self._outbox.header()))

    def _log(self, level: str, text: str) -> None:
        if text != self._logged:
            self._logged = text
            self._outbox.trace(level, text)

    def receive_answer(self, source: Peer, message: RestartedWithoutDataAck) -> None:
        """Records that a replica has declined this restarted primary's request to take over, because the
        replica lacks the data.

        This matters only if all we have is the record of an atomic migration. The replica may already have
        seen that migration end.
        """
        has_only_records = not (self._me.claims or self._slot_map.importing)
        if source.node_id in self._reports and has_only_records and not message.has_data:
            self._declined.add(source.node_id)

    # The replica

    def receive_take_over_request(self, source: Peer) -> None:
        """Handles the request to take over that a primary sends when it has restarted with older data than
        ours.

        This replica starts a forced failover if its own data is usable.
        """
        is_our_primary = self._me.is_replica and self._me.primary_id == source.node_id
        if self._slot_map.can_be_failed_over() or not (
            source.owned or (is_our_primary and self._slot_map.primary_imports())
        ):
            # The sender may be our new primary, whose claim has not arrived yet. Declining is safe, because a
            # primary with slots ignores that and asks again. One without slots has only the record of a
            # migration that our newer data no longer has.
            if is_our_primary and self._local_copy.primary_is_comparing:
                ack = RestartedWithoutDataAck(*self._outbox.header(), has_data=False)
                self._outbox.answer(source, ack)
            return
        if self._local_copy.data.state is DataState.DIVERGED:
            return  # We may not take over, but the primary must not conclude that we have no data either.
        if is_our_primary and self._local_copy.data.state.is_complete and self._local_copy.syncing:
            # A full sync that began before the primary restarted will not finish. Answer later: we still have
            # our old data once that link closes.
            return
        # Unless the primary has compared our data with its own, we must have synced since our own start.
        was_chosen = is_our_primary and self._local_copy.primary_is_comparing
        has_data = was_chosen or (is_our_primary and self._local_copy.data.state.is_complete)
        self._outbox.answer(source, RestartedWithoutDataAck(*self._outbox.header(), has_data))
        if has_data:
            try:
                self._manual.replace_restarted_primary()
            except CommandRefused as refusal:
                self._outbox.trace("warning", f"Can't take over: {refusal}")
