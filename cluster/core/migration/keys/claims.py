"""The last step of a slot migration on the target node: announcing that it owns the slot (its *claim*).

Without cluster-write-acks the target takes a new config epoch and claims the slot as soon as it gets SETSLOT
NODE, as in Redis. That can lose acknowledged writes in two ways, so with cluster-write-acks the claim waits:

- Until the in-sync replicas know of it. Otherwise a promoted replica would not claim a slot that the source
  has already released.
- Until a majority of primaries has granted the config epoch (epoch_grants.py). A primary that was replaced
  without knowing it would otherwise win all its old slots back.

The slot stays in the importing state meanwhile, so its keys are served through ASK.
"""

from __future__ import annotations

from starling.cluster.core.data.slot_marks import MarkKind
from starling.cluster.core.effects import ServingChanged
from starling.cluster.core.failover.write_acks.epoch_grants import EpochGrants
from starling.cluster.core.myself.config_epoch import ConfigEpoch
from starling.cluster.core.slots.ownership import Slots
from starling.cluster.core.state import parts
from starling.protocol.gossip import slotset
from starling.protocol.values import component


@component
class SlotClaims:
    """Announces ownership of the imported slots that SETSLOT NODE has assigned to this node. With
    cluster-write-acks it first waits for the in-sync replicas and for a majority of the primaries.
    """

    _env: parts.Environment
    _outbox: parts.Outbox
    _members: parts.Members
    _slot_map: parts.SlotMap
    _epochs: parts.Epochs
    _slots: Slots
    _config_epoch: ConfigEpoch
    _grants: EpochGrants

    def __post_init__(self) -> None:
        self._replicated = self._interrupted = 0

    def marks_loaded(self) -> None:
        """A restarted primary claims nothing yet, because its data may be old. The source will repeat its
        hand-over message, unless it has released the slot to our former primary. The slot then has no owner.
        """
        marks = self._slot_map.replicated_marks.items()
        self._interrupted = slotset.from_slots(slot for slot, mark in marks if mark.kind is MarkKind.ACCEPTED)
        self._slot_map.marks.drop_accepted(slotset.ALL_SLOTS)

    def replicated(self, slots: int) -> None:
        """Records that our in-sync replicas know of SETSLOT NODE for these slots, so we may announce them."""
        self._replicated |= slots

    def update(self) -> None:
        """Takes ownership of the slots that SETSLOT NODE has assigned to this node, once our replicas and a
        majority of primaries allow it. Called after every message, command and timer.
        """
        if self._interrupted:
            self._resume_interrupted()
        if self._slot_map.marks.accepted:
            self._drop_outdated()
        self._replicated &= self._slot_map.marks.accepted
        if not self._slot_map.marks.accepted:
            self._grants.cancel()
        elif self._env.settings.write_acks:
            self._claim_with_consent()
        else:
            self._grants.cancel()
            self._config_epoch.take_greatest()
            self._slots.claim(self._slot_map.marks.accepted, imported=True)

    def _resume_interrupted(self) -> None:
        self._interrupted &= slotset.from_slots(self._slot_map.importing)
        if unowned := self._interrupted & self._slot_map.uncovered:
            self._interrupted ^= unowned
            self._slots.accept(unowned)

    def _drop_outdated(self) -> None:
        """Gives up a slot assigned by SETSLOT NODE if it is no longer importing or a third shard owns it."""
        for slot in slotset.to_slots(self._slot_map.marks.accepted):
            source = self._members.peers.get(self._slot_map.importing.get(slot, ""))
            owner = self._slot_map.owners[slot]
            sides = (source, self._members.me) if source is not None else ()
            if not any(owner is None or self._members.same_shard(owner, side) for side in sides):
                self._slot_map.marks.drop_accepted(1 << slot)
                self._outbox.emit(ServingChanged())

    def _claim_with_consent(self) -> None:
        ready = self._replicated if self._slot_map.waits_for_replicas else self._slot_map.marks.accepted
        owners = (self._members.peers[node_id] for node_id in self._slot_map.owners.among(ready))
        rival_epoch = max((owner.config_epoch for owner in owners), default=0)
        if not ready:
            self._grants.cancel()
        elif self._epochs.current == self._members.me.config_epoch > rival_epoch or self._grants.request():
            self._grants.cancel()
            self._slots.claim(ready, imported=True)
