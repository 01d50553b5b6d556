"""The CLUSTER INFO fields that say whether a failover would work now, for `starling status --can-stop`."""

from __future__ import annotations

from starling.cluster.core.core import Core
from starling.cluster.replication.primary import Replica
from starling.cluster.server.server import Server
from starling.protocol.data_state import DataState

_LAG_MAX_MS = 2500
"""A replica acks once a second, so this allows for one late ack."""


def succession_fields(server: Server, core: Core, now_ms: int) -> dict[str, str | int]:
    fields: dict[str, str | int] = {}
    if core.me.is_replica:
        fields["cluster_successor_status"] = _successor_status(server, core)
    else:
        replicas = server.primary_side.replicas
        fields["cluster_in_sync_ids"] = " ".join(sorted(_in_sync_ids(core, replicas, now_ms)))
    if old := core.databases_wait_for:
        fields["cluster_databases_waits_for"] = ",".join(sorted(peer.client_address for peer in old))
    fields["cluster_bus_closed"] = 1  # The tools of 2.0 would otherwise report an open bus.
    if core.local_copy.lost_writes_ms is not None:
        fields["cluster_lost_writes_age_ms"] = now_ms - core.local_copy.lost_writes_ms
    if core.indirect_ids:
        fields["cluster_indirect_ids"] = " ".join(sorted(core.indirect_ids))
    if core.member_keys.refused_ids:
        fields["cluster_changed_key_ids"] = " ".join(sorted(core.member_keys.refused_ids))
    if core.is_failing_over or core.voters.are_changing:
        fields["cluster_pending_change"] = "failover" if core.is_failing_over else "voters"
    return fields


def _successor_status(server: Server, core: Core) -> str:
    if obstacle := core.succession_obstacle:
        return obstacle.value
    # The primary chooses by what the core has announced, which follows the builds with a short delay.
    indexes = max(server.search.builds.state(), core.me.indexes)
    primary = core.members.my_primary()
    if primary and not (primary.failing or primary.health.is_sick) and indexes.is_behind(primary.indexes):
        return "building-indexes"
    is_current = core.local_copy.data.state is DataState.CURRENT and not core.local_copy.is_lagging
    return "ok" if is_current and core.local_copy.data_age_ms <= _LAG_MAX_MS else "behind"


def _in_sync_ids(core: Core, replicas: list[Replica], now_ms: int) -> set[str]:
    ids = {
        replica.node_id
        for replica in replicas
        if replica.is_online
        and not replica.is_leaving
        and now_ms - replica.ack_ms <= _LAG_MAX_MS
        and replica.node_id in core.peers
    }
    if core.settings.write_acks or core.has_in_sync_record:
        # Until a proposal is agreed, a voter may go by either set.
        return ids.intersection(core.agreed_in_sync or (), core.proposed_in_sync or ())
    return ids
