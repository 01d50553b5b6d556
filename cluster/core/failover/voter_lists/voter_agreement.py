"""Agrees on each list of voters. wanted.py says who should be on it.

If votes moved with slots and roles, two nodes with different views could count majorities that have no voter
in common. So there is one rule: **a vote moves only when a majority of the voters hands it over.**

- The voters are a numbered list of nodes. Each answer of a voter states the list's version, and counts only
  on a node that has the same. Any two majorities of one list overlap.
- The voters of one list choose the next by single-decree Paxos, so that it is unique. No node leads all
  shards, so any may propose, and the next list may differ by any number of nodes.
- A voter that accepts a proposal stops voting, and replies with all that it knows (voter_state.py). Once a
  majority has, the old list can decide nothing more, and the replies include all that it has decided.
- A list is passed on only together with that state: records, fences, slot claims, epochs, read leases and the
  autopilot's record. If the proposer dies, a voter that has accepted completes the change.
- A majority of a new list must answer before it is proposed, because an old view could list dead nodes.
- An election's winner waits up to 300 ms to be listed. The failover would otherwise look complete while one
  more failure still cost the majority.

An empty list means that the slot owners vote as such. The first list is chosen by them, unless it comes from
the founding or converts a list of release 2.0 (old_list.py).

See docs/internals/write-acks.md.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from dataclasses import field, replace

from starling.cluster.core.effects import ClusterEvent
from starling.cluster.core.failover.voter_lists.old_list import OldList
from starling.cluster.core.failover.voter_lists.voter_state import VoterStates
from starling.cluster.core.failover.voter_lists.wanted import WantedVoters
from starling.cluster.core.gossip.round_trip import RoundTrip
from starling.cluster.core.peers import Peer
from starling.cluster.core.quorum import REPEAT_MS
from starling.cluster.core.state import parts
from starling.cluster.core.state.voters import NO_LIST, SERIES, SavedVoterList
from starling.protocol.gossip.autopilot_state import SHARDS_MIN
from starling.protocol.gossip.capabilities import GROWTH
from starling.protocol.gossip.messages import COUNTER_MAX, EPOCH_STEP_MAX, VERSION_MAX, VoterList
from starling.protocol.gossip.voter_messages import VoterPromise, VoterProposal, VoterState
from starling.protocol.values import component, mutable

REPEAT_MAX_MS = 800
REMIND_MS = 1000
DELAY_MS = 20
"""The minimum delay before a node proposes a list that adds or removes itself. It lets all the claims of one
slot move arrive first.
"""


@mutable
class _Round:
    """One attempt to have a list accepted. `proposed` is None until a majority has promised the ballot."""

    ballot: int
    ends_ms: int
    repeat_ms: int = REPEAT_MS
    proposed: VoterList | None = None
    promised: dict[str, VoterList | None] = field(default_factory=dict)
    accepted: dict[str, VoterState] = field(default_factory=dict)


@component
class VoterAgreement:
    """Proposes, accepts and spreads lists of voters. It calls `voters_changed` when it has adopted one."""

    _env: parts.Environment
    _outbox: parts.Outbox
    _members: parts.Members
    _voters: parts.Voters
    _epochs: parts.Epochs
    _management: parts.Management
    _states: VoterStates
    _wanted: WantedVoters
    _old_list: OldList
    _round_trip: RoundTrip
    _voters_changed: Callable[[], None]

    def __post_init__(self) -> None:
        self._me, self._settings = self._members.me, self._env.settings
        self._round: _Round | None = None
        self._due_ms: int | None = None
        self._is_overridden = False
        self._promised_to = self._replaced_id = ""
        self._highest_ballot = self._refusals = self._next_comparison_ms = self._next_reminder_ms = 0

    # Adopting and spreading a list

    def counts(self, source: Peer, version: int) -> bool:
        """Returns whether an answer that states this version counts. If not, the newer list is exchanged."""
        if version != self._voters.stated_version and self._env.now_ms >= self._next_comparison_ms:
            self._next_comparison_ms = self._env.now_ms + DELAY_MS
            self._compare(source)
        return self._voters.counts(version)

    def _compare(self, peer: Peer) -> None:
        version = self._voters.saved.agreed.version
        self._outbox.answer(peer, VoterProposal(*self._outbox.header(), version))

    def note_override(self) -> None:
        """Records that the operator has given this node slots or a config epoch without a vote."""
        self._is_overridden = True

    def _suspend(self) -> None:
        """Gives up the list without agreement. The slot owners vote until they have agreed on a new one."""
        reason = "too many of them were replaced or forgotten by user request"
        self._outbox.trace("warning", f"Giving up the list of voters: {reason}")
        self._adopt(VoterList(0, self._new_series(), ()))
        self._spread()

    def drop_unreachable(self) -> None:
        """Gives up the voters that do not answer, without agreement, for CLUSTER FAILOVER TAKEOVER. This node
        must have just taken a new config epoch.
        """
        me, old = self._me, self._voters.old_list
        ids = tuple(sorted({me.node_id, *self._voters.ids} - self._voters.failing_ids))
        self._outbox.trace("warning", "Giving up the voters that are not reachable (user request).")
        if old is not None and not self._voters.are_changing:
            self._old_list.adopt(VoterList(max(me.config_epoch, old.ballot), old.version + 1, ids))
            self._next_reminder_ms = 0
        else:
            self._adopt(VoterList(0, self._new_series(), ids))
            self._spread()

    def old_list_changed(self) -> None:
        """Ends our round, because answers under two lists make no majority of either."""
        self._round = None

    def _new_series(self) -> int:
        """Returns the version for a list that does not follow from an agreed one.

        The version is random, so that two such lists differ. It also grows with the epoch, so that it exceeds
        that of any earlier list, even one that this node has never seen.
        """
        last = max(self._voters.saved.agreed.version // SERIES, min(self._epochs.current, 1 << 28))
        return (last + 1) * SERIES + self._env.rng.randrange(SERIES // 2)

    def reset(self) -> None:
        """Forgets the list, because this node has left its cluster."""
        if self._voters.saved != SavedVoterList() or self._voters.is_converting:
            self._adopt(NO_LIST)

    def _adopt(self, voters: VoterList) -> None:
        self._voters.adopt(voters)
        self._epochs.voters_changed()
        self._round = self._due_ms = None
        self._highest_ballot = self._refusals = 0
        if voters.ids:
            text = f"The voters are now {', '.join(voters.ids)}"
            # A change of primaries is logged anyway.
            level = "notice" if self._voters.include_replicas else "verbose"
            self._outbox.emit(ClusterEvent(level, text, "voters", voters=voters.ids))
        self._voters_changed()

    def _spread(self) -> None:
        message = self._states.own()
        for peer in self._members.others:
            if not peer.fail_holds():
                self._outbox.send(peer, message)

    def receive_state(self, source: Peer, message: VoterState) -> None:
        round_ = self._round
        self._states.merge_view(source, message)
        version = self._voters.saved.agreed.version
        if message.voters.version > version and self._is_credible(message.voters):
            self._states.merge_promises(message)
            self._adopt(message.voters)
        elif (
            round_
            and round_.proposed
            and (message.voters.version, message.accepted_ballot) == (version, round_.ballot)
        ):
            round_.accepted[source.node_id] = message
            if self._is_quorum(round_.accepted):
                for each in round_.accepted.values():
                    self._states.merge_promises(each)
                self._adopt(round_.proposed)
                self._spread()

    def _is_credible(self, voters: VoterList) -> bool:
        """Keeps a bogus message from exhausting the versions, or from leaving the cluster without voters."""
        version = self._voters.saved.agreed.version
        if not version < voters.version <= max(VERSION_MAX // 2, version + 2 * SERIES):
            return False
        return not voters.ids or any(each in self._members.peers for each in voters.ids)

    # The acceptor

    def receive_proposal(self, source: Peer, message: VoterProposal) -> None:
        saved = self._voters.saved
        highest = max(COUNTER_MAX, saved.ballot + EPOCH_STEP_MAX)
        if message.version > saved.agreed.version:
            self._compare(source)
        elif message.version < saved.agreed.version:
            self._outbox.answer(source, self._states.own())
        elif 0 < message.ballot <= highest and self._old_list.admits(source, message.old_list):
            self._answer(source, message)

    def _answer(self, source: Peer, message: VoterProposal) -> None:
        saved = self._voters.saved
        if message.proposed is None or message.ballot < saved.ballot:
            if message.ballot > saved.ballot:
                self._promise(source, message.ballot)
                saved = self._voters.saved
            is_granted = (message.ballot, source.node_id) == (saved.ballot, self._promised_to)
            header = *self._outbox.header(), message.version
            self._outbox.answer(source, VoterPromise(*header, saved.ballot, is_granted, saved.accepted))
        elif self._is_credible(message.proposed):
            if saved.accepted != message.proposed:
                self._promise(source, message.ballot, message.proposed)
            self._outbox.answer(source, self._states.own(message.ballot))

    def _promise(self, proposer: Peer, ballot: int, accepted: VoterList | None = None) -> None:
        self._voters.promise(ballot, accepted)
        self._promised_to = proposer.node_id
        if proposer is not self._me:
            self._back_off()

    # The proposer

    def ask_for_vote_of(self, primary_id: str) -> None:
        """Proposes to list this replica as a voter, in place of the primary that it was elected to replace.
        An id of "" cancels that.
        """
        if primary_id != self._replaced_id:
            self._replaced_id, self._due_ms = primary_id, None

    def _wanted_ids(self) -> tuple[str, ...]:
        if self._replaced_id:
            return tuple(sorted({self._me.node_id, *self._members.primary_ids} - {self._replaced_id}))
        return self._wanted.ids()

    def _must_propose(self) -> bool:
        return self._voters.are_changing or (
            self._is_concerned() and self._wanted_ids() != self._voters.saved.agreed.ids
        )

    def _is_concerned(self) -> bool:
        voters, management = self._voters, self._management
        if management.is_founding:
            return False
        if voters.is_converting:
            return self._wanted.is_home_primary() and not self._wanted.conversion_waits_for()
        if voters.hand_over_state and voters.include_replicas and not self._replaced_id:
            return self._wanted.is_home_primary()
        if voters.hand_over_state:
            return bool(self._me.owned or self._replaced_id or voters.include_me)
        if management.spread.has_whole:
            return bool(voters.saved.agreed.version)  # Otherwise this node has yet to learn the list.
        shards = management.config.shape.shards
        needs_list = self._settings.write_acks or (
            shards and (shards < SHARDS_MIN or voters.include_replicas)
        )
        return bool(needs_list and self._members.others)

    def _round_ms(self) -> int:
        """Returns how long a proposer needs to have its list accepted and spread. If the others waited less,
        they would keep interrupting each other on a slow network or on busy nodes.
        """
        return int(3 * self._round_trip.smoothed_ms) + self._outbox.disk_allowance_ms

    def _delay_ms(self) -> int:
        """Staggers the proposers. The home primary goes first, or else the node whose own vote is to move."""
        if self._replaced_id:
            return 0
        if self._voters.include_replicas:
            is_first = self._wanted.is_home_primary()
        else:
            is_first = self._voters.include_me != bool(self._me.owned)
        if is_first:
            return self._env.rng.randint(DELAY_MS, 2 * DELAY_MS)
        rank = self._members.primary_index(self._me.node_id)
        if rank is None:
            rank = len(self._members.primary_ids)
        return (rank + 2 * bool(self._voters.stated_version)) * (REPEAT_MS + self._round_ms())

    def _back_off(self) -> None:
        """Leaves another proposer time to finish, and more after each collision."""
        self._refusals += self._round is not None
        wait_ms = (REPEAT_MS << min(self._refusals, 5)) + self._round_ms()
        self._round = None
        self._due_ms = self._env.now_ms + self._delay_ms() + self._env.rng.randint(wait_ms // 2, wait_ms)

    def deadline_ms(self) -> int | None:
        now_ms = self._env.now_ms
        due_ms = (
            (self._due_ms or now_ms) if self._must_propose() else None if self._due_ms is None else now_ms
        )
        if not (self._voters.is_converting and self._me.owned):
            return due_ms
        return max(now_ms, min(self._next_reminder_ms, due_ms or self._next_reminder_ms))

    def _remind_of_old_list(self) -> None:
        """A member that has missed a takeover would otherwise count majorities by the list before it."""
        if self._voters.is_converting and self._me.owned and self._env.now_ms >= self._next_reminder_ms:
            self._next_reminder_ms = self._env.now_ms + REMIND_MS
            for peer in self._members.others:
                if not peer.fail_holds():
                    self._old_list.send(peer)

    def tick(self) -> None:
        now_ms = self._env.now_ms
        self._remind_of_old_list()
        if self._voters.stated_version:
            self._check_overrides()
        self._voters.await_list(is_due=False)
        if not self._must_propose():
            self._round = self._due_ms = None
            return
        if not (self._voters.stated_version or self._voters.is_converting):
            self._voters.await_list(is_due=True)
        self._due_ms = self._due_ms or now_ms + self._delay_ms()
        if now_ms < self._due_ms:
            return
        if self._round is None or now_ms >= self._round.ends_ms:
            ballot = max(self._voters.saved.ballot, self._highest_ballot) + 1
            self._round = _Round(ballot, now_ms + self._settings.election_ms + self._outbox.disk_allowance_ms)
            self._promise(self._me, ballot)
        self._send(self._round)

    def _check_overrides(self) -> None:
        """Gives up a list that has no majority without voters that the operator has replaced or forgotten."""
        voters = self._voters
        absent = {*voters.failing_ids}
        if self._is_overridden and self._settings.acks_alone and voters.needs_every_vote():
            # In a cluster this small, a takeover is the only way to replace a dead primary.
            absent |= {*voters.ids}.difference(voters.entitled_ids())
        if 2 * len(absent) < len(voters.ids):
            self._is_overridden = self._is_overridden and voters.lag_behind_owners()
            return
        # A primary whose replicas vote is no majority by itself.
        entitled = voters.entitled_ids()
        if 2 * len(self._members.failing.keys() & entitled) < len(entitled):
            lost = absent.difference(entitled, self._management.removed)
            if any(self._is_overridden or each not in self._members.peers for each in lost):
                self._suspend()

    def _send(self, round_: _Round) -> None:
        self._due_ms = self._env.now_ms + round_.repeat_ms
        round_.repeat_ms = min(2 * round_.repeat_ms, REPEAT_MAX_MS)
        if round_.proposed is None:
            ids = {*self._voters.ids, *self._wanted_ids()} - round_.promised.keys()
        else:
            ids = {*self._voters.ids} - round_.accepted.keys()
        header = *self._outbox.header(), self._voters.saved.agreed.version
        # Always ask ourselves too. Our answer triggers a recount, and fewer answers may be needed by now.
        for peer in map(self._members.peers.get, sorted({*ids, self._me.node_id})):
            if peer is not None:
                self._outbox.send(
                    peer, VoterProposal(*header, round_.ballot, round_.proposed, self._voters.old_list)
                )

    def receive_promise(self, source: Peer, message: VoterPromise) -> None:
        now_ms = self._env.now_ms
        round_ = self._round
        if (
            round_ is None
            or message.version != self._voters.saved.agreed.version
            or message.ballot < round_.ballot
            # A node of 2.0 promises, but would never accept.
            or (self._voters.is_converting and not source.supports(GROWTH))
        ):
            return
        if message.ballot > round_.ballot:
            self._highest_ballot = min(message.ballot, max(COUNTER_MAX, round_.ballot + EPOCH_STEP_MAX // 2))
            self._back_off()
        elif not message.is_granted and round_.proposed is None:
            # Another proposer has picked the same ballot, and neither may get a majority.
            wait_ms = self._env.rng.randint(DELAY_MS, REPEAT_MS + 2 * self._round_ms())
            round_.ends_ms = self._due_ms = now_ms + wait_ms
        elif round_.proposed is None:
            round_.promised[source.node_id] = message.accepted
            if self._is_quorum(round_.promised) and (chosen := self._choose(round_)) is not None:
                round_.proposed, round_.repeat_ms = replace(chosen, ballot=round_.ballot), REPEAT_MS
                round_.ends_ms = now_ms + self._settings.election_ms + self._outbox.disk_allowance_ms
                self._send(round_)

    def _choose(self, round_: _Round) -> VoterList | None:
        """Returns the list to propose, or None while too few of its members have answered for a majority."""
        if accepted := [each for each in round_.promised.values() if each is not None]:
            return max(accepted, key=lambda each: each.ballot)  # It may have been chosen already.
        wanted, agreed = self._wanted_ids(), self._voters.saved.agreed
        if 2 * len(round_.promised.keys() & wanted) <= len(wanted):
            return None
        return VoterList(0, agreed.version + 1 if agreed.ids else self._new_series(), wanted)

    def _is_quorum(self, ids: Collection[str]) -> bool:
        """Returns whether these nodes are enough to choose a list. That takes a majority. The first list also
        needs every slot owner that is not FAIL, because they may disagree on who the voters are.
        """
        voters = self._voters
        if not (voters.keep_their_votes or all(peer.node_id in ids or peer.failed for peer in voters.peers)):
            return False
        return sum(each in voters for each in ids) >= voters.quorum
