"""Finds out, without a coordinator, whether this node has every shared change that has been answered.

An answered change is in the record of a majority of the voters, so the newest record of any majority names
that version or a later one.
"""

from __future__ import annotations

from collections import defaultdict
from typing import Final

from starling.cluster.core.coordination.timing import REPEAT_MS
from starling.cluster.core.coordination.voters import Messenger, Witnesses
from starling.cluster.core.data.shared_io import SharedChanged
from starling.cluster.core.data.view_hash import digest
from starling.cluster.core.shared.store import Store
from starling.cluster.core.shared.transfer import Transfer
from starling.cluster.core.state import parts
from starling.protocol.gossip.autopilot_state import NO_STAMP, Stamp
from starling.protocol.gossip.shared_messages import StampReply, StampRequest
from starling.protocol.values import component

FIRST_REPEAT_MS: Final = 10
"""The first repeat comes soon, because a node that has just started or joined needs only a moment to learn of
the voters, and they of it.
"""
TAKEOVER_MS: Final = 60_000
BATCH: Final = 64
"""How many voters are asked at once, so that their replies fit into the UDP buffer."""


@component
class CatchUp:
    """While `is_current` is False, the server must not serve clients."""

    _env: parts.Environment
    _outbox: parts.Outbox
    _members: parts.Members
    _voters: parts.Voters
    _management: parts.Management
    _messenger: Messenger
    _witnesses: Witnesses
    _store: Store
    _transfer: Transfer

    def __post_init__(self) -> None:
        self.is_current = True
        self.due_ms: int | None = None
        self.needed: Stamp | None = None
        """The version to wait for, once a majority has answered."""
        self._is_needed = self._is_new = not self._members.others
        self._was_primary = self._had_majority = True
        self._nonce = self._cursor = self._forced_until_ms = 0
        self._repeat_ms = FIRST_REPEAT_MS
        self._replies: dict[str, StampReply] = {}

    def begin(self, *, is_new: bool = False) -> None:
        """Starts the check again, because this node may have missed changes. `is_new` says that the node is
        in no cluster yet.
        """
        self._is_needed, self._is_new = True, is_new
        self.due_ms = self.needed = None
        self._replies.clear()

    def was_away(self) -> None:
        """Checks again after a stall or a partition. Clusters that share nothing are spared the wait."""
        if self._store.content.version:
            self.begin()

    def took_over(self) -> None:
        self._forced_until_ms = self._env.now_ms + TAKEOVER_MS

    @property
    def is_forced(self) -> bool:
        """Whether an operator has just run CLUSTER FAILOVER TAKEOVER here, and so has given up the changes
        that only absent members have.
        """
        return self._env.now_ms < self._forced_until_ms

    def update(self) -> None:
        if self._management.cluster_id:
            self._notice_changes()
        if not self._is_needed:
            return
        if self._management.is_founding and self._is_new:
            self._finish()
        elif not self._management.cluster_id:
            # Nothing is shared without a cluster id, but a lone node may yet join a cluster that has one.
            self._is_needed = not (self._members.primary_ids and self._members.others)
            self._set(is_current=not (self._env.settings.seeds and self._management.is_blank))
        elif self.needed is not None and self.needed <= self._store.stamp:
            self._finish()
        else:
            self._set(is_current=False)
            if self._members.primary_ids if self.due_ms is None else self._env.now_ms >= self.due_ms:
                self._ask()

    def _notice_changes(self) -> None:
        is_primary = not self._members.me.is_replica and bool(self._members.me.owned)
        # The failover votes have brought the record of a majority, so a promotion costs no round trip.
        if is_primary and not self._was_primary and self._management.saved.record.shared > self._store.stamp:
            self.begin()
        has_majority = not self._members.failing or self._voters.can_reach_majority()
        if has_majority and not self._had_majority:
            self.was_away()
        self._was_primary, self._had_majority = is_primary, has_majority

    def _finish(self) -> None:
        self._is_needed, self.due_ms = False, None
        self._replies.clear()
        self._set(is_current=True)

    def _set(self, *, is_current: bool) -> None:
        if is_current != self.is_current:
            self.is_current = is_current
            self._outbox.emit_first(SharedChanged())

    def _ask(self) -> None:
        me = self._members.me
        if self.due_ms is None:
            self._nonce = digest(f"{me.node_id} {me.incarnation} {self._env.now_ms}")
            self._repeat_ms = FIRST_REPEAT_MS
        self.due_ms = self._env.now_ms + self._repeat_ms
        self._repeat_ms = min(2 * self._repeat_ms, REPEAT_MS)
        peers = list(filter(None, map(self._members.get, sorted(self._voters.possible_ids()))))
        self._cursor = self._cursor + BATCH if self._cursor + BATCH < len(peers) else 0
        for peer in peers[self._cursor : self._cursor + BATCH]:
            self._outbox.send(peer, StampRequest(*self._messenger.header(), self._nonce))
        self.receive_reply(self._reply(self._nonce))
        self.update()

    def receive_request(self, request: StampRequest) -> None:
        self._messenger.answer(request.sender, self._reply(request.nonce))

    def _reply(self, nonce: int) -> StampReply:
        record = self._management.saved.record
        quorum = self._voters.quorum if self._voters.include_me and not self._voters.are_changing else 0
        header, witness = self._messenger.header(), self._witnesses.witness()
        return StampReply(*header, nonce, witness, quorum, self._store.stamp, *record.version, record.shared)

    def receive_reply(self, reply: StampReply) -> None:
        if self.due_ms is None or reply.nonce != self._nonce:
            return
        self._replies[reply.sender] = reply
        self._transfer.obtain(reply.agreed, reply.sender)
        replies = self._replies.values()
        if len(replies) >= reply.quorum and self._is_majority():
            newest = max(replies, key=lambda each: (each.record_term, each.record_number, each.recorded))
            # Members can have a newer version than the record names, after a takeover.
            needed = max(NO_STAMP if self.is_forced else newest.recorded, *(each.agreed for each in replies))
            self.needed = needed if self.needed is None else min(self.needed, needed)

    def _is_majority(self) -> bool:
        """Returns whether the answers are a majority by their senders' view of the voters."""
        voters = self._voters
        views: dict[tuple[int, int], list[StampReply]] = defaultdict(list)
        for reply in self._replies.values():
            views[reply.witness.voters, reply.quorum].append(reply)
        for (_, quorum), replies in views.items():
            replaced = voters.replaced(node_id for each in replies for node_id in each.witness.voted_out)
            if 0 < quorum <= len({each.sender for each in replies} - replaced):
                return True
        return False
