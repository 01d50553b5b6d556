"""Decides which node owns each slot, from the slots that each member announces as its own (its *claim*).

A claim is versioned and carries the node's config epoch. The claimant with the greatest config epoch owns the
slot. On a tie the smaller node id wins, because that node is about to take a greater epoch
(myself/config_epoch.py). Ownership is a function of the claims alone, so nodes that know the same claims
agree, in whatever order the claims arrived.

While a slot changes hands, this node may know more than the claims show. data/slot_transitions.py lists those
temporary states and their transitions.

Only a primary owns slots. A member that such a temporary state makes the owner of a slot therefore counts as
a primary even if its last claim says otherwise, because a newer claim is on its way.
"""

from __future__ import annotations

from functools import reduce
from itertools import product
from operator import or_

from starling.cluster.core.admin_commands import CommandRefused
from starling.cluster.core.data.migration_records import RECORDED, slots_of
from starling.cluster.core.data.slot_transitions import (
    DEFENDED,
    DELETED,
    EXPECTED,
    HANDED_OVER,
    IMPORTED,
    OVERRIDDEN,
    OVERRIDE_MS,
    SlotEvent,
    TemporaryStates,
)
from starling.cluster.core.effects import ClusterEvent, ServingChanged, SlotsChanged
from starling.cluster.core.myself.announce import Announcer
from starling.cluster.core.myself.config_epoch import ConfigEpoch
from starling.cluster.core.myself.roles import Roles
from starling.cluster.core.peers import Peer
from starling.cluster.core.slots.forgotten import ForgottenSlots
from starling.cluster.core.state import parts
from starling.cluster.core.state.member_list import SharedView
from starling.cluster.core.state.outbox import SAVE_DELAY_MS, SLOT_SAVE_DELAY_MS
from starling.protocol.gossip import slotset
from starling.protocol.gossip.messages import REPLICA_LOADING, ClaimFact, SlotsHandedOver, Update
from starling.protocol.gossip.slotset import without
from starling.protocol.values import component

OUTBIDS_MAX = 8
"""How many times this node raises its config epoch to keep a slot that it has just imported, before it lets a
competing node have the slot.

Without a limit, two nodes that were both told to take a slot would raise their epochs forever.
"""


@component
class Slots:
    """Merges slot claims, keeps each slot's owner up to date, and runs ADDSLOTS and DELSLOTS."""

    _env: parts.Environment
    _outbox: parts.Outbox
    _members: parts.Members
    _slot_map: parts.SlotMap
    _epochs: parts.Epochs
    _management: parts.Management
    _states: TemporaryStates
    _announcer: Announcer
    _config_epoch: ConfigEpoch
    _roles: Roles

    def __post_init__(self) -> None:
        self._me, self._settings = self._members.me, self._env.settings
        self._remind_ms: int | None = None
        self._outbids_left = 0
        self._forgotten = ForgottenSlots()
        self._override_ends_ms: int | None = None
        self._stale: set[str] = set()
        """The ids of the members that claim slots they do not own. Only these members and a slot's current
        owner need to be checked when ownership is recomputed.
        """
        self._disputed = 0
        """A bitmap of the slots that a member claims but does not own. It may contain other slots too."""
        self.was_drained = False
        """Whether this node last stopped being a primary because another shard took its last slots."""

    def begin(self, base: SharedView) -> None:
        """Notes which members claim slots that they do not own, when a simulation starts already formed."""
        for node_id in base.stale_ids:
            self._note_stale(self._members.peers[node_id])

    def deadline_ms(self) -> int | None:
        if self._override_ends_ms is None or self._remind_ms is None:
            return self._override_ends_ms or self._remind_ms
        return min(self._override_ends_ms, self._remind_ms)

    def tick(self) -> None:
        if self._remind_ms is not None and self._env.now_ms >= self._remind_ms:
            self._remind()
        if self._override_ends_ms is not None and self._env.now_ms >= self._override_ends_ms:
            ended = self._states.slots_in(OVERRIDDEN, EXPECTED)
            self._override_ends_ms = None
            self._states.apply(SlotEvent.TIMEOUT, slotset.ALL_SLOTS)
            if defended := self._states.slots_in(DEFENDED):
                others = filter(None, map(self._members.get, self._stale))
                contested = reduce(or_, (peer.claims for peer in others), 0)
                self._states.apply(SlotEvent.UNCONTESTED, without(defended, contested))
            self.resolve(ended)

    def merge(self, fact: ClaimFact) -> bool:
        """Applies a member's claim and recomputes the slot owners. Returns whether the claim was new."""
        if fact.node_id == self._me.node_id:
            # The cluster knows a newer claim of ours than we do, so our nodes.conf was rolled back. Announce
            # our current claim with a higher version.
            if fact.version > self._me.claim_version:
                self._announcer.claim(above=fact.version)
            if not fact.primary_id and fact.config_epoch == self._forgotten.config_epoch:
                self._forgotten.report(without(fact.slots, self._me.claims), self._env.now_ms)
                self._recover_forgotten()
            return False
        peer = self._members.get(fact.node_id)
        if peer is None or not _is_news(peer, fact):
            return False
        previous, left_to_us = peer.claim_fact(), self._left_to_us(peer, fact)
        before = peer.claims | (peer.owned if fact.primary_id else 0)
        epoch_changed = peer.config_epoch != fact.config_epoch
        # A reshard between two other shards sends a claim for every slot, and nodes.conf can be large.
        is_other_primary = bool(peer.owned and not fact.primary_id) and peer is not self._members.my_primary()
        is_reshard = is_other_primary and bool(fact.slots) and not epoch_changed
        peer.claim_version = fact.version
        peer.config_epoch = fact.config_epoch
        self._members.set_primary(peer, fact.primary_id or None)
        peer.shard_id = fact.shard_id
        peer.claims = 0 if peer.is_replica else fact.slots
        peer.is_loading = peer.is_replica and bool(fact.slots & REPLICA_LOADING)
        self._epochs.see(fact.config_epoch)
        self._members.rehash(peer)
        self._outbox.save(delay_ms=SLOT_SAVE_DELAY_MS if is_reshard else SAVE_DELAY_MS)
        self._outbox.emit(ServingChanged())
        self._stale.add(peer.node_id)
        self._disputed |= peer.claims
        # An override in favor of this member is obsolete once it claims the slot itself, or becomes a
        # replica.
        self._states.apply(
            SlotEvent.OWNER_UPDATED, peer.owned if peer.is_replica else peer.claims & peer.owned
        )
        successor = self._members.get(fact.primary_id or peer.node_id)
        if peer.is_replica:
            self._states.change_holder(peer.node_id, successor.node_id if successor is not None else None)
        if left_to_us:
            self.claim(left_to_us)
        self._expect(successor, without(before, peer.claims))
        changed = before | peer.claims if epoch_changed else before ^ peer.claims
        # With write acks, a majority must grant the epoch. It would otherwise take all the slots back from a
        # replica that has replaced this node unnoticed.
        if (
            self._states.slots_in(DEFENDED) & peer.claims
            and self._outbids_left
            and not self._settings.write_acks
        ):
            self._outbid(peer, changed)
        self.resolve(changed, successor=peer if self._has_replaced_us(peer, previous) else None)
        self._note_stale(peer)
        self._config_epoch.settle_collision(peer)
        if not (epoch_changed or peer.is_replica or self._settings.write_acks):
            self._report_dropped(peer, previous)
        self._recover_forgotten()
        return True

    def _has_replaced_us(self, peer: Peer, previous: ClaimFact) -> bool:
        """Whether an in-sync replica of ours has won an election. It may not claim the slots that we gained
        last, but it has acknowledged writes to them, so we must not keep those either. Any other replica may
        not know of them, so we announce them until it has taken them.
        """
        me = self._me
        is_promoted = previous.primary_id == me.node_id and bool(peer.claims & me.owned)
        return is_promoted and self._roles.was_in_sync(peer) and self._members.supersedes(peer, me)

    def _left_to_us(self, peer: Peer, fact: ClaimFact) -> int:
        """Returns the slots that our former primary still owned when it became our replica."""
        me = self._me
        is_follower = (
            fact.primary_id == me.node_id and not me.is_replica and peer.config_epoch < me.config_epoch
        )
        return peer.owned if is_follower and self._members.same_shard(peer, me) else 0

    def _report_dropped(self, peer: Peer, previous: ClaimFact) -> None:
        """Returns a member's previous claim to it, if it may have forgotten some slots (forgotten.py)."""
        if not previous.primary_id and self._unclaimed(without(previous.slots, peer.claims)):
            # A burst may be holding back our own claim. UDP arrives before a replica can replace the member.
            for claim, reliable in product((self._me.claim_fact(), previous), (False, True)):
                self._outbox.send(peer, Update(*self._outbox.header(), claim), reliable=reliable)

    def _unclaimed(self, slots: int) -> int:
        owners = self._slot_map.owners.among(slots) if slots else ()
        return without(slots, reduce(or_, (self._members.peers[each].claims for each in owners), 0))

    def _recover_forgotten(self) -> None:
        """Completes the moves that our restart has interrupted. This takes no new config epoch, which would
        beat a later owner of these slots.
        """
        slots = self._unclaimed(self._forgotten.reported(self._env.now_ms))
        if not slots or self._me.is_replica or self._settings.write_acks:
            return
        self._outbox.trace("warning", f"Completing the move of {slots.bit_count()} slots that have no owner")
        self.claim(slots)

    def admit_restored(self, claim: ClaimFact) -> None:
        """A claim from nodes.conf has no version. This keeps it from losing to an older one that we have."""
        peer = self._members.get(claim.node_id)
        is_restored_owner = not (claim.version or claim.primary_id) and claim.slots
        if peer is not None and is_restored_owner and claim.config_epoch > peer.config_epoch:
            peer.claim_version = 0

    def roll_back_epoch(self, peer: Peer, epoch: int) -> None:
        """Lowers the config epoch of a member that has lost its promotion. The caller takes its slots."""
        peer.config_epoch = epoch

    def _outbid(self, peer: Peer, changed: int) -> None:
        """Raises our config epoch above `peer`'s, so that a late announcement from `peer` does not win slots
        that we have just imported.

        Nothing is done if `peer` is in our own shard, because then it is our former replica and has replaced
        us.

        Before raising the epoch, this node lets `peer` win the other slots that it announces. Otherwise two
        nodes that imported slots from each other would keep raising their epochs in turn.
        """
        if not self._members.same_shard(peer, self._me):
            self.resolve(without(changed, self._states.slots_in(DEFENDED) & peer.claims))
            self._outbids_left -= self._config_epoch.outbid(peer)

    def _expect(self, successor: Peer | None, slots: int) -> None:
        """Lets `successor` briefly count as the owner of slots that a member has released and no node claims
        yet.

        The old owner's release may arrive before the new owner's claim, and clients would be refused while
        the slots are unassigned. The old claim of a FAIL node does not count, for the same reason. The caller
        recomputes the slot owners.
        """
        if not slots or successor is None:
            return
        winners = self._winners(slots).items()
        claimed = sum(won for node_id, won in winners if not self._is_obsolete(node_id, successor.node_id))
        if unclaimed := without(slots, claimed):
            self._states.apply(SlotEvent.CLAIM_DROPPED, unclaimed, successor.node_id)
            self._override_ends_ms = self._env.now_ms + OVERRIDE_MS

    def _is_obsolete(self, node_id: str, holder_id: str) -> bool:
        """Returns whether a node is FAIL and its claim is older than that of the slots' last owner."""
        peer, holder = self._members.peers.get(node_id), self._members.peers.get(holder_id)
        return bool(peer and holder and peer.failed and peer.config_epoch < holder.config_epoch)

    def drop_peer(self, peer: Peer) -> None:
        """Reassigns the slots of a forgotten member to any other nodes that claim them."""
        claimed, peer.claims = peer.claims | peer.owned, 0
        self._states.apply(SlotEvent.OWNER_UPDATED, claimed)
        self.resolve(claimed, leaving=peer)

    def resolve(self, changed: int, leaving: Peer | None = None, *, successor: Peer | None = None) -> None:
        """Recomputes the owners of the slots in the bitmap `changed`.

        If this node loses slots, it stops claiming them. If its shard loses its last slot, it may become a
        replica of the new owner. With a `successor`, it becomes that node's replica whatever it has left.
        """
        changed = without(changed, self._states.slots_in(OVERRIDDEN))
        if not changed:
            return
        mine_before = self._me.owned
        primary = self._members.my_primary()
        primary_slots_before = primary.owned if primary is not None else 0
        self._move(changed, self._winners(changed), leaving)
        if successor is not None and self._me.owned:
            rest = self._me.owned
            self._members.set_my_claims(0)
            self._expect(successor, rest)
            self._move(rest, self._winners(rest))
        self._after_resolving(mine_before, primary, primary_slots_before)

    def _winners(self, slots: int) -> dict[str, int]:
        """Returns, by node id, the bitmap of the slots among `slots` that each node would own by the config
        epoch rule. Temporary local assignments by admin commands are ignored.
        """
        winners: dict[str, int] = {}
        rest = slots
        for _, node_id, claims in self._contenders(slots):
            winners[node_id] = winners.get(node_id, 0) | (claims & rest)
            rest = without(rest, claims)
        return winners

    def _contenders(self, changed: int) -> list[tuple[int, str, int]]:
        contenders = []
        stale = self._stale if changed & self._disputed else ()
        for node_id in {self._me.node_id, *stale, *self._slot_map.owners.among(changed)}:
            peer = self._members.peers.get(node_id)
            claims = peer.claims & changed if peer is not None else 0
            if peer is self._me:
                claims = without(claims, self._states.slots_in(HANDED_OVER, DELETED))
            elif peer is not None and peer.failed:
                for holder_id, expected in self._states.by_holder(EXPECTED).items():
                    if self._is_obsolete(node_id, holder_id):
                        claims = without(claims, expected)
            if peer is not None and claims:
                contenders.append((-peer.config_epoch, peer.node_id, claims))
        # A handed-over slot counts for its new owner at the epoch that our own claim had. An expected slot
        # ranks below every other claim.
        ranked = ((HANDED_OVER, -self._states.hand_over_epoch), (EXPECTED, 1))
        contenders += [
            (rank, node_id, slots & changed)
            for slot_state, rank in ranked
            for node_id, slots in self._states.by_holder(slot_state).items()
            if slots & changed
        ]
        return sorted(contenders)

    def _move(self, changed: int, taken: dict[str, int], leaving: Peer | None = None) -> None:
        """Gives the `changed` slots to their owners in `taken`, logging an event per old and new owner."""
        before = self._assign(changed, taken, leaving)
        gains = [*taken.items(), ("", self._slot_map.uncovered)]
        for source_id, slots in sorted(before.items()):
            for node_id, gained in gains:
                if (moved := slots & gained) and node_id != source_id:
                    old_owner, new_owner = source_id or "no node", node_id or "no node"
                    text = f"{moved.bit_count()} slots moved from {old_owner} to {new_owner}"
                    self._outbox.emit(ClusterEvent("debug", text, "slots", node_id, source_id, slots=moved))

    def _assign(self, changed: int, taken: dict[str, int], leaving: Peer | None = None) -> dict[str, int]:
        """Assigns the `changed` slots to the nodes in `taken` (slot bitmaps by node id), and unassigns the
        rest.

        Returns which of these slots each node owned before, with the id "" for the unassigned ones.
        """
        before = {"": changed & self._slot_map.uncovered}
        gains = {}
        for node_id in self._slot_map.owners.among(changed) | taken.keys():
            peer = (
                leaving
                if leaving is not None and node_id == leaving.node_id
                else self._members.peers.get(node_id)
            )
            if peer is not None:
                before[node_id] = peer.owned & changed
                gains[peer] = taken.get(node_id, 0) if peer is not leaving else 0
        self._slot_map.assign(changed, gains)
        for peer in gains:
            self._note_stale(peer)
        return before

    def _note_stale(self, peer: Peer) -> None:
        if peer.stale():
            self._stale.add(peer.node_id)
            self._disputed |= peer.claims
        elif peer.node_id in self._stale:
            self._stale.remove(peer.node_id)
            if not self._stale:
                self._disputed = 0

    def _after_resolving(self, mine_before: int, primary: Peer | None, primary_slots_before: int) -> None:
        me = self._me
        lost = without(mine_before, me.owned)
        gained = without(me.owned, mine_before)
        self._reclaim(lost & self._states.slots_in(DEFENDED))
        winner = None
        if lost and not me.owned and not me.is_replica:
            winner = self._winner(lost, mine_before)
        elif me.is_replica and primary is not None and primary_slots_before and not primary.owned:
            winner = self._winner(primary_slots_before, primary_slots_before)
        if winner is None:
            # With a winner, we are about to drop all claims and announce that together with our new role.
            self._drop_settled_claims()
        if gained:
            self.was_drained = False
        if lost or gained:
            self._mine_changed(gained, lost, becomes_replica=winner is not None)
        if winner is not None:
            same_data = self._members.same_shard(winner, me)
            if not me.is_replica:
                self.was_drained = not same_data
            self._roles.replicate_successor(winner, same_data=same_data)

    def follow_new_owner(self, owner: Peer) -> None:
        """Replicates the target of the atomic migration that took our last slots, if that is allowed."""
        if self._management.allows_replica_migration:
            self._roles.replicate_successor(owner, same_data=False)

    def _reclaim(self, slots: int) -> None:
        """Tries again to take ownership of recently imported slots that the migration's source has won back.

        The source wins them back if one of its earlier announcements arrives late and has a greater config
        epoch than ours.
        """
        if not (slots and self._outbids_left and self._settings.write_acks):
            return
        for node_id in self._slot_map.owners.among(slots):
            owner = self._members.peers[node_id]
            if not self._members.same_shard(owner, self._me):
                self.accept(slots & owner.owned)
        self._outbids_left -= 1

    def accept(self, slots: int) -> None:
        """Records that a migration has assigned these slots to this node. They stay in the importing state
        until our replicas and a majority of primaries allow it to take ownership (cluster-write-acks).
        """
        for slot in slotset.to_slots(slots):
            if owner_id := self._slot_map.owners.id_of(slot) or self._slot_map.importing.get(slot):
                self._slot_map.marks.accept(slot, owner_id)
        self._outbox.save(now=True)
        self._outbox.emit(ServingChanged())

    def taken_back(self, slots: int) -> bool:
        """Returns whether the shard that this node imported one of these slots from owns it again.

        That happens when the source's replica is elected before it learns that the migration has finished.
        """
        owners = (self._members.peers[node_id] for node_id in self._slot_map.owners.among(slots))
        imported = self._states.by_holder(IMPORTED)
        return any(slots & peer.owned & imported.get(self._members.shard_id(peer), 0) for peer in owners)

    def handed_over(self) -> dict[int, str]:
        """Returns the new owner's id for each slot given away by SETSLOT NODE and not yet announced."""
        held = self._states.by_holder(HANDED_OVER)
        return {slot: node_id for node_id, slots in held.items() for slot in slotset.to_slots(slots)}

    def _winner(self, lost: int, before: int) -> Peer | None:
        """Returns the node to replicate now that our shard's primary has lost its last slot, or None if this
        node keeps its role.

        If a node has taken over the shard, that node is returned, even if some slots have moved elsewhere
        since. Otherwise the new owner of the lost slots is returned, provided that it took exactly our slots
        or that replica migration is allowed.
        """
        members = self._members
        shard_id = members.shard_id(self._me)
        owners = [peer for peer in members.others if peer.owned and members.shard_id(peer) == shard_id]
        if owners:
            newest = max(owners, key=lambda peer: peer.config_epoch)
            # An earlier primary's old claim wins slots back until their new owner's claim arrives.
            primary = members.my_primary() or self._me
            return newest if primary.is_replica or newest.config_epoch >= primary.config_epoch else None
        if self._may_hold_keys(lost):
            return None
        for slot in slotset.to_slots(lost):
            winner = self._slot_map.owners[slot]
            if winner is not None and winner is not self._me:
                whole = winner.owned == before
                return winner if whole or self._management.allows_replica_migration else None
        return None

    def _may_hold_keys(self, lost: int) -> bool:
        """Returns whether this shard may hold the only copy of some keys, although it has lost its last
        slots.

        A full sync from another shard would destroy those keys.
        """
        slot_map = self._slot_map
        if self._me.is_replica:
            # A replica stays for the present, and switches later if its primary does.
            return slot_map.primary_imports() or bool(self._settings.write_acks)
        if slot_map.own_migrations:
            return True
        unexpected = without(
            lost, slotset.from_slots(slot_map.migrating) | self._states.slots_in(HANDED_OVER)
        )
        return bool(slot_map.importing or self.taken_back(lost) or (unexpected and self._settings.write_acks))

    def _mine_changed(self, gained: int, lost: int, *, becomes_replica: bool = False) -> None:
        """Ends the migrating or importing state of slots that this node has lost or gained, and notifies the
        server (SlotsChanged), which deletes the keys of the lost slots.

        With `becomes_replica`, this node is about to replicate the new owner, so it keeps those keys. The new
        owner has them too, and deleting them would push our replication offset past the new primary's.
        """
        slot_map = self._slot_map
        if gained or lost:
            # An atomic migration decides by itself when the keys of its slots can go.
            kept = lost if becomes_replica else slots_of(slot_map.own_migrations.values(), RECORDED)
            dropped = tuple(slotset.to_slots(without(lost, kept | slot_map.uncovered)))
            migrating = tuple(filter(slot_map.migrating.__contains__, dropped))
            if slot_map.migrating or slot_map.importing:
                slot_map.marks.close(migrating=slotset.to_slots(lost), importing=slotset.to_slots(gained))
            self._outbox.emit(SlotsChanged(tuple(slotset.to_slots(gained)), dropped, migrating))
            if self._settings.write_acks:
                # After a power loss this node must neither lack a slot that it gained nor claim one that it
                # lost.
                self._outbox.save(durable=True)
        self._outbox.emit(ServingChanged())
        self._outbox.save(delay_ms=SAVE_DELAY_MS if gained or lost else SLOT_SAVE_DELAY_MS)

    def _drop_settled_claims(self) -> None:
        """Removes slots from this node's announced slots once another node owns them.

        A slot given up by SETSLOT NODE or DELSLOTS stays announced until another node announces it.
        """
        me, peers = self._me, self._members.peers
        for node_id, slots in list(self._states.by_holder(HANDED_OVER).items()):
            if node_id not in peers or me.is_replica:
                self._states.apply(SlotEvent.HAND_OVER_CANCELLED, slots)
        for node_id in self._slot_map.owners.among(self._states.slots_in(HANDED_OVER, DELETED)):
            self._states.apply(SlotEvent.NEW_OWNER_CLAIMED, peers[node_id].claims)
        kept = self._states.slots_in(HANDED_OVER, DELETED)
        lost = without(me.claims, me.owned | kept)
        if lost:
            self._members.set_my_claims(without(me.claims, lost))
            self._announcer.claim_unsaved()

    def bind(self, slots: int, owner: Peer | None) -> None:
        """Assigns slots to `owner` in this node's view only, or unassigns them if it is None.

        If the members' announcements give a different owner, that one takes effect again after OVERRIDE_MS.
        """
        winners = self._winners(slots)
        if owner is not None:
            against = without(slots, winners.get(owner.node_id, 0))
        else:
            against = sum(winners.values())
        self._states.apply(SlotEvent.OVERRIDE, against)
        if against:
            self._override_ends_ms = self._env.now_ms + OVERRIDE_MS
        mine_before = self._me.owned
        taken = {owner.node_id: slots} if owner is not None else {}
        self._move(slots, taken)
        mine = self._me.owned
        self._mine_changed(without(mine, mine_before), without(mine_before, mine))

    def hand_over(self, slots: int, owner: Peer) -> None:
        """Gives some of our slots to `owner`, for SETSLOT NODE. Clients are redirected at once, but this node
        keeps announcing the slots until `owner` does, so that other nodes never see them unassigned.
        """
        if not self._settings.write_acks:
            # The new owner needs this epoch anyway. It shows after a restart that we were not the target.
            self._epochs.see(self._me.config_epoch + 1)
        self._forgotten.discard(slots)
        # This transition is always legal: a handed-over or deleted slot is never owned by this node.
        self._states.apply(SlotEvent.HAND_OVER, slots, owner.node_id)
        self._states.hand_over_epoch = self._me.config_epoch
        if self._remind_ms is None:
            self._remind_ms = self._env.now_ms + OVERRIDE_MS
        self.resolve(slots)

    def _remind(self) -> None:
        """Reminds new owners of the slots that they have not announced. They may have missed SETSLOT NODE."""
        held = self._states.by_holder(HANDED_OVER)
        for node_id, slots in held.items():
            if (owner := self._members.get(node_id)) is not None:
                message = SlotsHandedOver(*self._outbox.header(), slots)
                self._outbox.send(owner, message, reliable=True)
        self._remind_ms = self._env.now_ms + OVERRIDE_MS if held else None

    def receive_handed_over(self, source: Peer, message: SlotsHandedOver) -> None:
        """Takes the slots that `source` has given us with SETSLOT NODE, unless a third node owns them now."""
        assigned = without(
            message.slots & (source.owned | self._slot_map.uncovered), self._states.slots_in(HANDED_OVER)
        )
        # A delayed message may be about a slot that has since moved back, which gave the sender a new epoch.
        if not assigned or self._me.is_replica or message.epoch < source.config_epoch:
            return
        if self._settings.write_acks:
            self._slot_map.marks.set_importing(slotset.to_slots(assigned), source.node_id)
            self.accept(assigned)
        else:
            count = assigned.bit_count()
            text = f"Claiming slots that node {source.node_id} has handed over: {count}"
            self._outbox.trace("notice", text)
            self._config_epoch.take_greatest()
            self.claim(assigned, imported=True)

    def stop_defending(self, slots: int) -> None:
        """Stops raising our config epoch to keep these imported slots, which are about to migrate again."""
        self._states.apply(SlotEvent.MIGRATE, slots)

    def claim(self, slots: int, *, imported: bool = False) -> None:
        """Announces to the cluster that this node owns these slots, and starts to serve them at once."""
        self._states.apply(SlotEvent.CLAIM, slots)
        self._forgotten.discard(slots)
        self._slot_map.marks.drop_accepted(slots)
        if imported:
            self._note_sources(slots)
            if without(slots, self._states.slots_in(DEFENDED)) or not self._settings.write_acks:
                self._outbids_left = OUTBIDS_MAX
            self._states.apply(SlotEvent.DEFEND, slots)
            self._override_ends_ms = self._env.now_ms + OVERRIDE_MS
        self._members.set_my_claims(self._me.claims | slots)
        self._announcer.claim()
        self.bind(slots, self._me)

    def _note_sources(self, slots: int) -> None:
        for node_id in self._slot_map.owners.among(slots):
            source = self._members.peers[node_id]
            self._states.apply(SlotEvent.IMPORT, slots & source.owned, self._members.shard_id(source))

    def take_over(self, slots: int) -> None:
        """Recomputes the owners of the slots that this node has just inherited in a failover."""
        self._states.apply(SlotEvent.TAKE_OVER, slots)
        self._forgotten = ForgottenSlots()
        # Slots that this node imported when it was last a primary may have moved on since.
        self._states.apply(SlotEvent.PROMOTED, slotset.ALL_SLOTS)
        self.resolve(slots)

    def add(self, slots: tuple[int, ...]) -> None:
        """Runs CLUSTER ADDSLOTS. Raises CommandRefused."""
        seen: set[int] = set()
        for slot in slots:
            if self._slot_map.owners.id_of(slot):
                raise CommandRefused(f"ERR Slot {slot} is already busy")
            self._refuse_twice(slot, seen)
        if self._me.is_replica:
            raise CommandRefused("ERR Please use ADDSLOTS only with masters.")
        self.claim(slotset.from_slots(slots))

    def delete(self, slots: tuple[int, ...]) -> None:
        """Runs CLUSTER DELSLOTS. Raises CommandRefused."""
        seen: set[int] = set()
        for slot in slots:
            if not self._slot_map.owners.id_of(slot):
                raise CommandRefused(f"ERR Slot {slot} is already unassigned")
            self._refuse_twice(slot, seen)
        self._drop(slotset.from_slots(slots))

    def flush(self) -> None:
        """Runs CLUSTER FLUSHSLOTS, which deletes all slots that this node owns."""
        self._drop(self._me.owned)

    def _drop(self, slots: int) -> None:
        claims = self._me.claims
        self._states.apply(SlotEvent.DELETE_CLAIMED, slots & claims)
        self._states.apply(SlotEvent.DELETE_OTHER, without(slots, claims))
        self.bind(slots, None)

    @staticmethod
    def _refuse_twice(slot: int, seen: set[int]) -> None:
        if slot in seen:
            raise CommandRefused(f"ERR Slot {slot} specified multiple times")
        seen.add(slot)

    def restore(self, *, has_hand_over_epoch: bool) -> None:
        """Assigns the slots loaded from nodes.conf, in which no two claims overlap."""
        if has_hand_over_epoch and self._me.config_epoch == self._epochs.current:
            listed = sum(peer.claims for peer in self._members.others)
            self._forgotten = ForgottenSlots(listed, self._me.config_epoch)
        for peer in self._members.peers.values():
            if peer.claims:
                self._assign(peer.claims, {peer.node_id: peer.claims})

    def clear(self) -> None:
        """Unassigns all slots and drops all claims, for CLUSTER RESET."""
        self._states.apply(SlotEvent.RESET, slotset.ALL_SLOTS)
        self._forgotten = ForgottenSlots()
        self._override_ends_ms = None
        self._members.set_my_claims(0)
        for peer in self._members.others:
            peer.claims = 0
        self._stale.clear()
        self._disputed = 0
        self._assign(slotset.ALL_SLOTS, {})
        self._slot_map.marks.close_all()
        self._outbox.emit(ServingChanged())


def _is_news(peer: Peer, fact: ClaimFact) -> bool:
    if fact.version or peer.claim_version:
        return fact.version > peer.claim_version
    # Both claims come from a nodes.conf, which stores no versions, and the claimant may never return to renew
    # its claim. Any ordering works as long as all nodes use the same one.
    known = (peer.config_epoch, peer.claims, peer.primary_id or "")
    return (fact.config_epoch, fact.slots, fact.primary_id) > known
