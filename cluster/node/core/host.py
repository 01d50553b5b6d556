"""Connects the cluster core (the I/O-free gossip and failover state machine) to the rest of the node: it
passes in bus messages and the replication status, and applies the core's decisions.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Protocol

from starling.cluster.core import effects
from starling.cluster.core.core import Core
from starling.cluster.core.data.autopilot_io import AutopilotEffect
from starling.cluster.core.data.shared_io import SharedEffect
from starling.cluster.core.effects import Address, ClusterEvent, Deliver
from starling.cluster.core.server_reports import DataDescribed, DataSetAside, ReplicationStatus
from starling.cluster.engine.engine import Engine
from starling.cluster.engine.routed import OTHER_SPREAD
from starling.cluster.engine.write_acks import WriteAcks
from starling.cluster.node.autopilot.host import AutopilotHost
from starling.cluster.node.bus.packet_filter import is_dropped
from starling.cluster.node.core.driver import CoreDriver
from starling.cluster.node.lifecycle.stuck_scripts import StuckScripts
from starling.cluster.node.migration.atomic.manager import Migrations
from starling.cluster.node.migration.keys.setslot_replies import OpenSlots
from starling.cluster.node.migration.keys.stray_keys import StrayKeys
from starling.cluster.node.persistence.parts import Persistence
from starling.cluster.node.replication.admission import describe_data
from starling.cluster.node.replication.replicas import ReplicaLinks
from starling.cluster.node.runtime.log import Log
from starling.cluster.node.shared.manager import SharedManager
from starling.cluster.node.standalone.routing.port import RoutingPort
from starling.cluster.node.world import World
from starling.cluster.server.index_definitions import follow_spread
from starling.cluster.server.server import Server
from starling.protocol.data_state import DataState
from starling.protocol.gossip import slotset
from starling.protocol.gossip.health import NodeHealth
from starling.protocol.gossip.identity import IdStatus
from starling.protocol.gossip.messages import LastWrite, Message, PauseRequest


class NodeControl(Protocol):
    """The parts of ServerNode that the core's decisions affect, and the actions that span all of them."""

    world: World
    log: Log
    server: Server
    engine: Engine
    write_acks: WriteAcks
    persistence: Persistence
    stuck_scripts: StuckScripts
    replicas: ReplicaLinks

    def replicate_from(self, primary: tuple[str, int] | None) -> None: ...

    def pause_writes(self, until_ms: int) -> None: ...

    def replication_advanced(self) -> None: ...

    def fatal(self, text: str) -> None: ...

    def save_failed(self) -> None: ...


class Cluster(Protocol):
    """The ClusterParts, whose driver is built with this host."""

    driver: CoreDriver
    open_slots: OpenSlots
    migrations: Migrations
    autopilot: AutopilotHost
    standalone: RoutingPort
    shared: SharedManager


class NodeCoreHost:
    """Applies the decisions of the gossip and failover state machine, such as role changes and lost slots, to
    command execution and replication.
    """

    def __init__(self, node: NodeControl, core: Core, cluster: Cluster) -> None:
        self._control, self._core, self._cluster = node, core, cluster
        self._world, self._log, self._server, self._engine = node.world, node.log, node.server, node.engine
        self._write_acks, self._stuck_scripts = node.write_acks, node.stuck_scripts
        self._data_set, self._aof = node.persistence.data_set, node.persistence.aof
        self._archiver = node.persistence.archiver
        self._stray_keys = StrayKeys(
            node.world, node.log, node.server, node.engine, node.persistence.set_aside
        )

    def receive(self, source: Address, message: Message) -> None:
        """Passes a cluster bus message to the gossip and failover state machine, unless DEBUG
        DROP-CLUSTER-PACKET-FILTER drops it or the dataset has not been loaded yet.
        """
        dropped = self._server.faults.dropped_packets
        if dropped >= 0 and is_dropped(message, dropped):
            return
        if (
            type(message) is PauseRequest
            and self._server.scripting.is_suspended
            and not self._stuck_scripts.may_abandon
        ):
            # The offset at which the replica takes over must include the script's writes.
            self._engine.when_idle(lambda: self.receive(source, message))
            return
        # Ignore the bus until the data is loaded, so that other nodes do not rely on this one yet. But a copy
        # of this node must not take its id meanwhile.
        if self._data_set.is_loaded or type(message) is IdStatus:
            self._server.clock.refresh()
            if type(message) is LastWrite:
                # The core compares it with the present offset and state of the link.
                self._cluster.driver.tick()
            self._cluster.driver.receive(source, message)

    def replication_status(self) -> ReplicationStatus:
        """Returns this node's replication offset and link state, which determine whether it may stand in a
        failover election and how it ranks among the replicas.
        """
        replication = self._server.replication
        primary_side, replica_side = self._server.primary_side, self._server.replica_side
        divergence, stuck = replication.divergence, self._stuck_scripts
        # A successor needs no PING from a stuck primary, which gets a full sync anyway.
        offset = replication.data_offset if stuck.may_abandon else replication.offset
        if divergence.error:
            offset = divergence.good_offset
        elif replication.data.state <= DataState.DAMAGED:
            offset = 0  # No other replica may wait for this one to be elected.
        ready = [
            each.node_id for each in primary_side.replicas if each.is_online or stuck.needs_no_sync(each)
        ]
        fsynced = self._aof.synced_position()
        is_stalled = self._server.health is NodeHealth.DISK_STALLED and self._server.stored.is_behind()
        return ReplicationStatus(
            offset=offset,
            link_up=replica_side.link_up,
            fresh_ms=replica_side.link.fresh_ms,
            ping_period_ms=self._server.options.repl_ping_replica_period * 1000,
            syncing=replica_side.syncing,
            primary_is_comparing=replica_side.link.is_comparing,
            has_keys=bool(self._server.stored_count()),
            health=self._server.health,
            online_replicas=tuple(ready),
            sync_failed=bool(replica_side.link.error) and not replica_side.link.is_comparing,
            fsynced=fsynced if fsynced.id else None,
            awaits_acks=self._write_acks.holds_writes() and not is_stalled,
            is_migrating_keys=bool(self._server.in_transfer),
            indexes=self._server.search.builds.state(),
        )

    def apply(self, effect: effects.Effect) -> None:
        match effect:
            case effects.ServingChanged():
                self.serving_changed()
            case effects.SpreadChanged():
                self._engine.when_idle(self._spread_changed)
            case effects.InSyncChanged():
                self._in_sync_changed()
            case effects.MigrationsChanged():
                self._cluster.migrations.update()
            case effects.MigrationEnded():
                self._cluster.migrations.ended(effect.migration_id, effect.error)
            case effects.PauseWrites():
                self._stuck_scripts.failover_paused(bool(effect.until_ms))
                self._control.pause_writes(effect.until_ms)
            case effects.IdentityChanged():
                self._engine.when_idle(self._control.replicas.identity_changed)
            case effects.DataDoubted():
                self._data_doubted(effect.state)
            case effects.DataDiscarded():
                self._data_set.discard()
            case effects.DataChosen():
                self._engine.when_idle(self._data_chosen)
            case effects.DataOrphaned():
                self._engine.when_idle(lambda: self._stray_keys.orphaned(effect.migrated))
            case effects.SetDataAside():
                self._set_data_aside(effect.node_id)
            case _ if isinstance(effect, AutopilotEffect):
                self._cluster.autopilot.execute(effect)
            case _ if isinstance(effect, SharedEffect):
                self._cluster.shared.execute(effect)

    def role_changed(self, primary: tuple[str, int] | None) -> None:
        """Starts replicating from `primary`, or promotes this node if it is None."""
        self._cluster.standalone.primary_changed()
        self._engine.when_idle(lambda: self._control.replicas.after_load(lambda: self._change_role(primary)))

    def _change_role(self, primary: tuple[str, int] | None) -> None:
        if primary is None:
            self._stuck_scripts.promoted()
        self._control.replicate_from(primary)
        if primary is None:
            self._stray_keys.promoted()

    def _spread_changed(self) -> None:
        server = self._server
        server.set_spread(self._core.management.spread)
        self._cluster.standalone.spread_changed()
        self._cluster.migrations.update()
        if self._core.autopilot.is_coordinator and not server.replication.offset_frozen:
            server.slot_state.publish_spread()
            follow_spread(server)
        server.command_entries.clear()
        for session in server.sessions.values():
            session.queue_failed |= session.queue_selects  # Its databases may now differ in kind.
            if (stream := session.origin.stream) is not None:
                stream.halt = stream.halt or OTHER_SPREAD

    def _data_chosen(self) -> None:
        self._server.replication.note_takeover()
        if self._server.replication.primary is None:
            self._control.replicas.drop_replicas()

    def _data_doubted(self, state: DataState) -> None:
        """Lets this primary compare its data with its replicas', as after a restart."""
        core, replication = self._core, self._server.replication

        def run() -> None:
            if replication.primary is None:
                replication.pinned = replication.position()
            data = replace(describe_data(self._server), state=state)
            core.execute(self._world.now_ms(), DataDescribed(data))
            self._control.replicas.drop_replicas()
            self._cluster.driver.settle()

        self._engine.when_idle(run)

    def slots_dropped(self, slots: tuple[int, ...], migrating: tuple[int, ...]) -> None:
        """Deletes the keys of slots that this node has lost."""
        self._engine.when_idle(lambda: self._stray_keys.drop(slots, migrating))

    def _set_data_aside(self, old_id: str) -> None:
        """Moves the data files of this removed node out of the way, and reports the outcome to the core."""
        core = self._core

        def run() -> None:
            if core.management.retired_id == old_id:
                core.execute(self._world.now_ms(), DataSetAside(self._archiver.set_aside(old_id)))
                self._cluster.driver.settle()

        self._engine.when_idle(run)

    def serving_changed(self) -> None:
        """Called when slot ownership or the cluster state (ok or fail) has changed. Re-checks delayed
        requests and sharded Pub/Sub subscribers, which may now have to be served or redirected.
        """
        self._cluster.standalone.primary_changed()  # This must come before any client learns of it.
        if self._data_set.is_loaded and self._core.local_copy.acts_as_primary:
            # A replica with damaged data is promoted only by an operator.
            is_forced = self._core.is_loaded_data_forced or self._server.replication.primary is not None
            if refusal := self._data_set.refusal_to_serve(is_forced=is_forced):
                self._control.log("warning", refusal)
                self._world.abort(1)  # An orderly stop would first let a waiting replica begin its sync.
            self._server.replication.pinned = None
        self._server.refresh()
        self._cluster.open_slots.update()
        self._stray_keys.check_home()
        self._cluster.migrations.update()
        self._server.maintenance.flush()
        self._server.sentinel.flush()
        self._cluster.shared.sync_libraries()
        self._engine.serving_changed()

    def _in_sync_changed(self) -> None:
        """Re-checks the replies and requests that wait for replica acks, after a change in the set of
        replicas that must acknowledge writes under cluster-write-acks.
        """
        self._write_acks.tick(self._world.now_ms())
        self._control.replication_advanced()
        self._engine.retry_postponed()

    def published(self, delivery: Deliver) -> None:
        """Delivers a message that was published on another node to local subscribers."""
        self._server.publications.receive(delivery, self._world.now_ms())

    def cluster_event(self, epoch: int, event: ClusterEvent) -> None:
        """Records an event, such as a node failure or an election, in the log that Starling's CLUSTER EVENTS
        command returns.
        """
        server = self._server
        server.cluster_events.add(self._world.unix_ms(), epoch, event)
        if event.kind == "slots" and server.slot_stats.is_enabled:
            for slot in slotset.to_slots(event.slots):
                server.slot_stats.reset(slot)
        if event.kind == "slots" and server.maintenance.slots_moved(
            event.other_id, event.node_id, event.slots
        ):
            # Not at once: events are also recorded in the middle of a slow command.
            self._world.call_at(self._world.now_ms(), server.maintenance.flush)

    def save_failed(self) -> None:
        self._control.save_failed()

    def log(self, level: str, text: str) -> None:
        self._log(level, text)

    def fatal(self, text: str) -> None:
        self._control.fatal(text)
