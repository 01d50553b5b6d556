"""Takes a founding attempt from the first layout to a founded cluster, or voids it.

docs/internals/discovery.md has the rules, and the argument that they never found two clusters.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import replace

from starling.cluster.core.discovery.layout import view_of
from starling.cluster.core.discovery.seeds import FRESH_ROUNDS, Seeds
from starling.cluster.core.effects import Address, ClusterEvent, ServingChanged, SlotsChanged
from starling.cluster.core.failover.voter_lists.wanted import with_home_majority
from starling.cluster.core.membership.standing import has_same_seeds
from starling.cluster.core.myself.announce import Announcer
from starling.cluster.core.myself.roles import Roles
from starling.cluster.core.state import parts
from starling.cluster.core.state.voters import SERIES
from starling.protocol.gossip import slotset
from starling.protocol.gossip.autopilot_state import SHARDS_MIN
from starling.protocol.gossip.discovery import FirstLayout, Hello, HelloAck, Phase, Standing
from starling.protocol.gossip.messages import VoterList
from starling.protocol.spread import ALL_SPREAD, NONE_SPREAD
from starling.protocol.values import component

SILENCE_MIN_MS = 5000
"""The founder voids its attempt if a node is silent for the node timeout, but at least this long."""
RESEND_MS = 1500


@component
class Founding:
    """This node's part in a founding attempt. `void` makes the node blank, with a new node id."""

    _env: parts.Environment
    _outbox: parts.Outbox
    _members: parts.Members
    _voters: parts.Voters
    _local_copy: parts.LocalCopy
    _management: parts.Management
    _seeds: Seeds
    _announcer: Announcer
    _roles: Roles
    _void: Callable[[], None]

    def __post_init__(self) -> None:
        self._me, self._settings = self._members.me, self._env.settings
        self.clear()

    def clear(self) -> None:
        self.gone: tuple[str, ...] = ()
        """The sorted ids of the attempt's seeds that have been wiped."""
        self._gone_round = 0
        self._rounds = 0
        self._answers: dict[str, HelloAck] = {}
        self._committed: set[str] = set()
        self._declared_round: int | None = None
        # Only the founder uses the rest. After a restart it cannot send the layout again.
        self._began_ms = self._env.now_ms
        self._layout: FirstLayout | None = None
        self._sent_ms: dict[str, int] = {}
        self._heard_ms: dict[str, int] = {}
        self._ready: set[str] = set()

    @property
    def is_ready(self) -> bool:
        """Whether this node has its role and, as a replica, could replace its primary."""
        return self._management.is_founding and (
            self._local_copy.data.state.is_complete or not self._me.is_replica
        )

    @property
    def _is_founder(self) -> bool:
        return self._management.founding_seeds[0] == self._me.node_id

    def _is_in_attempt(self, standing: Standing) -> bool:
        return standing.cluster_id == self._management.cluster_id

    # Seating

    def start(self, layout: FirstLayout) -> None:
        """Starts an attempt as its founder."""
        if self.install(layout):
            self._layout = layout
            for node_id in self._members.ids:
                if node_id != self._me.node_id:
                    self._send_layout(layout, node_id)

    def _send_layout(self, layout: FirstLayout, node_id: str) -> None:
        self._sent_ms[node_id] = self._env.now_ms
        self._outbox.send(self._members.peers.peek(node_id), layout, reliable=True)

    def install(self, layout: FirstLayout) -> bool:
        """Takes the members and this node's role from a layout. Returns False if it is not meant for us."""
        me = self._me
        spread = NONE_SPREAD if len(layout.shards) == 1 else ALL_SPREAD
        view = view_of(layout) if self._management.is_blank else None
        seat = view.peers.get(me.node_id) if view is not None else None
        if view is None or seat is None or self._settings.first_spread != spread:
            return False
        self.clear()
        self._seeds.forget_answers()
        self._management.begin_founding(layout.cluster_id, layout.seed_ids)
        self._announcer.set_host(self._settings.announce_ip or seat.host)
        self._roles.take_seat(view)
        self._management.assume_spread(spread)
        if len(layout.shards) < SHARDS_MIN:
            home, *others = layout.shards
            ids = with_home_majority([*home], [each for shard in others for each in shard])
            self._voters.adopt(VoterList(0, SERIES, ids))
        if me.incarnation + 1 == seat.incarnation:
            self._announcer.raise_incarnation(claims=True)
        else:
            self._announcer.claim(above=seat.incarnation)  # This node has changed since its last Hello.
        role = f"a replica of {me.primary_id}" if me.is_replica else "a primary" if me.owned else "a spare"
        self._outbox.trace(
            "notice", f"Founding cluster {self._management.cluster_id} with {len(view.ids)} nodes, as {role}"
        )
        self._roles.emit_role()
        self._outbox.emit(SlotsChanged(tuple(slotset.to_slots(me.owned)), ()))
        self._outbox.emit(ServingChanged())
        return True

    # Messages

    def receive_hello(self, hello: Hello) -> None:
        sender = hello.sender
        if sender not in self._members.peers:
            return
        if self._is_in_attempt(hello.standing):
            self._heard_ms[sender] = self._env.now_ms
            (self._ready.add if hello.is_ready else self._ready.discard)(sender)
            self._note_phase(sender, hello.standing.phase)
        elif self._layout is not None and self._env.now_ms - self._sent_ms.get(sender, 0) >= RESEND_MS:
            self._send_layout(self._layout, sender)

    def receive_answer(self, answer: HelloAck) -> None:
        sender, theirs = answer.sender, answer.standing
        is_seed = self._me.node_id in self._management.founding_seeds
        if self._is_in_attempt(theirs):
            self._note_phase(sender, theirs.phase)
        elif theirs.phase is Phase.MEMBER and answer.seed and not is_seed:
            ours = self._seeds.standing()
            if has_same_seeds(ours, theirs):
                self._abandon(f"seed {answer.seed} belongs to another cluster")
        if sender not in self._management.founding_seeds or not self._seeds.is_fresh(answer):
            return
        if sender in self.gone:
            # Other seeds rely on our report that this seed is gone, so its late answers must not commit us.
            if answer.number <= self._gone_round:
                return
            self.gone = tuple(each for each in self.gone if each != sender)
        if sender not in self._answers or self._answers[sender].number <= answer.number:
            self._answers[sender] = answer
        if theirs.phase is Phase.COMMITTED and self._is_in_attempt(theirs) and is_seed:
            self._management.commit()

    def _note_phase(self, sender: str, phase: Phase) -> None:
        """Draws the conclusions from the phase of another node in this attempt."""
        if phase is Phase.COMMITTED and sender in self._management.founding_seeds:
            self._committed.add(sender)
        if phase is Phase.MEMBER:
            self._finish()
            self._notify([sender])
        elif self._management.is_committed and not self._undecided_seeds():
            self._declare()
        elif self._is_founder and len(self._ready) == len(self._members.ids):
            self._management.commit()

    def _other_seeds(self) -> list[str]:
        """Returns the ids of the attempt's other seeds that are not gone."""
        return [
            each
            for each in self._management.founding_seeds
            if each != self._me.node_id and each not in self.gone
        ]

    def _undecided_seeds(self) -> list[str]:
        return [each for each in self._other_seeds() if each not in self._committed]

    def has_news(self) -> bool:
        """Returns whether this seed would commit if it asked the other seeds now."""
        return (
            bool(self._committed)
            and not self._management.is_committed
            and self._me.node_id in self._management.founding_seeds
        )

    def direct_targets(self) -> list[Address]:
        """Returns where to send Hello besides the seed names: to the seeds that do not answer there, and to
        one other member, which may know that the cluster is founded although all seeds have been wiped.
        """
        if self._rounds <= 2:
            return []
        named = {answer.sender for answer in self._seeds.answers() if answer.number >= self._seeds.round - 2}
        ids = [
            *(each for each in self._management.founding_seeds if each not in named),
            self._env.rng.choice(self._members.ids),
        ]
        peers = [self._members.peers.peek(each) for each in ids if each in self._members.peers]
        return [Address(peer.host, peer.bus_port, peer.node_id in self._outbox.by_link) for peer in peers]

    # Rounds

    def advance(self) -> str:
        """Runs once per round. It may finish or void the attempt, and returns what it is waiting for."""
        self._rounds += 1
        self._find_gone()
        # The seeds have had no time to answer in the first rounds of an attempt.
        problem = self._seeds.problem() if self._rounds > FRESH_ROUNDS else ""
        if self._management.is_committed:
            if not self._undecided_seeds():
                self._declare()
            return problem or "waits for all seeds to confirm the founding"
        if self._is_founder:
            return self._supervise()
        founder_id = self._management.founding_seeds[0]
        if founder_id in self.gone and all(map(self._cannot_commit, self._other_seeds())):
            self._abandon("its founder has given it up or lost its disk")
        founder = self._answers.get(founder_id)
        reason = founder.reason if founder is not None and self._seeds.is_fresh(founder) else ""
        return reason or problem or "waits for the seeds to finish founding the cluster"

    def _find_gone(self) -> None:
        if self._rounds <= FRESH_ROUNDS or self._seeds.problem():
            return
        present = {*self._seeds.founding_seeds()}
        present.update(each for each, answer in self._answers.items() if self._seeds.is_fresh(answer))
        if gone := [each for each in self._other_seeds() if each not in present]:
            self.gone, self._gone_round = tuple(sorted((*self.gone, *gone))), self._seeds.round

    def _cannot_commit(self, seed_id: str) -> bool:
        """Returns whether a seed has shown that it has not committed, and that it would ignore a late commit
        from the seeds that are gone.
        """
        answer = self._answers.get(seed_id)
        if answer is None or answer.number <= self._gone_round:
            return False
        if not self._is_in_attempt(answer.standing):
            return True  # It never got the layout, so the founder cannot have committed.
        return answer.standing.phase is Phase.SEATED and answer.gone == self.gone

    def _supervise(self) -> str:
        """Voids the founder's attempt if a node stays silent, and otherwise names a node that it awaits."""
        since_ms = self._env.now_ms - max(SILENCE_MIN_MS, self._settings.node_timeout_ms)
        reason = "waits for the seeds to finish founding the cluster"
        for node_id in self._members.ids:
            address = self._members.peers.peek(node_id).client_address
            if self._heard_ms.get(node_id, self._began_ms) < since_ms:
                self._abandon(f"node {address} does not answer")
                break
            if node_id not in self._ready:
                task = "sync with its primary" if node_id in self._heard_ms else "take its role"
                reason = f"waits for node {address} to {task}"
        return reason

    # Decisions

    def _declare(self) -> None:
        """Notifies all nodes, once per round, that the cluster is founded.

        This seed serves only when another node has answered as a member. If it died as the only one to know,
        the others would wait forever for its commit. It does not wait if no other node is left.
        """
        if self._declared_round != self._rounds:
            self._declared_round = self._rounds
            self._notify(self._members.ids)
        if len(self._members.failing) == len(self._members.ids) - 1:
            self._finish()

    def _notify(self, node_ids: Iterable[str]) -> None:
        members, outbox = self._members, self._outbox
        standing = replace(self._seeds.standing(), phase=Phase.MEMBER)
        notice = HelloAck(*outbox.header(), 0, "", "", standing, is_member=True)
        for node_id in node_ids:
            if node_id != self._me.node_id and node_id in members.peers:
                outbox.send(members.peers.peek(node_id), notice, reliable=node_id in outbox.by_link)

    def _finish(self) -> None:
        self._management.end_founding()
        shards = "one shard" if (count := len(self._members.primary_ids)) == 1 else f"{count} shards"
        text = f"Cluster {self._management.cluster_id} is founded, with {shards}"
        self._outbox.emit(ClusterEvent("notice", text, "founded"))
        self._outbox.emit(ServingChanged())
        self.clear()

    def _abandon(self, cause: str) -> None:
        # Keys prove that the cluster was founded without our hearing of it. They may be the last copy.
        if not self._management.has_keys:
            self._outbox.trace("warning", f"Giving up the founding of {self._management.cluster_id}: {cause}")
            self._void()
