"""Builds a recorder, for the real process and for the simulator."""

from __future__ import annotations

from collections.abc import Callable
from concurrent.futures import Future
from typing import NamedTuple

from starling.protocol.archiving import NodeState
from starling.tools.lib.archiver.connections import Connections
from starling.tools.lib.archiver.context import failure_of
from starling.tools.lib.archiver.opening import Cluster, open_archive
from starling.tools.lib.archiver.outside import Now
from starling.tools.lib.archiver.recorder import Recorder
from starling.tools.lib.archives.objects import Map
from starling.tools.lib.files.spool import Spool
from starling.tools.lib.storage.locations import Location

_ANSWER_S = 0.5


class Settings(NamedTuple):
    location: Location
    interval_ms: int
    keep_ms: int | None
    """None means the retention that the archive remembers."""


class Host(NamedTuple):
    """What differs between a real process and a simulated one."""

    connections: Connections
    spool: Spool
    map: Map
    wait: Callable[[list[Future[NodeState]], float], object]
    """Waits for all results, or for so many seconds."""
    read_clocks: Callable[[Now], None]


def start_recorder(host: Host, settings: Settings, now: Now) -> Recorder:
    """Waits for the nodes and the storage. Raises AdminError, or OSError for the storage."""
    outside = host.connections
    view, states, server = outside.survey()
    host.wait(calls := [outside.read_node(each, None) for each in view.addresses], _ANSWER_S)
    states += [each.result() for each in calls if each.done() and not failure_of(each)]
    cluster = Cluster(states, [server] if server else [each.node_id for each in states])
    new_id = "".join(outside.token() for _ in range(3))
    opened = open_archive(settings.location, host.map, cluster, settings.keep_ms, new_id, outside.say)
    outside.say(f"Archiving to {settings.location}. Restore points begin once each shard has a snapshot.")
    host.read_clocks(now)
    return Recorder(outside, now, host.spool, opened, view, server, settings.interval_ms)
