"""Plays a history on whole nodes in virtual time, and compares the copies of the data."""

from __future__ import annotations

import re
from collections import Counter
from contextlib import suppress
from functools import cache, partial
from random import Random
from unittest.mock import patch

from starling.cluster.node.migration.atomic import snapshot
from starling.cluster.node.migration.atomic.exporting import ExportJob
from starling.cluster.node.server import ServerNode
from starling.cluster.scripting import time_slices
from starling.cluster.server.memory_accounting import Allocated
from starling.cluster.server.migration.tasks import TaskState
from starling.cluster.store import large_streams
from starling.protocol.resp.primitives import encode_command
from starling.tools.sim.clock import Simulation
from starling.tools.sim.nodes.cluster import PORT, NoReplyError, SimCluster, SimHost
from starling.tools.sim.nodes.network import Conditions, Network
from starling.tools.sim.nodes.world import SimDisk, SimWorld
from tests.propagation.contents import LIBRARY, contents, difference
from tests.propagation.histories import MODES, History, Step
from tests.support.fast_path import skipped_checks

KEY_BYTES = 200
TIMEOUT_MS = 60_000
COMMON = {
    "appendonly": "yes",
    "databases": "3",
    "enable_debug_command": "yes",
    "proto_max_bulk_len": "1mb",
    "repl_diskless_sync_delay": "0",
    "maxmemory_policy": "allkeys-lru",
}
BY_MODE = {
    "standalone": {"cluster_enabled": "no"},
    "sharded": {"cluster_require_full_coverage": "no"},
    "unsharded": {
        "cluster_unsharded": "yes",
        "cluster_seeds": " ".join(f"10.0.0.{number}:{PORT}" for number in (1, 2, 3)),
        "cluster_settle_ms": "300",
    },
}
_RESYNCS = {
    "Successful partial resync": "partial resyncs",
    "Reading the backlog": "partial resyncs from the AOF",
    "Full resync from": "full syncs",
}
_TIME = re.compile(rb"@(ms|s)([+-]\d+)")


class Differs(Exception):
    """A copy differs from the original, or could not apply a command."""


class Client:
    """A connection that sends requests without waiting, and checks the fast path after each reply."""

    def __init__(self, host: SimHost, skipped: list[str]) -> None:
        self._host, self._skipped = host, skipped
        self.requests: list[list[bytes]] = []
        self.is_closed = False
        self._link = None
        self._unsent = b""

    def send(self, data: bytes) -> None:
        if self._link is None:
            self._unsent += data
        else:
            self._link.write(data)

    def connected(self, link) -> None:
        self._link = link
        link.write(self._unsent)

    def received(self, _data: bytes) -> None:
        server, address = self._host.node.server, "{}:{}".format(*self._link.local_address)
        for session in server.sessions.values():
            if session.address == address:
                self._skipped += skipped_checks(server, session, *self.requests)

    def closed(self, _reason: str) -> None:
        self.is_closed = True


class Run:
    """A primary with two replicas or, if sharded, two primaries with one each, between which slot 0 moves.

    `counts` has the numbers of requests sent and comparisons made. `succeeded` has names of commands.
    """

    def __init__(self, history: History, counts: Counter[str]) -> None:
        self.counts = counts
        self.succeeded: set[str] = set()
        self.steps_done = 0
        self._history = history
        acks = str(history.seed % 2 if history.mode != "standalone" else 0)
        settings = COMMON | BY_MODE[history.mode] | {"cluster_write_acks": acks} | history.settings
        self._cluster = cluster = SimCluster(history.seed, MODES[history.mode], **settings)
        # Without jitter, removing a step from a failing history hardly changes the timing of the others.
        cluster.network.conditions = Conditions(latency_us=100, jitter_us=0)
        self.simulation, self._hosts = cluster.simulation, cluster.hosts
        alone = {"cluster_enabled": "no", "cluster_unsharded": "no", "cluster_seeds": "", "appendonly": "no"}
        self._outsider = SimHost(cluster, "10.0.1.1", alone)
        self._outsider.node.server.active_expiry = False
        self._primary = self._hosts[0]
        self._clients: dict[tuple[int, SimHost], Client] = {}
        self._skipped: list[str] = []
        self._export: ExportJob | None = None
        self._allows_hand_over = False
        self._handed_over: tuple[int, dict] = 0, {}
        """The time and the source's contents at the start of the latest hand-over."""

    def play(self) -> None:
        """Raises Differs, or TimeoutError if a replica never catches up."""
        may_hand_over = ExportJob._may_hand_over

        def hold_back(export: ExportJob) -> bool:
            self._export = export
            if not (self._allows_hand_over and may_hand_over(export)):
                return False
            self._handed_over = self.simulation.now_ms, contents(export._server, self.simulation.now_ms)
            return True

        # So few keys would move in a moment, and the target would get hardly any of their writes.
        with (
            patch.object(ExportJob, "_may_hand_over", hold_back),
            patch.object(snapshot, "WHOLE_ELEMENTS_MAX", 2),  # Most values are then sent as large ones are.
            patch.object(large_streams, "WHOLE_PENDING_MAX", 1),
            patch.object(time_slices, "SLICE_NS", 0),  # A script takes no virtual time, but must yield.
        ):
            self._form()
            for step in self._history.steps:
                self.steps_done += 1
                getattr(self, step.action)(step)
                assert not self._skipped, self._skipped
            self.simulation.run_for(300)
            self._settle()
            self.compare(Step("compare"))
            for number in range(len(self._hosts)):
                self.compare_aof(Step("compare_aof", number))

    def _form(self) -> None:
        for host in self._hosts:
            host.world.allocated = partial(_allocated, host.node)
        if self._history.mode == "sharded":
            self._cluster.form(2)
        self._settle()
        self._cluster.on_log = lambda _, line: self.counts.update(
            name for text, name in _RESYNCS.items() if text in line
        )

    def _settle(self) -> None:
        """Waits until all nodes but the primaries are replicas that have caught up."""
        replicas = len(self._hosts) - (2 if self._history.mode == "sharded" else 1)

        def is_settled() -> bool:
            return sum(map(self._is_in_sync, self._hosts)) == replicas and any(map(_serves, self._hosts))

        for _ in range(TIMEOUT_MS // 200):
            if self.simulation.run_until(is_settled, 200):
                return
            if self._history.mode == "standalone" and (other := self._target()) is not self._owner():
                self._cluster.send(other.host, "REPLICAOF", self._owner().host, str(PORT))
        raise TimeoutError("A replica does not catch up, or no node serves the keys")

    def _host(self, step: Step) -> SimHost:
        return self._hosts[step.number % len(self._hosts)]

    def _owner(self) -> SimHost:
        """Returns the primary of the keys, or during a failover the last one."""
        self._primary = next(filter(_serves, self._hosts), self._primary)
        return self._primary

    def _target(self) -> SimHost:
        owner = self._owner()
        return next((each for each in self._hosts if each is not owner and not self._source(each)), owner)

    def _source(self, host: SimHost) -> SimHost | None:
        """Returns the node that `host` replicates."""
        address = host.node.replication.primary
        return address and next((each for each in self._hosts if each.host == address[0]), None)

    def _is_in_sync(self, host: SimHost) -> bool:
        source = self._source(host)
        if not source or not (_is_comparable(host) and _is_comparable(source)):
            return False
        ours, theirs = host.node.replication, source.node.replication
        # A replica may not have noticed its primary's restart. IDs do not tell, given DEBUG CHANGE-REPL-ID.
        replicas = source.node.server.primary_side.replicas
        return ours.offset == theirs.offset and any(each.host == host.host for each in replicas)

    # Requests

    def send(self, step: Step) -> None:
        self._send(step.number, self._owner(), step)

    def send_to_node(self, step: Step) -> None:
        self._send(-1, self._host(step), step)

    def _send(self, number: int, host: SimHost, step: Step) -> None:
        client = self._clients.get((number, host))
        if client is None or client.is_closed:
            client = self._clients[number, host] = Client(host, self._skipped)
            self._cluster.connect(host.host, client)
        client.requests = [
            [self._resolve(arg) if arg[:1] == b"@" else arg for arg in each] for each in step.requests
        ]
        client.send(b"".join(map(encode_command, client.requests)))
        self.counts["requests"] += len(step.requests)

    def _resolve(self, arg: bytes) -> bytes:
        if time := _TIME.fullmatch(arg):
            return b"%d" % (self.simulation.now_ms // (1000 if time[1] == b"s" else 1) + int(time[2]))
        if arg in (b"@primary-id", b"@target-id"):
            core = (self._owner() if arg == b"@primary-id" else self._target()).node.core
            return core.me.node_id.encode() if core else arg
        return self._outsider.host.encode() if arg == b"@outsider" else arg

    def wait(self, step: Step) -> None:
        self.simulation.run_for(step.number)

    # Faults and migrations

    def suspend(self, step: Step) -> None:
        """Makes a node lag, so that it applies writes after their TTLs have passed."""
        self._host(step).world.stall(150_000)

    def restart(self, step: Step) -> None:
        """Restarts a node from its files, which after SHUTDOWN SAVE have all its data."""
        self._settle()
        self.shut_down(step)
        self.start_all(step)

    def shut_down(self, step: Step) -> None:
        host = self._host(step)
        self._cluster.send(host.host, "SHUTDOWN", "SAVE")
        while not self.simulation.run_until(lambda: not host.world.alive, 500):
            self._cluster.send(host.host, "SHUTDOWN", "SAVE")

    def kill(self, step: Step) -> None:
        self._host(step).crash()

    def cut_power(self, step: Step) -> None:
        self.kill(step)
        self._host(step).disk.cut_power(Random(self._history.seed + self.steps_done))

    def start_all(self, _step: Step) -> None:
        for host in self._hosts:
            if not host.world.alive:
                self._start(host)
        self._settle()

    def resync(self, step: Step) -> None:
        """Restarts a replica without its data, so that it joins while the clients write."""
        self._settle()
        if self._source(host := self._host(step)):
            host.crash()
            host.disk.contents = {name: data for name, data in host.disk.contents.items() if "nodes" in name}
            self._start(host)

    def _start(self, host: SimHost) -> None:
        self._check_log(host.world)
        source = self._source(host)
        options = self._cluster.options(appendonly="yes" if host.node.options.appendonly else "no")
        # A primary that stopped during FAILOVER already names its replica, which has not taken over.
        if source and host.node.core is None and self._source(source) is not host:
            options.set("replicaof", [source.host, str(PORT)])
        with patch.object(self._cluster, "options", return_value=options):
            host.start()
        host.world.allocated = partial(_allocated, host.node)

    def fail_over(self, step: Step) -> None:
        self._settle()
        if self._history.mode == "standalone":
            self._cluster.send(self._owner().host, "FAILOVER", "TIMEOUT", "200")
        else:
            self._cluster.send(self._host(step).host, "CLUSTER", "FAILOVER")

    def start_migration(self, _step: Step) -> None:
        if self._history.mode == "sharded":
            target = self._target()
            if not any(task.is_running for task in target.node.cluster.migrations.tasks()):
                self._cluster.send(target.host, "FUNCTION", "FLUSH")  # It would keep its own versions.
            self._cluster.send(target.host, "CLUSTER", "MIGRATION", "IMPORT", "0", "0")

    def finish_migration(self, _step: Step) -> None:
        """Compares the source when it stops serving the slot with the target when it owns it."""
        if not self._is_streaming():
            return
        source, target = self._owner(), self._target()
        self._allows_hand_over = True
        is_held = self.simulation.run_until(lambda: bool(source.node.core.slot_map.held_slots), 2000)
        self._allows_hand_over = False
        held_ms, original = self._handed_over
        if is_held and self.simulation.run_until(lambda: bool(target.node.core.me.owned & 1), 2000):
            self._expect_equal("new owner", target, original, _imported(target, original, held_ms))

    def migrate(self, _step: Step) -> None:
        """Copies the keys with MIGRATE, and compares them unless a client writes meanwhile. Keys with a TTL
        are left out, because MIGRATE sends the remaining time.
        """
        source, target = self._owner(), self._outsider
        target.call("FLUSHALL")
        end_ms, offset = self.simulation.now_ms + TIMEOUT_MS, source.node.replication.offset
        found = contents(source.node.server, end_ms)
        original = {name: each for name, each in found.items() if name[0] == 0 and not each["expiry"]}
        keys = (key for _, key in original)
        with suppress(NoReplyError):
            reply = source.call("MIGRATE", target.host, str(PORT), "", "0", "100", "COPY", "KEYS", *keys)
            if reply == b"OK" and source.node.replication.offset == offset:
                found = contents(target.node.server, end_ms)
                self._expect_equal(
                    "MIGRATE target", target, original, {each: found.get(each) for each in original}
                )

    def _is_streaming(self) -> bool:
        export = self._export
        return (
            bool(export) and export._world is self._owner().world and export.task.state is TaskState.STREAMING
        )

    # Comparisons

    def compare(self, _step: Step) -> None:
        """Compares each replica and migration target that has caught up."""
        self.simulation.run_for(1)
        now_ms = self.simulation.now_ms
        described = cache(lambda host: contents(host.node.server, now_ms))
        for host in self._hosts:
            self._check_log(host.world)
            if self._is_in_sync(host):
                self._expect_equal("replica", host, described(self._source(host)), described(host))
        if self._is_streaming() and _is_comparable(self._owner()) and not self._export._lag_bytes():
            target, original = self._target(), described(self._owner())
            # A change of the indexes meanwhile reaches the target with the next offer, or after the last key.
            original = {name: each for name, each in original.items() if name[0] != "search"}
            if any(task.is_running for task in target.node.cluster.migrations.tasks()):
                self._expect_equal("migration target", target, original, _imported(target, original, now_ms))

    def compare_aof(self, step: Step) -> None:
        """Starts another node, two seconds later and with default settings, from a copy of a node's files."""
        self._note_successes()
        host = self._host(step)
        node = host.node
        if not node.persistence.aof.queue.has_base or not _is_comparable(host):
            return
        node.persistence.aof.flush(force=True)
        simulation, disk = Simulation(0), SimDisk()
        simulation.now_us = self.simulation.now_us + 2_000_000
        disk.contents.clock.now_ns = host.disk.contents.clock.now_ns  # A copy is newer than its original.
        disk.contents.update(host.disk.contents)
        world = SimWorld(simulation, Network(simulation), host.host, disk, 0)
        copy, loaded = ServerNode(world, self._cluster.options()), []
        now_ms = simulation.now_ms
        copy.persistence.data_set.load(lambda error: loaded.append(error or contents(copy.server, now_ms)))
        simulation.run_until(lambda: bool(loaded), TIMEOUT_MS)
        self._check_log(world)
        self._expect_equal("AOF", host, contents(node.server, now_ms), loaded[0])

    def _note_successes(self) -> None:
        for name, stats in self._owner().node.server.statistics.commands.items():
            if stats.calls > stats.failed_calls:
                self.succeeded.add(name)

    def _expect_equal(self, kind: str, host: SimHost, original: dict, copy: dict) -> None:
        self.counts[kind] += 1
        if copy != original:
            raise Differs(f"The {kind} on {host.host} differs: {difference(original, copy)}")

    @staticmethod
    def _check_log(world: SimWorld) -> None:
        for line in world.lines:
            if any(
                each in line
                for each in ("Failed to apply", "Skipped FT.", "Internal error", "can't serve it")
            ):
                raise Differs(f"{world.host} logged: {line}")
        world.lines.clear()


def _serves(host: SimHost) -> bool:
    node = host.node
    return (
        host.world.alive
        and node.replication.primary is None
        and (node.core is None or bool(node.core.serving[0]))
    )


def _is_comparable(host: SimHost) -> bool:
    """Returns whether the node's data is that of its replication offset."""
    server, replication = host.node.server, host.node.replication
    is_busy = server.loading or server.scripting.is_suspended
    return not is_busy and (replication.primary is None or server.replica_side.link_up)


def _imported(target: SimHost, original: dict, now_ms: int) -> dict:
    """Returns the contents of a migration's target, without indexes and the libraries that are its own."""
    found = contents(target.node.server, now_ms)
    if target.core.me.owned:  # It keeps the version of a library that it had before this migration.
        found |= {name: original[name] for name in found.keys() & original.keys() if name[0] == LIBRARY}
    return {
        name: each for name, each in found.items() if name[0] not in (LIBRARY, "search") or name in original
    }


def _allocated(node: ServerNode, *, force: bool = False) -> Allocated:
    """Stands in for the allocator, which all simulated nodes share, so that `maxmemory` limits the keys."""
    size = sum(each.fixed_bytes() + KEY_BYTES * each.stored_count() for each in node.server.databases)
    return Allocated(0, size, includes_native_libraries=False)
