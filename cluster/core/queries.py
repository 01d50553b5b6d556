"""Read-only queries that commands use: slot and member counts, CLUSTER NODES and migrations."""

from __future__ import annotations

from collections.abc import Callable

from starling.cluster.core import client_addresses, nodes_format
from starling.cluster.core.data.migration_records import ENDED, SlotMigration
from starling.cluster.core.migration.atomic import admission
from starling.cluster.core.peers import Peer
from starling.cluster.core.state import parts
from starling.cluster.spec.client_origin import PLAIN_ORIGIN, ClientOrigin
from starling.protocol.gossip import slotset
from starling.protocol.values import component


@component
class Queries:
    _env: parts.Environment
    _members: parts.Members
    _voters: parts.Voters
    _slot_map: parts.SlotMap
    _local_copy: parts.LocalCopy

    def slot_ranges(self, node_id: str) -> list[tuple[int, int]]:
        """Returns the inclusive ranges of the slots that a node owns."""
        peer = self._members.peers.get(node_id)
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
        return sum(primary.owned.bit_count() for primary in self._members.primaries if counts(primary))

    def members_pfail(self) -> int:
        """Returns the number of members that are PFAIL but not FAIL."""
        return len(self._members.failing) - self.members_fail()

    def refused_addresses(self) -> list[str]:
        """Returns the client addresses of the members whose release is too old."""
        peers = map(self._members.peers.peek, self._members.ids)
        return sorted(peer.client_address for peer in peers if peer.is_refused)

    def members_fail(self) -> int:
        """Returns the number of members that are FAIL."""
        return sum(peer.failed for peer in self._members.failing.values())

    def size(self) -> int:
        """Returns the number of primaries that own at least one slot (cluster_size)."""
        return len(self._members.primaries)

    def nodes_text(self, origin: ClientOrigin = PLAIN_ORIGIN) -> str:
        """Returns the reply to CLUSTER NODES, with the addresses for a client that connected as `origin`."""
        return "".join(self.node_line(node_id, origin) + "\n" for node_id in self._members.peers)

    def node_line(self, node_id: str, origin: ClientOrigin = PLAIN_ORIGIN) -> str:
        peer = self._members.peers[node_id]
        host = client_addresses.ip(self._env.settings, peer, origin)
        return nodes_format.node_line(
            self._members, self._slot_map, peer, host, client_addresses.port(self._env.settings, peer, origin)
        )

    def check_migration(self, slots: int, source_id: str, target_id: str) -> None:
        """Raises CommandRefused unless an atomic migration of the slots in this bitmap could start now."""
        admission.check_migration(
            self._members, self._voters, self._slot_map, self._local_copy, slots, source_id, target_id
        )

    def may_trim(self, migration: SlotMigration) -> bool:
        """Returns whether this node should now delete the keys that a migration has left behind."""
        record = self._slot_map.own_migrations.get(migration.migration_id)
        return record is not None and record.phase in ENDED and not self._local_copy.is_comparing_data

    def slots_to_trim(self, migration: SlotMigration) -> int:
        """Returns the bitmap of the slots of a migration whose keys this node should now delete."""
        return slotset.without(migration.slots, self._members.me.owned) if self.may_trim(migration) else 0
