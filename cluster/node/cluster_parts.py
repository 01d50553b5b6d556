"""Builds the parts that a node has only with `cluster-enabled yes`."""

from __future__ import annotations

from typing import NamedTuple, Protocol

from starling.cluster.core.admin_commands import SaveConfig
from starling.cluster.core.core import Core
from starling.cluster.core.data.count import Count
from starling.cluster.core.server_reports import KeysLoaded, MarksLoaded
from starling.cluster.core.settings import Settings
from starling.cluster.node.autopilot.host import AutopilotHost
from starling.cluster.node.bus.bus import Bus
from starling.cluster.node.clients.ports import StartError
from starling.cluster.node.clients.registry import Clients
from starling.cluster.node.config.changes import ConfigChanges
from starling.cluster.node.config.core_settings import update_settings
from starling.cluster.node.config.sources import ConfigSources
from starling.cluster.node.core.driver import CoreDriver
from starling.cluster.node.core.host import NodeControl, NodeCoreHost
from starling.cluster.node.core.nodes_conf import load_core
from starling.cluster.node.lifecycle.shutdown import Shutdown
from starling.cluster.node.migration.atomic.manager import Migrations
from starling.cluster.node.migration.keys.setslot_replies import OpenSlots
from starling.cluster.node.persistence.aof.data_proof import DataProof
from starling.cluster.node.persistence.directory.aof_folder import AofFolder
from starling.cluster.node.replication.admission import describe_data
from starling.cluster.node.runtime.background import Background
from starling.cluster.node.runtime.hooks import RequestHooks
from starling.cluster.node.runtime.log import Log
from starling.cluster.node.shared.bus_admission import BusAdmission
from starling.cluster.node.shared.directives import preset_directives
from starling.cluster.node.shared.join_passwords import JoinPasswords, password_hashes
from starling.cluster.node.shared.manager import SharedManager
from starling.cluster.node.shared.precedence import Precedence
from starling.cluster.node.standalone.handshake import KEY_BYTES
from starling.cluster.node.standalone.routing.port import RoutingPort
from starling.cluster.node.world import World
from starling.cluster.replication.replication import Replication
from starling.cluster.session.acl.join_keys import JoinKeys
from starling.cluster.spec.options import ServerOptions

FINAL_SAVE_MS = 3000
"""How long a shutdown waits for a save of nodes.conf. A restart finds the rest in `nodes.conf.recent`."""


class StoredCluster(NamedTuple):
    core: Core
    precedence: Precedence
    configured_hashes: JoinKeys
    """The hashes of this node's own passwords, from before the shared directives were applied."""


def load_cluster(
    world: World,
    log: Log,
    options: ServerOptions,
    replication: Replication,
    folder: AofFolder,
    sources: ConfigSources | None,
) -> StoredCluster:
    """Loads nodes.conf and applies the stored shared directives, which decide among other things which data
    file is loaded. Raises StartError.
    """
    uses_tunnels = options.wanted_shards() == 1 or options.has_standalone_port()
    settings = Settings(relay_key=world.secret(KEY_BYTES) if uses_tunnels else b"", secret=world.secret)
    update_settings(settings, options, options.bus_port())
    core = load_core(world, log, options, settings, replication.data)
    hashes = password_hashes(options)
    precedence = Precedence(world, log, options, core.shared.content, sources)
    preset_directives(options, core.shared.content, precedence, folder, log)
    update_settings(settings, options, options.bus_port())
    log.configure(options)
    world.keepalive_s = options.tcp_keepalive
    return StoredCluster(core, precedence, hashes)


class ClusterHost(NodeControl, RequestHooks, Protocol):
    """The parts of ServerNode on which the cluster's parts are built."""

    background: Background
    clients: Clients
    config_changes: ConfigChanges
    shutdown_manager: Shutdown


class ClusterParts:
    """A node has all of these parts or none."""

    def __init__(self, node: ClusterHost, stored: StoredCluster, settled_inputs: Count) -> None:
        world, log, server, engine, files = node.world, node.log, node.server, node.engine, node.persistence
        self._world, self._log, self._server, self._data_set = world, log, server, files.data_set
        core, precedence, hashes = stored
        self.core = core
        self.bus_port = server.options.bus_port()
        """It stays the same when CONFIG SET changes the client port."""
        self.open_slots = OpenSlots(world, server, core, node.write_acks)
        self.migrations = Migrations(
            world, log, server, core, engine, node.write_acks, node.clients, files, node.background, node
        )
        # Even without the port, a primary serves the clients that other nodes relay.
        self.standalone = RoutingPort(node.clients, core)
        self.autopilot = AutopilotHost(
            world, server, core, engine, files, self.migrations, node.background, node.shutdown_manager,
            self.standalone.departures,
        )  # fmt: skip
        self.core_host = host = NodeCoreHost(node, core, self)
        self.bus = Bus(
            world,
            log,
            host.receive,
            on_refused=lambda to: self.driver.refused(to),
            accept_relay=self.standalone.accept_tunnel,
        )
        config_file = server.options.cluster_config_file
        self.driver: CoreDriver = CoreDriver(world, core, self.bus, host, config_file, settled_inputs)
        self.driver.wait_for_data()
        self.data_proof = DataProof(world, log, server, files.aof, files.aof_rewriter, self.driver)
        self.join_passwords = JoinPasswords(server, core, precedence, hashes)
        server.sharing = self.shared = SharedManager(
            world, log, server, core, engine, files, node.config_changes, precedence
        )
        self.bus_admission = BusAdmission(
            world, log, server, core, self.bus, self.join_passwords, self.driver.settle
        )

    def open_bus(self) -> None:
        """Raises StartError."""
        bus, options = self.bus, self._server.options
        if not options.bind:
            raise StartError("No bind is configured, but it is required for the Cluster bus.")
        if self.bus_port > 65535:
            raise StartError(
                "Redis port number too high for cluster mode. Cluster bus port number, which is usually "
                "computed by adding 10000 to the Redis port, exceeds 65535."
            )
        self._server.buffers.bus_link_bytes = bus.unsent_bytes
        bus.set_admission(self.bus_admission)
        bus.set_sendbuf_limit(options.cluster_link_sendbuf_limit)
        bus.set_secrets(options.cluster_secret, by_tls=options.tls_cluster)
        try:
            bus.open(options.bind, self.bus_port)
        except OSError as error:
            self._log("warning", f"Could not open cluster bus port {self.bus_port}: {error.strerror}")
            raise StartError(f"Failed listening on port {self.bus_port} (cluster), aborting.") from error

    def report_loaded_data(self) -> None:
        """Reports to the core which data the node has started with."""
        server, now_ms = self._server, self._world.now_ms
        self.autopilot.delete_obsolete_data()
        if server.options.appendonly and self._data_set.is_from_aof:
            self.core.execute(now_ms(), MarksLoaded())
        if server.is_sharded:  # While no database is spread, a node must not claim or import single slots.
            self.core.execute(now_ms(), KeysLoaded(server.filled_slots(whole=False)))
        files = self._data_set
        loaded = self.data_proof.verify(
            describe_data(server), files.file_state, is_repaired=files.is_repaired
        )
        self.core.execute(now_ms(), loaded)

    def stop(self, *, saves: bool) -> None:
        if saves:
            self.core.execute(self._world.now_ms(), SaveConfig())
            self.driver.wait_until_saved(FINAL_SAVE_MS)
            self.shared.stop()
        self.driver.stop()
