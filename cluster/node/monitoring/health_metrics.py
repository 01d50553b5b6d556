"""The metrics for alerts on critical findings. They come from the fields that `starling status` reads."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from starling.cluster.core.failover.elections.obstacles import Obstacle
from starling.cluster.node.monitoring.autopilot_metrics import Values
from starling.cluster.node.monitoring.readiness import why_not_ready
from starling.cluster.node.monitoring.write_waits import wait_totals
from starling.cluster.server.server import Server


def health_metrics(server: Server, fields: Mapping[str, object]) -> Iterator[tuple[str, str, Values]]:
    """Yields each metric's name, help text and samples. `fields` are those of INFO and CLUSTER INFO."""
    yield "starling_ready", "1 while /ready answers 200", [({}, int(not why_not_ready(server)))]
    # A spare lacks replicas too, but gets no writes.
    gets_writes = fields["role"] == "master" and (server.core is None or bool(server.core.me.owned))
    yield (
        "starling_writes_refused",
        "1 while this primary refuses writes for this cause",
        [
            ({"cause": cause}, int(gets_writes and holds))
            for cause, holds in _refusals(server, fields).items()
        ],
    )
    yield "starling_write_wait_seconds_total", "Time that writes waited for this copy", wait_totals(fields)
    if "archive_status" in fields:
        # Infinity fires the alert if no node has a report, and hides no other node's lag from min().
        lag_s = float(str(fields.get("archive_lag_ms", "inf"))) / 1000
        limit_s = int(str(fields["archive_max_lag_seconds"]))
        yield "starling_archive_lag_seconds", "Age of the archive's newest restore point", [({}, lag_s)]
        yield "starling_archive_max_lag_seconds", "The lag above which the archive is behind", [({}, limit_s)]
    if server.core is not None:
        blocked = fields.get("cluster_failover_blocked")
        yield (
            "starling_failover_blocked",
            "1 while this node cannot bring its shard back for this cause",
            [({"cause": each.value}, int(each.value == blocked)) for each in Obstacle],
        )
        is_copy = int("cluster_node_id_in_use" in fields)
        yield "starling_node_id_in_use", "1 while another process has this node's id", [({}, is_copy)]
        yield from _copy_metrics(fields, gets_writes=gets_writes)


def _copy_metrics(fields: Mapping[str, object], *, gets_writes: bool) -> Iterator[tuple[str, str, Values]]:
    is_alone = gets_writes and fields.get("write_acks") == "auto" and not fields.get("cluster_in_sync_ids")
    yield "starling_only_in_sync_copy", "1 while this primary has no in-sync replica", [({}, int(is_alone))]
    age_s = float(str(fields.get("cluster_lost_writes_age_ms", "inf"))) / 1000
    yield "starling_lost_writes_age_seconds", "Time since this shard may have lost writes", [({}, age_s)]


def _refusals(server: Server, fields: Mapping[str, object]) -> dict[str, bool]:
    def number(name: str, default: int = 0) -> int:
        return int(str(fields.get(name, default)))

    needed, policy = server.options.min_replicas_to_write, server.options.maxmemory_policy
    has_ttls = any(len(each.expiry) for each in server.databases)
    can_evict = policy.startswith("allkeys") or (policy.startswith("volatile") and has_ttls)
    # On an idle primary, the status can stay ok until a write has timed out.
    lacks_links = "write_acks" in fields and number("connected_slaves") < server.options.cluster_write_acks
    return {
        "cluster-write-acks": lacks_links or fields.get("write_acks_status") == "noreplicas",
        "min-replicas-to-write": number("min_slaves_good_slaves", needed) < needed,
        "maxmemory": number("maxmemory") > 0
        and number("current_eviction_exceeded_time") > 0
        and not can_evict,
        "interrupted-import": not number("import_connected", 1),
    }
