"""Who owns which slot: all claims weighed against each other.

A node claims its slots at its config epoch, as one versioned fact. A slot's owner is the claimant with the
greatest config epoch (between equals, which epochs.py soon parts, the smaller node id: it is the one that
will move up). That is a function of the facts alone, so nodes that know the same facts agree, in whatever
order the facts came.

An administrator may bind a slot otherwise at one node (DELSLOTS or SETSLOT NODE about a slot of another). As
in Redis that is this node's view only, until the next word of the owner: here for OVERRIDE_MS.

What is deleted from its owner, nobody owns in that one's view, and the others go on sending clients to it.
Were they told, all would refuse service, though mostly the very next command gives the slot an owner again.
So the owner goes on claiming it until another node claims it too, and lets that one's claim win. (Restarted
in between, it no longer does, and the slot is nobody's everywhere.)

A primary that gives a slot away (SETSLOT NODE at the source) goes on claiming it until the new owner's claim
is seen, and redirects to the new owner meanwhile. Were it to stop at once, the others would hold the slot for
unassigned, and refuse service, whenever the tool tells the source before the target. But it must not claim
the slot at a greater config epoch than it had then, which it comes to when it imports others: that claim
would take the slot back from the new owner, who would delete the keys.

The new owner may never have been told, because the tool was killed, or has forgotten it, because the power
failed. Then each of the two would send clients to the other. So the one that gave the slot away says so every
OVERRIDE_MS, and the other claims what it sees nobody else own.

A new owner may not know the config epochs of those that had a slot before it: each took one a moment ago,
when it got the slot itself. A claim that is too small loses, and as the others have given the slot away
nobody would own it. So a new owner answers such a claim with a greater epoch of its own, for OVERRIDE_MS
and as long as another is known to claim the slot, unless it is to give it away in turn. Two that were both
told to take a slot would answer each other for ever: after ANSWERS_MAX the greater claim has it. What else
the other claims is weighed before, or two that have slots of each other would go on too. And the claim of
this node's own replica, which has taken its place, is taken for what it is.

Only a primary owns slots. So a member for whom some are held, because others have said that it has them now,
is taken for a primary, whatever its own last word was: a newer one is on its way.
"""

from __future__ import annotations

from functools import reduce
from operator import or_

from starling.cluster.core.admin_commands import CommandRefused
from starling.cluster.core.effects import ClusterEvent, ServingChanged, SlotsChanged
from starling.cluster.core.failover import shards
from starling.cluster.core.failover.epochs import Epochs
from starling.cluster.core.failover.roles import Roles
from starling.cluster.core.member_list import SharedView
from starling.cluster.core.membership.announce import Announcer
from starling.cluster.core.peers import Peer
from starling.cluster.core.state import State
from starling.protocol.gossip import slotset
from starling.protocol.gossip.messages import REPLICA_LOADING, ClaimFact, SlotsHandedOver
from starling.protocol.gossip.slotset import without

OVERRIDE_MS = 1000
ANSWERS_MAX = 8


class Slots:
    def __init__(self, state: State, announcer: Announcer, epochs: Epochs, roles: Roles) -> None:
        self._state = state
        self._announcer = announcer
        self._epochs = epochs
        self._roles = roles
        self._ceded: dict[str, int] = {}
        """What this node has given away, by new owner, whose claim has not been seen yet."""
        self._ceded_epoch = 0
        """This node's config epoch when it last did."""
        self._remind_ms: int | None = None
        announcer.given_away = self._given_away
        self._expected: dict[str, int] = {}
        """What nobody claims for the moment, by the member who knows more of it."""
        self._deleted = 0
        """What DELSLOTS has taken from this node, and nobody else has claimed yet."""
        self._imported = 0
        """What this node has got from others, who may claim it still."""
        self._imported_from: dict[str, int] = {}
        """The slots that this node has imported and not passed on, by the id of their previous shard."""
        self._answers_left = 0
        self._overridden = 0
        self._override_ends_ms: int | None = None
        self._stale: set[str] = set()
        """Members that claim what they do not own. With the owners they are all the claimants there are."""
        self._disputed = 0
        """Slots outside of which none of them claims any."""

    def begin(self, base: SharedView) -> None:
        """This node has known all of the base for long."""
        for node_id in base.stale_ids:
            self._note_stale(self._state.peers[node_id])

    def deadline_ms(self) -> int | None:
        if self._override_ends_ms is None or self._remind_ms is None:
            return self._override_ends_ms or self._remind_ms
        return min(self._override_ends_ms, self._remind_ms)

    def tick(self) -> None:
        if self._remind_ms is not None and self._state.now_ms >= self._remind_ms:
            self._remind()
        if self._override_ends_ms is not None and self._state.now_ms >= self._override_ends_ms:
            ended = self._overridden | _union(self._expected)
            self._overridden, self._override_ends_ms = 0, None
            self._expected.clear()
            if self._imported:
                others = filter(None, map(self._state.member, self._stale))
                self._imported &= reduce(or_, (peer.claims for peer in others), 0)
            self.weigh(ended)

    def merge(self, fact: ClaimFact) -> bool:
        """Takes a member's claim; whether it was news."""
        state = self._state
        if fact.node_id == state.me.node_id:
            # Our own word came back greater than we remember it: our disk has gone back. Say it anew, above
            # that.
            if fact.version > state.me.claim_version:
                self._announcer.claim(above=fact.version)
            return False
        peer = state.member(fact.node_id)
        if peer is None or not _is_news(peer, fact):
            return False
        before = peer.claims | (peer.owned if fact.primary_id else 0)
        epoch_changed = peer.config_epoch != fact.config_epoch
        peer.claim_version = fact.version
        peer.config_epoch = fact.config_epoch
        state.set_primary(peer, fact.primary_id or None)
        peer.shard_id = fact.shard_id
        peer.claims = 0 if peer.is_replica else fact.slots
        peer.is_loading = peer.is_replica and bool(fact.slots & REPLICA_LOADING)
        state.sees_epoch(fact.config_epoch)
        state.rehash(peer)
        state.save()
        state.emit(ServingChanged())
        self._stale.add(peer.node_id)
        self._disputed |= peer.claims
        # What is bound to this member here, and it now claims itself, needs no binding any more. Nothing is
        # bound to a replica.
        self._overridden = without(
            self._overridden, peer.owned if peer.is_replica else peer.claims & peer.owned
        )
        heir = state.member(fact.primary_id or peer.node_id)
        if peer.is_replica:
            self._pass_on(peer.node_id, heir)
        self._expect(heir, without(before, peer.claims))
        changed = before | peer.claims if epoch_changed else before ^ peer.claims
        if self._imported & peer.claims and self._answers_left and self._may_outbid():
            self._answer(peer, changed)
        self.weigh(changed)
        self._note_stale(peer)
        self._epochs.settle_collision(peer)
        return True

    def _answer(self, peer: Peer, changed: int) -> None:
        """Has this node's claim win over a late one to what it has imported, but for its own replica's."""
        if self._state.shard_id(peer) != self._state.shard_id(self._state.me):
            self.weigh(without(changed, self._imported & peer.claims))
            self._answers_left -= self._epochs.outbid(peer)

    def _may_outbid(self) -> bool:
        """Where nothing acknowledged may be lost, not while we may have been replaced without knowing it: a
        greater epoch would take all slots back."""
        state = self._state
        return not state.settings.write_acks or (state.is_ok and not state.claims_need_consent())

    def _expect(self, heir: Peer | None, slots: int) -> None:
        """A primary that has given slots away, or was replaced, may be heard before the one that has them
        now. Until then they are held for its own still, or for those of the one that it follows: clients
        would be refused as long as nobody owned them. The caller weighs them."""
        unclaimed = without(slots, sum(self._winners(slots).values())) if slots else 0
        if unclaimed and heir is not None:
            self._expected = _with(self._expected, heir.node_id, unclaimed)
            self._override_ends_ms = self._state.now_ms + OVERRIDE_MS

    def _pass_on(self, node_id: str, heir: Peer | None) -> None:
        """What is held for a member that follows another now is held for that one."""
        ceded, expected = self._ceded.pop(node_id, 0), self._expected.pop(node_id, 0)
        if heir is not None:
            self._ceded = _with(self._ceded, heir.node_id, ceded)
            self._expected = _with(self._expected, heir.node_id, expected)

    def drop_peer(self, peer: Peer) -> None:
        """A member has been forgotten: its slots go to whoever else claims them."""
        claimed, peer.claims = peer.claims | peer.owned, 0
        self._overridden = without(self._overridden, claimed)
        self.weigh(claimed, leaving=peer)

    def weigh(self, changed: int, leaving: Peer | None = None) -> None:
        """Works out anew who owns these slots, and acts on what that means for this node."""
        state = self._state
        changed = without(changed, self._overridden)
        if not changed:
            return
        mine_before = state.me.owned
        primary = state.primary()
        primarys_before = primary.owned if primary is not None else 0
        self._move(changed, self._winners(changed), leaving)
        self._after_weighing(mine_before, primary, primarys_before)

    def _winners(self, slots: int) -> dict[str, int]:
        """Who owns which of these slots by the claims alone."""
        winners: dict[str, int] = {}
        rest = slots
        for _, node_id, claims in self._contenders(slots):
            winners[node_id] = winners.get(node_id, 0) | (claims & rest)
            rest = without(rest, claims)
        return winners

    def _contenders(self, changed: int) -> list[tuple[int, str, int]]:
        contenders = []
        state = self._state
        stale = self._stale if changed & self._disputed else ()
        for node_id in {state.me.node_id, *stale, *state.owners.among(changed)}:
            peer = state.peers.get(node_id)
            claims = peer.claims & changed if peer is not None else 0
            if peer is state.me:
                claims = without(claims, _union(self._ceded) | self._deleted)
            if peer is not None and claims:
                contenders.append((-peer.config_epoch, peer.node_id, claims))
        # What we have given away counts for its new owner with the weight that our own claim had, and what is
        # only expected counts less than any claim.
        weighted = ((self._ceded, -self._ceded_epoch), (self._expected, 1))
        contenders += [
            (weight, node_id, slots & changed)
            for held, weight in weighted
            for node_id, slots in held.items()
            if slots & changed
        ]
        return sorted(contenders)

    def _move(self, changed: int, taken: dict[str, int], leaving: Peer | None = None) -> None:
        """Assigns slots, and tells whose they were."""
        state = self._state
        before = self._assign(changed, taken, leaving)
        gains = [*taken.items(), ("", state.uncovered)]
        for source_id, slots in sorted(before.items()):
            for node_id, gained in gains:
                if (moved := slots & gained) and node_id != source_id:
                    giver, taker = source_id or "nobody", node_id or "nobody"
                    text = f"{moved.bit_count()} slots of {giver} are {taker}'s now"
                    state.emit(ClusterEvent("debug", text, "slots", node_id, source_id, slots=moved))

    def _assign(self, changed: int, taken: dict[str, int], leaving: Peer | None = None) -> dict[str, int]:
        """Has these slots owned by those who have `taken` them, the rest by nobody; who had which of them."""
        state = self._state
        before = {"": changed & state.uncovered}
        touched = state.owners.among(changed) | taken.keys()
        state.owners.give(changed, "")
        given = 0
        for node_id in touched:
            peer = leaving if leaving is not None and node_id == leaving.node_id else state.peers.get(node_id)
            if peer is None:
                continue
            before[node_id] = peer.owned & changed
            gains = taken.get(node_id, 0) if peer is not leaving else 0
            state.owners.give(gains, node_id)
            given |= gains
            peer.owned = without(peer.owned, changed) | gains
            peer.is_replica = peer.primary_id is not None and not peer.owned
            state.owns_changed(peer)
            self._note_stale(peer)
        state.uncovered = without(state.uncovered | changed, given)
        return before

    def _note_stale(self, peer: Peer) -> None:
        if peer.stale():
            self._stale.add(peer.node_id)
            self._disputed |= peer.claims
        elif peer.node_id in self._stale:
            self._stale.remove(peer.node_id)
            if not self._stale:
                self._disputed = 0

    def _after_weighing(self, mine_before: int, primary: Peer | None, primarys_before: int) -> None:
        me = self._state.me
        lost = without(mine_before, me.owned)
        gained = without(me.owned, mine_before)
        self._reclaim(lost & self._imported)
        winner = None
        if lost and not me.owned and not me.is_replica:
            winner = self._winner(lost, mine_before)
        elif me.is_replica and primary is not None and primarys_before and not primary.owned:
            winner = self._winner(primarys_before, primarys_before)
        if winner is None:
            # Else all claims end in a moment, and are told then together with whose replica we are.
            self._forget_settled()
        if lost or gained:
            self._mine_changed(gained, lost, follows=winner is not None)
        if winner is not None:
            same_data = shards.same_shard(self._state, winner, me)
            self._state.trace(
                "warning",
                f"Configuration change detected. Reconfiguring myself as a replica of {winner.node_id}",
            )
            self._roles.follow(winner, same_data=same_data)

    def _reclaim(self, slots: int) -> None:
        """Accepts freshly imported slots again that a late claim of their source has won back."""
        state = self._state
        if not (slots and self._answers_left and state.claims_need_consent()):
            return
        for node_id in state.owners.among(slots):
            owner = state.peers[node_id]
            if not shards.same_shard(state, owner, state.me):
                self.accept(slots & owner.owned)
        self._answers_left -= 1

    def accept(self, slots: int) -> None:
        """Leaves it to slot_claims.py to claim these slots, and imports them until then."""
        state = self._state
        for slot in slotset.to_slots(slots):
            if owner_id := state.owners.id_of(slot) or state.importing.get(slot):
                state.importing[slot] = owner_id
                state.accepted |= 1 << slot
        state.save(now=True)
        state.emit(ServingChanged())

    def taken_back(self, slots: int) -> bool:
        """Whether the shard that this node imported one of these slots from owns it again. That happens when
        the source's replica is elected before it hears that the migration is over."""
        state = self._state
        owners = (state.peers[node_id] for node_id in state.owners.among(slots))
        return any(slots & peer.owned & self._imported_from.get(state.shard_id(peer), 0) for peer in owners)

    def handed_over(self) -> dict[int, str]:
        """The slots that this node has given away, until their new owner claims them; each with that node."""
        return {slot: node_id for node_id, slots in self._ceded.items() for slot in slotset.to_slots(slots)}

    def _winner(self, lost: int, before: int) -> Peer | None:
        """Whom to follow, now that the last slot is gone: who has taken over the shard, even if some of its
        slots went elsewhere since; else who took that slot, if roles may move along with slots."""
        state = self._state
        shard_id = state.shard_id(state.me)
        heirs = [peer for peer in state.members if peer.owned and state.shard_id(peer) == shard_id]
        if heirs:
            return max(heirs, key=lambda peer: peer.config_epoch)
        if self._may_hold_keys(lost):
            return None
        for slot in slotset.to_slots(lost):
            winner = state.owners[slot]
            if winner is not None and winner is not state.me:
                whole = winner.owned == before
                return winner if whole or state.settings.allow_replica_migration else None
        return None

    def _may_hold_keys(self, lost: int) -> bool:
        """Whether this shard may have the only copy of some keys, though it has lost its last slots. A full
        sync from another shard would destroy them."""
        state = self._state
        if state.me.is_replica:
            # It follows its primary if that one moves.
            return state.primary_imports() or bool(state.settings.write_acks)
        unasked = without(lost, slotset.from_slots(state.migrating) | _union(self._ceded))
        return bool(state.importing or self.taken_back(lost) or (unasked and state.settings.write_acks))

    def _mine_changed(self, gained: int, lost: int, *, follows: bool = False) -> None:
        """`set_primary`: this node is about to be a replica of whoever has its slots now. It keeps the keys then
        (the new primary has them too): a DEL of them would put its offset beyond the new primary's."""
        state = self._state
        if gained or lost:
            anothers = () if follows else tuple(s for s in slotset.to_slots(lost) if state.owners.id_of(s))
            for slot in slotset.to_slots(lost):
                state.migrating.pop(slot, None)
            for slot in slotset.to_slots(gained):
                state.importing.pop(slot, None)
            state.emit(SlotsChanged(tuple(slotset.to_slots(gained)), anothers))
            if state.settings.write_acks:
                # After a power cut this node must neither drop a slot that it has nor claim one that it gave.
                state.save(durable=True)
        state.emit(ServingChanged())
        state.save()

    def _forget_settled(self) -> None:
        """Stops claiming what others are now seen to own: our claim has lost, or what we gave away has
        arrived."""
        me, peers = self._state.me, self._state.peers
        self._ceded = {id_: held for id_, held in self._ceded.items() if id_ in peers and not me.is_replica}
        for node_id in self._state.owners.among(_union(self._ceded) | self._deleted):
            self._ceded = _without(self._ceded, peers[node_id].claims)
            self._deleted = without(self._deleted, peers[node_id].claims)
        kept = _union(self._ceded) | self._deleted
        lost = without(me.claims, me.owned | kept)
        if lost:
            me.claims = without(me.claims, lost)
            self._announcer.claim_less()

    def bind(self, slots: int, owner: Peer | None) -> None:
        """Has these slots owned by `owner` here, whatever the claims say, for OVERRIDE_MS."""
        winners = self._winners(slots)
        if owner is not None:
            against = without(slots, winners.get(owner.node_id, 0))
        else:
            against = sum(winners.values())
        self._overridden |= against
        if against:
            self._override_ends_ms = self._state.now_ms + OVERRIDE_MS
        mine_before = self._state.me.owned
        taken = {owner.node_id: slots} if owner is not None else {}
        self._move(slots, taken)
        mine = self._state.me.owned
        self._mine_changed(without(mine, mine_before), without(mine_before, mine))

    def cede(self, slot: int, owner: Peer) -> None:
        """Gives a slot of ours away; its owner's claim is awaited."""
        slots = 1 << slot
        self._ceded = _with(self._ceded, owner.node_id, slots)
        self._ceded_epoch = self._state.me.config_epoch
        if self._remind_ms is None:
            self._remind_ms = self._state.now_ms + OVERRIDE_MS
        self._overridden = without(self._overridden, slots)
        self.let_go(slots)
        self.weigh(slots)

    def _remind(self) -> None:
        """Tells the new owners that do not claim them yet what they were given."""
        state = self._state
        for node_id, slots in self._ceded.items():
            if (owner := state.member(node_id)) is not None:
                message = SlotsHandedOver(state.me.node_id, state.current_epoch, slots)
                state.send(owner, message, reliable=True)
        self._remind_ms = state.now_ms + OVERRIDE_MS if self._ceded else None

    def receive_ceded(self, source: Peer, message: SlotsHandedOver) -> None:
        """Claims what was given to this node, unless it has gone on to a third one since."""
        state = self._state
        given = without(message.slots & (source.owned | state.uncovered), _union(self._ceded))
        # A late message may be about a slot that has gone back since, for which the sender took a new epoch.
        if not given or state.me.is_replica or message.epoch < source.config_epoch:
            return
        if state.claims_need_consent():
            state.importing.update(dict.fromkeys(slotset.to_slots(given), source.node_id))
            self.accept(given)
        elif self._may_outbid():
            count = given.bit_count()
            text = f"Claiming slots that node {source.node_id} has given to this one: {count}"
            self._state.trace("notice", text)
            self._epochs.take_greatest()
            self.claim(given, imported=True)

    def let_go(self, slots: int) -> None:
        """Another node may take these now."""
        self._imported = without(self._imported, slots)
        self._imported_from = _without(self._imported_from, slots)

    def _given_away(self) -> int:
        return _union(self._ceded) if self._state.me.config_epoch > self._ceded_epoch else 0

    def claim(self, slots: int, *, imported: bool = False) -> None:
        """Claims slots for this node and binds them here at once."""
        self._take_back(slots)
        self._state.accepted = without(self._state.accepted, slots)
        if imported:
            self._note_sources(slots)
            if without(slots, self._imported) or not self._state.claims_need_consent():
                self._answers_left = ANSWERS_MAX
            self._imported |= slots
            self._override_ends_ms = self._state.now_ms + OVERRIDE_MS
        self._state.me.claims |= slots
        self._announcer.claim()
        self.bind(slots, self._state.me)

    def _note_sources(self, slots: int) -> None:
        state = self._state
        for node_id in state.owners.among(slots):
            source = state.peers[node_id]
            self._imported_from = _with(self._imported_from, state.shard_id(source), slots & source.owned)

    def take_over(self, slots: int) -> None:
        """Weighs after this node has become the owner of a whole shard."""
        self._overridden = without(self._overridden, slots)
        self._take_back(slots)
        # What it imported in an earlier term may have moved on since.
        self.let_go(slotset.ALL_SLOTS)
        self.weigh(slots)

    def _take_back(self, slots: int) -> None:
        """What was given away or deleted of these slots is this node's again."""
        self._ceded = _without(self._ceded, slots)
        self._deleted = without(self._deleted, slots)

    def add(self, slots: tuple[int, ...]) -> None:
        """ADDSLOTS. Raises CommandRefused."""
        seen: set[int] = set()
        for slot in slots:
            if self._state.owners.id_of(slot):
                raise CommandRefused(f"ERR Slot {slot} is already busy")
            self._refuse_twice(slot, seen)
        if self._state.me.is_replica:
            raise CommandRefused("ERR Please use ADDSLOTS only with masters.")
        self.claim(slotset.from_slots(slots))

    def delete(self, slots: tuple[int, ...]) -> None:
        """DELSLOTS. Raises CommandRefused."""
        seen: set[int] = set()
        for slot in slots:
            if not self._state.owners.id_of(slot):
                raise CommandRefused(f"ERR Slot {slot} is already unassigned")
            self._refuse_twice(slot, seen)
        self._drop(slotset.from_slots(slots))

    def flush(self) -> None:
        """FLUSHSLOTS: DELSLOTS of all that this node owns."""
        self._drop(self._state.me.owned)

    def _drop(self, slots: int) -> None:
        self._take_back(slots)
        self._deleted |= slots & self._state.me.claims
        self.bind(slots, None)

    @staticmethod
    def _refuse_twice(slot: int, seen: set[int]) -> None:
        if slot in seen:
            raise CommandRefused(f"ERR Slot {slot} specified multiple times")
        seen.add(slot)

    def restore(self) -> None:
        """Weighs what nodes.conf has claimed for all: no two claim the same there."""
        for peer in self._state.peers.values():
            if peer.claims:
                self._assign(peer.claims, {peer.node_id: peer.claims})

    def clear(self) -> None:
        """CLUSTER RESET: nobody owns anything."""
        self._ceded.clear()
        self._expected.clear()
        self._deleted = 0
        self.let_go(slotset.ALL_SLOTS)
        self._overridden = 0
        self._override_ends_ms = None
        for peer in self._state.peers.values():
            peer.claims = 0
        self._stale.clear()
        self._disputed = 0
        self._assign(slotset.ALL_SLOTS, {})
        self._state.migrating.clear()
        self._state.importing.clear()
        self._state.emit(ServingChanged())


def _union(held: dict[str, int]) -> int:
    return reduce(or_, held.values(), 0)


def _without(held: dict[str, int], slots: int) -> dict[str, int]:
    return {node_id: left for node_id, each in held.items() if (left := without(each, slots))}


def _with(held: dict[str, int], node_id: str, slots: int) -> dict[str, int]:
    """These slots are held for this node, and for no other."""
    return _without(held, slots) | {node_id: held.get(node_id, 0) | slots} if slots else held


def _is_news(peer: Peer, fact: ClaimFact) -> bool:
    if fact.version or peer.claim_version:
        return fact.version > peer.claim_version
    # Both are as some nodes.conf had them, which keeps no versions, and the claimant may never come back to
    # say it anew: any choice will do that is everyone's.
    known = (peer.config_epoch, peer.claims, peer.primary_id or "")
    return (fact.config_epoch, fact.slots, fact.primary_id) > known
