"""Lets the slots of a key-by-key reshard, each of which changes two claims, share their rumors.

Without cluster-write-acks, only claims that drop slots are held back. One that gains a slot is not: if the
target went down before the members had it, a successor of the source could inherit the slot, and the target
would delete its keys. With write acks, both shards have stored the move before any claim, so the target's
claims share their rumors too. A new role or config epoch, as after a failover, ends the burst and is gossiped
at once.

A burst begins when more than BUSY_CLAIMS such changes follow each other, each within a second. The source
then gossips its claim only once a second, or more often with cluster-write-acks or a short node timeout. It
sends the claim before it answers CLUSTER NODES, so that `redis-cli --cluster check` finds the members in
agreement. Above 64 members, a check may still reach some nodes before the claim does.

The target's claim must reach all members, because they assign a drained source's remaining slots to the shard
that it joins. The target records each slot before it replies, while other shards save twice a second.
"""

from __future__ import annotations

from starling.cluster.core.gossip.dissemination import BITMAP_MEMBERS, PERIOD_MS, Gossip
from starling.cluster.core.state import parts
from starling.protocol.gossip.messages import ClaimFact
from starling.protocol.gossip.slotset import without
from starling.protocol.values import component, mutable

BUSY_CLAIMS = 4
"""How many changes of slots in a row are gossiped at once."""
BURST_GAP_MS = 1000
"""A burst ends after this time without a change."""
HOLD_MS = 1000
"""The time between a source's rumors. It drops only slots that the target has won, so no owner changes."""


@mutable
class _Burst:
    changes: int = 0
    ends_ms: int = 0

    def count(self, now_ms: int) -> None:
        self.changes = self.changes + 1 if now_ms < self.ends_ms else 1
        self.ends_ms = now_ms + BURST_GAP_MS

    def is_active(self, now_ms: int) -> bool:
        return self.changes > BUSY_CLAIMS and now_ms < self.ends_ms


@component
class ClaimBursts:
    _env: parts.Environment
    _outbox: parts.Outbox
    _members: parts.Members
    _gossip: Gossip

    def __post_init__(self) -> None:
        self._me = self._members.me
        self._own, self._others = _Burst(), _Burst()
        self._latest = self._me.claim_fact()
        self._spread_ms = self._revealed_version = 0
        self.is_held = False

    @property
    def is_resharding(self) -> bool:
        """Whether any node is in a burst, so that views are expected to differ."""
        return self._own.is_active(self._env.now_ms) or self._others.is_active(self._env.now_ms)

    @property
    def may_hide_slots(self) -> bool:
        """Whether members may lack our latest claim because of a burst."""
        return self._own.is_active(self._env.now_ms) and self._revealed_version != self._me.claim_version

    def claim_merged(self, before: ClaimFact, claim: ClaimFact) -> None:
        if _moves_only_slots(before, claim):
            self._others.count(self._env.now_ms)

    def announce(self) -> None:
        """Gossips this node's new claim, now or with the next rumor of its burst."""
        now_ms = self._env.now_ms
        before, self._latest = self._latest, self._me.claim_fact()
        has_gained = bool(without(self._latest.slots, before.slots))
        if _moves_only_slots(before, self._latest):
            self._own.count(now_ms)
        else:
            self._own = _Burst()
        may_wait = not has_gained or bool(self._env.settings.write_acks)
        self.is_held = may_wait and self._own.is_active(now_ms) and now_ms < self._held_until_ms
        if not self.is_held:
            self._spread()

    def reveal(self) -> None:
        """Sends our latest claim now, because a tool may be about to compare the views of all nodes."""
        self._revealed_version = self._me.claim_version
        if len(self._members.ids) > BITMAP_MEMBERS:
            self._spread()
            return
        # The tool's next requests could overtake a rumor, which takes several hops.
        for peer in self._members.others:
            self._outbox.send_claim(peer, self._me)

    def deadline_ms(self) -> int | None:
        return self._held_until_ms if self.is_held else None

    def tick(self) -> None:
        if self.is_held and self._env.now_ms >= self._held_until_ms:
            self._spread()

    @property
    def _held_until_ms(self) -> int:
        settings, hold_ms = self._env.settings, HOLD_MS
        if settings.write_acks:
            # Voters do not renew the read lease of a source that still claims slots which it has given away.
            hold_ms = PERIOD_MS
        # The members should have the claim before they can replace the other side of the move.
        return self._spread_ms + min(hold_ms, settings.node_timeout_ms // 3)

    def _spread(self) -> None:
        self.is_held, self._spread_ms = False, self._env.now_ms
        self._gossip.spread(self._me.claim_fact())
        # The incarnation has changed too. A node that has marked us FAIL needs the member fact to clear that.
        self._gossip.spread(self._me.member_fact())


def _moves_only_slots(before: ClaimFact, claim: ClaimFact) -> bool:
    stays_owner = all(each.slots and not each.primary_id for each in (before, claim))
    return stays_owner and before.config_epoch == claim.config_epoch and before.slots != claim.slots
