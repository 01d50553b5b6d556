"""A self-managing cluster whose nodes each have their own disk, and what it must keep through a power cut."""

from __future__ import annotations

import os
import signal
import time
from collections.abc import Collection, Iterator
from contextlib import closing, contextmanager, suppress
from functools import partial
from pathlib import Path

import psutil
from redis.backoff import ConstantBackoff, NoBackoff
from redis.retry import Retry

from starling.testing import Cluster, Node
from starling.tools.cli import main
from starling.tools.faults.durability import default_durability
from starling.tools.lib.client.connection import show
from starling.tools.lib.client.waiting import when_loaded
from starling.tools.lib.local.node_dir import NodeDir
from starling.tools.lib.nodes.replicas import in_sync_replicas
from starling.tools.lib.nodes.topology import own_view
from starling.tools.testing.writes import Writes
from tests.power.disk import Disk
from tests.power.readers import Readers
from tests.support.waiting import until

TIMEOUT_S = 120.0
SHAPES = {"unsharded": {"unsharded": True}, "sharded": {"managed": True, "replicas": 1}}
_DIRECTIVES = {**default_durability(), "enable-debug-command": "yes"}
_OLD_DATA = {f"{{{number % 50}}}:{number}": b"%d," % number * 50 for number in range(1000)}
"""Written before the first cut. It also makes saves and syncs last long enough to be interrupted."""


def suspend(pids: Collection[int]) -> None:
    """Stops these nodes and their children. Each node leads a process group."""
    until("the process groups", lambda: all(os.getpgid(pid) == pid for pid in pids))
    for pid in pids:
        os.killpg(pid, signal.SIGSTOP)
    # A signal takes effect only after a running fsync.
    until("the nodes to stop", lambda: all(_has_stopped(each) for pid in pids for each in _family(pid)))


def _family(pid: int) -> list[psutil.Process]:
    return [process := psutil.Process(pid), *process.children()]


def _has_stopped(process: psutil.Process) -> bool:
    try:
        return process.status() in (psutil.STATUS_STOPPED, psutil.STATUS_ZOMBIE)
    except psutil.NoSuchProcess:
        return True


class PoweredCluster(Cluster):
    """The logs are not on the nodes' disks, so they show what happened up to a cut."""

    def __init__(self, folder: Path, filesystem: str, shape: str, **options) -> None:
        super().__init__(folder, node_timeout_ms=2000, **SHAPES[shape] | _DIRECTIVES | options)
        self.users: set[bytes] = set()
        """The shared users whose creation was answered."""
        self.acknowledged = self.reads = 0
        self.needs_fix = False
        """Whether the cut has interrupted a key-by-key move, which leaves its slot open as on Redis."""
        self._filesystem = filesystem
        self._disks: dict[Node, Disk] = {}
        self._off: list[Node] = []
        self._earlier_writes: Writes | None = None

    def start(self) -> None:
        try:
            for node in self.nodes:
                self._disks[node] = Disk(self._dir(node).folder / "disk", self._filesystem)
                node.settings["dir"] = str(self._disks[node].path)
            super().start()
            self._ids = self._node_ids()
            self._wait_for_all_copies()
            with closing(self.cluster_client()) as client:
                client.mset_nonatomic(_OLD_DATA)
        except BaseException:
            self.stop()
            raise

    def stop(self) -> None:
        self._kill(self.nodes)
        super().stop()
        while self._disks:
            self._disks.popitem()[1].close()

    def _dir(self, node: Node) -> NodeDir:
        return NodeDir(self.folder / str(node.port), node.port)

    def _kill(self, nodes: Collection[Node]) -> None:
        for node in nodes:
            if pid := self._dir(node).pid():
                with suppress(ProcessLookupError):
                    os.killpg(pid, signal.SIGKILL)
            node.end()

    def cut(self, *nodes: Node) -> None:
        """Cuts the power of these nodes together. Like dead machines, they do not close their connections."""
        running = [node for node in nodes if node not in self._off]
        suspend([int(self._dir(node).pidfile.read_text()) for node in running])
        self.event_log.note(f"cut the power of {running}")
        for node in running:
            self._disks[node].cut()
        self._off += running

    def power_on(self, *nodes: Node) -> None:
        """Starts those of the nodes that are off, without waiting for them."""
        starting = [node for node in nodes if node in self._off]
        self._kill(starting)
        for node in starting:
            self._disks[node].power_on()
            self._off.remove(node)
            self.event_log.note(f"power on {node}")
            node.start()

    @contextmanager
    def until_logged(self, text: str, timeout_s: float = TIMEOUT_S) -> Iterator[list[Node]]:
        """After the block, waits until a node has logged the text since its start. The list then has those
        nodes, or none after a timeout. It polls every millisecond, because the moment passes quickly.
        """
        sizes = {node: self._dir(node).log.stat().st_size for node in self.nodes}
        found: list[Node] = []
        yield found
        deadline_s = time.monotonic() + timeout_s
        while not found and time.monotonic() < deadline_s:
            time.sleep(0.001)
            for node, size in sizes.items():
                with self._dir(node).log.open("rb") as log:
                    log.seek(size)
                    found += [node] * (text.encode() in log.read())

    @contextmanager
    def surviving(self) -> Iterator[None]:
        """Runs a block under load, powers all nodes on, and checks that the cluster has lost nothing."""
        self.event_log.begin()
        # With redis-py's own backoff, a writer would miss the first seconds after a failover.
        connect = partial(self.cluster_client, socket_timeout=0.5, retry=Retry(ConstantBackoff(0.05), 1))
        shards = [own_view(node.admin).slots for node in self.primaries()]
        try:
            with (
                Writes(connect, shards, partial(self.wait_ok, TIMEOUT_S), 0.003) as writes,
                Readers(partial(connect, retry=Retry(NoBackoff(), 0)), shards, TIMEOUT_S) as readers,
            ):
                yield
                self.power_on(*self.nodes)
                assert self._node_ids() == self._ids, "a node has a new id"
                if self.needs_fix:
                    until("the open slot to be fixed", self._fix, TIMEOUT_S)
                self._wait_for_all_copies()
            self._check(writes)
            self.reads += readers.reads
        except BaseException as error:
            error.add_note(f"The logs are in {self.folder}\n{self.event_log.text()}")
            raise

    def _fix(self) -> bool:
        self.wait_ok(TIMEOUT_S)
        self.needs_fix = self.has_open_slots() and main(["fix", show(self.nodes[0].admin.address)]) != 0
        return not self.needs_fix

    def resyncs(self) -> tuple[int, int]:
        """Returns how many partial resyncs and how many full syncs the nodes have begun."""
        logs = "".join(self._dir(node).log.read_text() for node in self.nodes)
        return logs.count("Successful partial resync"), logs.count("Full resync from")

    def _node_ids(self) -> list[str]:
        for node in self.nodes:
            node.wait_until_serving()
        return [when_loaded(partial(node.admin.text, "CLUSTER", "MYID")) for node in self.nodes]

    def _wait_for_all_copies(self) -> None:
        self.wait_ok(TIMEOUT_S)
        self.autopilot.wait_stable()
        wanted = [self.options.replicas] * self.options.shards
        until(
            "all replicas to be in sync",
            lambda: [len(in_sync_replicas(node.admin)) for node in self.primaries()] == wanted,
            TIMEOUT_S,
        )
        self.wait_ok(TIMEOUT_S)

    def _check(self, writes: Writes) -> None:
        assert not writes.lost, f"lost {writes.lost}"
        self.acknowledged += writes.acknowledged
        # A node that recovered badly from the previous cut may have been promoted only now.
        if earlier := self._earlier_writes:
            earlier.check()
            assert not earlier.lost, f"lost {earlier.lost}"
            earlier.clear()
        self._earlier_writes = writes
        with closing(self.cluster_client()) as client:
            assert client.mget_nonatomic(list(_OLD_DATA)) == list(_OLD_DATA.values()), "lost old keys"
        until("the replicas to equal their primaries", self._are_copies_equal)
        for node in self.nodes:
            until(f"the users on {node}", lambda one=node: self.users <= set(one.admin.call("ACL", "USERS")))
            assert "Unhandled error in" not in self._dir(node).log.read_text(), f"see the log of {node}"

    def _are_copies_equal(self) -> bool:
        digests = [node.admin.call("DEBUG", "DIGEST") for node in self.nodes]
        return all(digests.count(each) == self.options.replicas + 1 for each in digests)
