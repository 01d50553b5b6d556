"""The policies by which a slot migration decides that the replicas have reached a replication offset.

They differ in which replicas may be left behind, because the steps differ in what a failover would lose.
With cluster-write-acks, the in-sync set decides instead, as for a client's write.
"""

from __future__ import annotations

from starling.cluster.core.core import Core
from starling.cluster.engine.write_acks import WriteAcks
from starling.cluster.node.world import World
from starling.cluster.replication.primary import Replica
from starling.cluster.server.server import Server

REPLICA_WAIT_MS = 1000
"""Without cluster-write-acks, how long CLUSTER SETSLOT or a migration record waits for a replica's ack."""
SILENT_REPLICA_MS = 2000
"""Replicas send an ack every second. One that has been silent for this long is not responsive."""


class ReplicaDurability:
    def __init__(self, world: World, server: Server, core: Core, write_acks: WriteAcks) -> None:
        self._world = world
        self._server = server
        self._core = core
        self._write_acks = write_acks

    def have_marks(self, offset: int) -> bool:
        """The policy for CLUSTER SETSLOT. A client is waiting, so silent replicas are left behind."""
        if self._is_synchronous():
            return self._write_acks.confirmed >= offset
        return all(each.ack_offset >= offset for each in responsive_replicas(self._world, self._server))

    def have_record(self, offset: int, written_ms: int, *, has_new_copy: bool) -> bool:
        """The policy for the records of an atomic migration. Replicas that are disconnected, or take longer
        than REPLICA_WAIT_MS, are left behind, unless the record declares a new copy of the keys complete.
        """
        if self._is_synchronous():
            return self._write_acks.confirmed >= offset
        if has_new_copy:
            return self.have_imported_keys(offset)
        is_overdue = self._world.now_ms() - written_ms >= REPLICA_WAIT_MS
        replicas = self._server.primary_side.replicas
        return is_overdue or all(each.ack_offset >= offset for each in replicas if each.is_online)

    def have_imported_keys(self, offset: int) -> bool:
        """The policy for the keys of an atomic import, which the source will delete. No replica that could
        replace this primary is left behind. With cluster-write-acks, there must be as many as it requires.
        """
        if self._is_synchronous():
            return self._write_acks.acknowledged >= offset
        core, replicas = self._core, self._server.primary_side.replicas
        acked = {each.node_id for each in replicas if each.is_online and each.ack_offset >= offset}
        return all(each.node_id in acked or each.failed for each in core.members.replicas_of(core.me.node_id))

    def _is_synchronous(self) -> bool:
        return self._write_acks.is_on and self._core.slot_map.can_be_failed_over()


def may_write(server: Server, core: Core) -> bool:
    """Returns whether this node may add to its replication stream."""
    return core.local_copy.acts_as_primary and server.replication.primary is None and not server.loading


def responsive_replicas(world: World, server: Server) -> list[Replica]:
    """Returns the replicas that CLUSTER SETSLOT and the saving of imported keys wait for."""
    oldest_ack_ms = world.now_ms() - SILENT_REPLICA_MS
    return [each for each in server.primary_side.replicas if each.is_online and each.ack_ms > oldest_ack_ms]
