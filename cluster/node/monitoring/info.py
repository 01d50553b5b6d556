"""The fields of INFO and CLUSTER INFO that come from the node's I/O components."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

from starling.cluster.node.clients.registry import Clients
from starling.cluster.node.lifecycle.shutdown import Shutdown
from starling.cluster.node.migration.keys.migrate import Transfers
from starling.cluster.node.monitoring.readiness import why_not_ready
from starling.cluster.node.monitoring.succession import succession_fields
from starling.cluster.node.monitoring.write_waits import wait_fields
from starling.cluster.node.persistence.parts import Persistence
from starling.cluster.node.replication.replicas import ReplicaLinks
from starling.cluster.node.runtime.cron import Cron
from starling.cluster.node.runtime.defrag import ActiveDefrag
from starling.cluster.node.runtime.errors import ErrorLog
from starling.cluster.node.runtime.service import Service
from starling.cluster.node.world import World
from starling.cluster.server.host import SocketState
from starling.cluster.session.session import Kind, Session

if TYPE_CHECKING:
    from starling.cluster.node.cluster_parts import ClusterParts


@dataclass(kw_only=True, repr=False, eq=False)
class NodeInfo:
    """Collects the components' statistics, and resets them for CONFIG RESETSTAT."""

    world: World
    multiplexing_api: str
    service: Service
    errors: ErrorLog
    cron: Cron
    defrag: ActiveDefrag
    clients: Clients
    replicas: ReplicaLinks
    transfers: Transfers
    persistence: Persistence
    shutdown: Shutdown
    cluster: ClusterParts | None

    def reset_statistics(self) -> None:
        self.world.reset_fork_stats()
        self.defrag.reset_statistics()
        self.clients.reset_statistics()
        if self.cluster is not None:
            self.cluster.migrations.reset_statistics()
            self.cluster.standalone.reset_statistics()
        self.persistence.reset_statistics()
        self.errors.count = 0

    def socket_state(self, session: Session) -> SocketState:
        return self.replicas.primary_socket_state() if session.kind is Kind.PRIMARY else SocketState()

    def fields(self, section: str) -> dict[str, str | int]:
        fields = self._node_fields(section)
        if self.cluster is not None:
            if section not in ("server", "clients"):
                fields |= self.cluster.migrations.info_fields(section)
            fields |= self.cluster.standalone.info_fields(section)
        return fields

    def _unstored_fields(self) -> dict[str, str | int]:
        """INFO has this too, because the standalone port has no CLUSTER INFO."""
        if self.cluster is None or not self.cluster.core.shared.unstored.entries:
            return {}
        return {"cluster_unstored_settings": ",".join(self.cluster.core.shared.unstored.names)}

    def _node_fields(self, section: str) -> dict[str, str | int]:
        if section == "memory":
            return self.defrag.memory_fields()
        if section == "persistence":
            files = self.persistence.rdb.info_fields()
            files |= self.persistence.aof_rewriter.info_fields()
            files |= self.persistence.loading.info_fields()
            files |= self._unstored_fields()
            return files
        if section == "clients":
            return self.clients.traffic.buffer_fields()
        if section == "server":
            fields: dict[str, str | int] = {
                "multiplexing_api": self.multiplexing_api,
                "process_supervised": self.service.supervisor,
            }
            if self.shutdown.is_waiting:
                fields["shutdown_in_milliseconds"] = self.shutdown.left_ms
            return fields
        if section == "cluster":
            lags: dict[str, str | int] = {
                "cluster_loop_lag_ms": self.cron.lag_ms,
                "cluster_loop_lag_max_ms": self.cron.lag_max_ms,
            }
            if self.cluster is not None:
                lags["cluster_config_save_status"] = "err" if self.cluster.driver.save_error else "ok"
                lags["cluster_node_health"] = self.cluster.core.me.health.label
                lags["cluster_data_state"] = self.cluster.core.local_copy.data.state.label
                lags |= self._unstored_fields()
                lags |= succession_fields(self.clients.server, self.cluster.core, self.world.now_ms())
                lags["cluster_writing_initial_aof"] = int(self.persistence.aof_rewriter.blocks_shutdown)
            if self.cluster is not None and self.cluster.core.identity.holder_address:
                lags["cluster_node_id_in_use"] = 1
            if reason := why_not_ready(self.clients.server):
                lags["cluster_not_ready"] = " ".join(reason.split())
            if sickness := self.clients.server.sickness:
                lags["cluster_node_sickness"] = " ".join(sickness.split())
            if self.cluster is not None and (obstacle := self.cluster.core.failover_obstacle):
                lags["cluster_failover_blocked"] = obstacle.value
            return (self.cluster.bus.stats.info_fields() if self.cluster is not None else {}) | lags
        fields = self.clients.traffic.info_fields()
        fields |= self.defrag.stats_fields()
        fields["rejected_connections"] = self.clients.refused
        fields["background_errors"] = self.errors.count
        fields["migrate_cached_sockets"] = self.transfers.cached_count
        fields["client_query_buffer_limit_disconnections"] = self.clients.closed_for_input
        fields["client_output_buffer_limit_disconnections"] = self.clients.closed_for_output
        fields |= wait_fields(self.clients.write_acks.copies, self.world.now_ms())
        return fields
