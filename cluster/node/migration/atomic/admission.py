"""Decides whether this node can take the data of a slot migration. The functions raise CommandRefused."""

from __future__ import annotations

from collections.abc import Iterable

from starling.cluster.core.admin_commands import CommandRefused
from starling.cluster.node.migration.atomic.job import TRANSIENT
from starling.cluster.node.os.cgroup import cgroup_memory
from starling.cluster.node.world import Files
from starling.cluster.server.migration.tasks import MigrationTask
from starling.cluster.server.overhead import Overhead
from starling.cluster.server.server import Server
from starling.hot_path import IS_COMPILED

CGROUP_SHARE_MAX = 0.9
"""The size of the slots is an estimate, and the kernel kills a process that exceeds its cgroup's limit."""
FULL_SHARE = 0.98
_CGROUP = f"{CGROUP_SHARE_MAX:.0%} of the memory limit of its cgroup (container)"


def check_writable(server: Server) -> None:
    """Refuses an import in a state in which this node would refuse a client's write."""
    options = server.options
    if server.save_failed or server.aof_buffer.error:
        raise CommandRefused("MISCONF The target cannot write to its disk")
    if server.awaits_in_sync_replicas:
        raise CommandRefused(f"{TRANSIENT}The target is waiting for its replicas")
    required = options.min_replicas_to_write if options.min_replicas_max_lag else 0
    if (
        server.lacks_in_sync_replicas
        or server.primary_side.good_replicas(server.clock.monotonic_ms()) < required
    ):
        directive = "cluster-write-acks" if server.lacks_in_sync_replicas else "min-replicas-to-write"
        raise CommandRefused(f"NOREPLICAS The target does not have enough good replicas for {directive}")


def check_memory_for(server: Server, files: Files, tasks: Iterable[MigrationTask]) -> None:
    """Refuses an import unless what all running imports still have to load fits, if need be by eviction."""
    imports = [task for task in tasks if task.is_running and task.total_keys and not task.is_export]
    loaded_bytes = sum(task.memory_bytes * task.sent_keys // task.total_keys for task in imports)
    growth_bytes = sum(task.memory_bytes for task in imports) - loaded_bytes
    if maxmemory := server.options.maxmemory:
        server.memory.recount()
        used_bytes = server.memory.limited_bytes()
        free_bytes = max(maxmemory - used_bytes, 0)
        # Imported keys cannot be evicted before the hand-over, because later writes build on them.
        own_bytes = max(min(used_bytes, maxmemory) - loaded_bytes - Overhead(server).backlog, 0)
        if evictable_bytes := int(evictable_share(server) * own_bytes):
            _check_fits(growth_bytes, free_bytes + evictable_bytes, "maxmemory, even after evicting its keys")
        else:
            _check_fits(growth_bytes, free_bytes, "maxmemory")
        growth_bytes = min(growth_bytes, free_bytes)
    if (usage := server.host.usage()).system_memory_bytes:
        _check_fits(growth_bytes, usage.system_memory_bytes - usage.rss_bytes, "the memory of its machine")
    if (cgroup := cgroup_memory(files)) is not None:
        if growth_bytes and server.options.save and not (server.options.appendonly or IS_COMPILED):
            # The import ends with a background save, whose reference counting copies every page of the data.
            growth_bytes += growth_bytes + server.memory.used_bytes()
        _check_fits(growth_bytes, int(CGROUP_SHARE_MAX * cgroup.limit_bytes) - cgroup.used_bytes, _CGROUP)


def _check_fits(needed_bytes: int, free_bytes: int, limit: str) -> None:
    if needed_bytes > max(free_bytes, 0):
        raise CommandRefused(
            f"OOM The target needs about {needed_bytes} bytes of memory for the slots, "
            f"but is only {max(free_bytes, 0)} bytes below {limit}"
        )


def check_cgroup(server: Server, files: Files) -> None:
    """Ends an import before the kernel ends the process. Clients may have filled the memory since the import
    began, and the slots may have grown.
    """
    if evictable_share(server) and server.memory.limited_bytes() > FULL_SHARE * server.options.maxmemory:
        return  # A full cache does not grow.
    cgroup = cgroup_memory(files)
    if cgroup is not None and cgroup.used_bytes > CGROUP_SHARE_MAX * cgroup.limit_bytes:
        raise CommandRefused(f"OOM The target has reached {_CGROUP}")


def evict_some(server: Server) -> bool:
    """Makes room for imported commands, and returns whether more evictions must come first. A frame can hold
    far more keys than one round of eviction deletes.
    """
    if not server.limits_memory():
        return False
    before = server.statistics.evicted_keys
    if not server.perform_evictions():
        raise CommandRefused("OOM The target has reached maxmemory")
    return (
        server.statistics.evicted_keys > before and server.memory.limited_bytes() > server.options.maxmemory
    )


def evictable_share(server: Server) -> float:
    """Returns the share of the keys that `maxmemory` may evict. An empty node counts as if all were."""
    policy, keys = server.options.maxmemory_policy, sum(map(len, server.databases))
    if not server.options.maxmemory or policy == "noeviction":
        return 0.0
    expiring = sum([len(each.expiry) for each in server.databases])
    return expiring / keys if policy.startswith("volatile") and keys else 1.0


def index_bytes_per_key(server: Server) -> int:
    """Estimates what the search indexes of a migration's target will need for each key in database 0."""
    return server.search.totals().memory_bytes // max(len(server.databases[0]), 1)
