"""Runs the real archiver as a simulated process, and notes the true times of its readings and points."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import closing
from dataclasses import dataclass, field
from functools import partial
from typing import NamedTuple

from starling.protocol.archiving import NodeState
from starling.tools.lib.archiver.connections import Connections
from starling.tools.lib.archiver.outside import Now
from starling.tools.lib.archiver.starting import Host, Settings, start_recorder
from starling.tools.lib.archives.points import Point, ShardPoint
from starling.tools.lib.client.connection import NO_AUTH, Address
from starling.tools.lib.errors import AdminError
from starling.tools.lib.files.spool import Spool
from starling.tools.lib.nodes.layout import Nodes
from starling.tools.lib.storage.retries import Retrying
from starling.tools.sim.history.archive.storage import Remote, Storage
from starling.tools.sim.history.archive.threads import ThreadedProcess
from starling.tools.sim.history.state import RunState

HOST = "10.9.9.6"
_TICK_S = 0.02
_RESTART_MS = 300
_ASKED = "simulated-asked-us"
"""A setting that a restore ignores. It carries the true start of a reading into the archive."""


class Taken(NamedTuple):
    """The true times of a point's first request, and of its last reading."""

    time_us: int
    last_us: int
    may_be_misdated: bool


@dataclass
class Distortions:
    """What the archiver perceives wrongly at present."""

    clocks_ms: dict[str, int] = field(default_factory=dict)
    """The error of each machine's clock, by its address."""
    late_until_ms: dict[str, int] = field(default_factory=dict)
    """Until when each node's answers are held up."""


def asked_us(shard: ShardPoint) -> int:
    return int(shard.state.settings[_ASKED])


def identity_of(point: Point) -> tuple[int, int, int]:
    """After a crash, the serials of the points that were not stored are used again."""
    return point.serial, point.uptime_ms, point.time_ms


class Archiver:
    """Restarts the process whenever it has ended, as an init system would."""

    def __init__(self, state: RunState, storage: Storage) -> None:
        self.distortions = Distortions()
        self.taken: dict[tuple[int, int, int], Taken] = {}
        self.last_message = ""
        self._state, self._storage = state, storage
        self._random = rng = state.random("archiver")
        self._interval_ms = rng.choice((100, 200, 300))
        self.keep_ms = rng.choice((1500, 2500, 4000, 3_600_000))
        self._is_stopping = self._is_closed = self._has_point = self._may_be_misled = False
        self._process: ThreadedProcess | None = None

    def start(self) -> None:
        if not (self._is_closed or (self._process and self._process.alive)):
            self._is_stopping = self._has_point = self._may_be_misled = False
            self._process = ThreadedProcess(self._state.cluster, HOST, self._main)

    def kill(self, downtime_ms: int) -> None:
        if self._process is not None:
            self._process.kill()
        self._state.later(downtime_ms, self.start)

    def terminate(self) -> None:
        self._is_stopping = True

    def pause(self, duration_ms: int) -> None:
        if self._process is not None:
            self._process.pause(duration_ms)

    def close(self) -> None:
        self._is_closed = True
        self.kill(0)

    def _say(self, text: str) -> None:
        self.last_message = text
        self._state.detail("archiver", text)

    def _main(self, process: ThreadedProcess) -> None:
        try:
            self._record(process)
        except (AdminError, OSError) as error:
            self._say(f"exits: {error}")
        self._state.later(_RESTART_MS, self.start)

    def _record(self, process: ThreadedProcess) -> None:
        """Corresponds to tools/archive/process.py."""
        state, rng, now = self._state, self._random, Now()
        nodes = Nodes(rng.choice(state.members() or state.cluster.hosts).address, NO_AUTH, self._say)
        connections = _Connections(
            nodes, process, lambda: rng.randbytes(6).hex(), self._say, state, self.distortions
        )
        location = Retrying(Remote(state, self._storage, process.sleep), process.sleep)
        with closing(Spool()) as spool:
            host = Host(connections, spool, process.map, process.wait_for_all, self._read_clocks)
            recorder = start_recorder(host, Settings(location, self._interval_ms, self.keep_ms), now)
            with closing(recorder):
                while not recorder.is_finished:
                    self._read_clocks(now)
                    recorder.is_stopping, before = self._is_stopping, recorder.last_point
                    recorder.tick()
                    self._may_be_misled |= not self._has_point and len(self.distortions.clocks_ms) > 1
                    if (point := recorder.last_point) is not None and point is not before:
                        self._note(point, recorder.last_point_ms, connections.read_us)
                    process.wait(partial(_has_news, process, process.finished), _TICK_S)

    def _read_clocks(self, now: Now) -> None:
        now.monotonic_ms = self._state.now_ms
        now.wall_ms = now.monotonic_ms + self.distortions.clocks_ms.get(HOST, 0)

    def _note(self, point: Point, point_ms: int, read_us: int) -> None:
        state = self._state
        self._has_point |= not point.problem
        last_us = max(point_ms * 1000 + 999, read_us)
        self.taken[identity_of(point)] = Taken(point_ms * 1000, last_us, self._may_be_misled)
        if state.timeline is not None:
            shards = (
                f"{each.address}{' stale' * each.is_stale} at {each.state.offset} {each.state.slots}"
                for each in point.shards
            )
            state.detail("archiver", f"point {point.serial}: {point.problem or ', '.join(shards)}")


def _has_news(process: ThreadedProcess, finished: int) -> bool:
    return process.finished != finished


class _Connections(Connections):
    def __init__(
        self,
        nodes: Nodes,
        process: ThreadedProcess,
        token: Callable[[], str],
        say: Callable[[str], None],
        state: RunState,
        distortions: Distortions,
    ) -> None:
        super().__init__(nodes, process.spawn, token, say)
        self._process, self._run, self._distortions = process, state, distortions
        self.read_us = 0

    def _read_node(self, address: Address, lag: int | str) -> NodeState:
        simulation, distortions = self._run.cluster.simulation, self._distortions
        began_us = simulation.now_us
        found = super()._read_node(address, lag)
        found.settings[_ASKED], self.read_us = str(began_us), simulation.now_us
        found.clock_ms += distortions.clocks_ms.get(address[0], 0)
        self._process.sleep((distortions.late_until_ms.get(address[0], 0) - simulation.now_ms) / 1000)
        return found
