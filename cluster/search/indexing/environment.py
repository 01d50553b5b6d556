"""What the indexes use of their node."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass

from starling.cluster.search.budget import QueryMemory
from starling.cluster.store.keyspace import Keyspace
from starling.cluster.store.lazy_free import LazyFreeQueue


@dataclass(frozen=True, slots=True)
class Environment:
    database: Keyspace
    lazy_free: LazyFreeQueue
    in_background: Callable[[Iterator[object]], None]
    is_near_limit: Callable[[], bool]
    """Whether memory use is close to `maxmemory`."""
    internal_error: Callable[[bytes], object]
    query_memory: QueryMemory
    index_dropped: Callable[[], None]
    is_receiving_data: Callable[[], bool]
    """Whether the node is loading its files, or is a replica that has yet to catch up."""
    make_room: Callable[[], bool]
    """Evicts some keys if memory is above `maxmemory`. Returns False if there are more to evict."""
    awaits_evictions: Callable[[], bool]
    """Whether the node is a full replica, which should let its primary build and evict first."""
