"""Read-only queries that commands use: slot and member counts, CLUSTER NODES, and request routing."""

from __future__ import annotations

from collections.abc import Callable

from starling.cluster.core import client_addresses, nodes_format
from starling.cluster.core.data.migration_records import ENDED, UNDECIDED, SlotMigration, slots_of
from starling.cluster.core.migration.atomic import admission
from starling.cluster.core.peers import Peer
from starling.cluster.core.slots import routing
from starling.cluster.core.state.state import State
from starling.cluster.spec.client_origin import PLAIN_ORIGIN, ClientOrigin
from starling.protocol.gossip import slotset


class Queries(State):
    """Extends a node's cluster state with the read-only queries that command handlers use."""

    def slot_ranges(self, node_id: str) -> list[tuple[int, int]]:
        """Returns the inclusive ranges of the slots that a node owns."""
        peer = self.peers.get(node_id)
        return list(slotset.to_ranges(peer.owned)) if peer is not None else []

    def slots_assigned(self) -> int:
        return self._count_slots(lambda _: True)

    def slots_ok(self) -> int:
        return self._count_slots(lambda primary: not (primary.failed or primary.suspected))

    def slots_pfail(self) -> int:
        return self._count_slots(lambda primary: primary.suspected and not primary.failed)

    def slots_fail(self) -> int:
        return self._count_slots(lambda primary: primary.failed)

    def _count_slots(self, counts: Callable[[Peer], bool]) -> int:
        return sum(primary.owned.bit_count() for primary in self.primaries if counts(primary))

    def members_pfail(self) -> int:
        """Returns the number of members that are PFAIL but not FAIL."""
        return len(self.failing) - self.members_fail()

    def members_fail(self) -> int:
        """Returns the number of members that are FAIL."""
        return sum(peer.failed for peer in self.failing.values())

    def size(self) -> int:
        """Returns the number of primaries that own at least one slot (cluster_size)."""
        return len(self.primaries)

    def replicas_of(self, node_id: str) -> list[Peer]:
        return [self.peers[replica_id] for replica_id in sorted(self.replica_index.of(node_id))]

    def nodes_text(self, origin: ClientOrigin = PLAIN_ORIGIN) -> str:
        """Returns the reply to CLUSTER NODES, with the addresses for a client that connected as `origin`."""
        return "".join(self.node_line(node_id, origin) + "\n" for node_id in self.peers)

    def node_line(self, node_id: str, origin: ClientOrigin = PLAIN_ORIGIN) -> str:
        peer = self.peers[node_id]
        host = client_addresses.ip(self.settings, peer, origin)
        return nodes_format.node_line(self, peer, host, client_addresses.port(self.settings, peer, origin))

    def accepts_asking(self, slot: int) -> bool:
        """Returns whether a single-key request with ASKING, such as RESTORE-ASKING, is served for an
        importing slot.

        This is a fast equivalent of route() for that case.
        """
        return self.is_ok and slot in self.importing and self.owners.id_of(slot) not in ("", self.me.node_id)

    def check_migration(self, slots: int, source_id: str, target_id: str) -> None:
        """Raises CommandRefused unless an atomic migration of the slots in this bitmap could start now."""
        admission.check_migration(self, slots, source_id, target_id)

    @property
    def migration_slots(self) -> int:
        """The bitmap of the slots in this shard's atomic migrations."""
        return slots_of(self.migrations.values())

    @property
    def hidden_slots(self) -> int:
        """The bitmap of the slots whose keys this node has only because of an atomic migration. Clients must
        not see them, and they neither expire nor are evicted.
        """
        return slotset.without(self.migration_slots, (self.primary() or self.me).owned)

    @property
    def undecided_slots(self) -> int:
        """The bitmap of the slots that this primary is handing over or taking. Either shard may end up with
        them, so no command may flush or replace their keys.
        """
        return slots_of(self.own_migrations.values(), UNDECIDED)

    def may_trim(self, migration: SlotMigration) -> bool:
        """Returns whether this node should now delete the keys that a migration has left behind."""
        record = self.own_migrations.get(migration.migration_id)
        return record is not None and record.phase in ENDED and not self.is_comparing_data

    def slots_to_trim(self, migration: SlotMigration) -> int:
        """Returns the bitmap of the slots of a migration whose keys this node should now delete."""
        return slotset.without(migration.slots, self.me.owned) if self.may_trim(migration) else 0

    route = routing.route
