"""Inspects and steers the autopilot of a self-managing cluster, as `cluster.autopilot`."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager, suppress

from starling.protocol.spread import parse_spread
from starling.tools.lib.autopilot.control import Control
from starling.tools.lib.client.connection import Access, ServerError, UnreachableError
from starling.tools.lib.client.waiting import wait_until
from starling.tools.lib.errors import AdminError
from starling.tools.lib.health.autopilot_status import AutopilotStatus, UnsupportedError, read_status
from starling.tools.testing.node import TIMEOUT_S, MisuseError, Node

STABLE_TIMEOUT_S = 120.0
"""A new shape takes many steps, each of which may sync a replica or migrate slots."""


class Autopilot:
    """The methods that change something return once the cluster has agreed on the change, and raise
    AdminError if it refuses. They raise ValueError if the cluster does not manage itself.

    `reachable` returns the nodes that may be asked, and `note` adds a line to the test's event log.
    """

    def __init__(
        self, reachable: Callable[[], Sequence[Node]], access: Access, note: Callable[[str], None]
    ) -> None:
        self._reachable = reachable
        self._access = access
        self._note = note

    def status(self) -> AutopilotStatus:
        """Returns CLUSTER AUTOPILOT STATUS of the best-informed node. Its state is "off" on any server that
        does not manage the cluster.
        """
        found = [status for _, status in self._statuses()]
        return max(found, key=_rank, default=AutopilotStatus())

    def _statuses(self) -> Iterator[tuple[Node, AutopilotStatus]]:
        for node in self._reachable():
            try:
                status = read_status(node.admin, with_members=True)
            except UnsupportedError:
                return
            except UnreachableError, ServerError:
                continue
            yield node, status
            if not status.is_managed and len(status.members) > 1:
                return  # One member's answer is enough for a cluster that is managed by hand.

    @property
    def is_on(self) -> bool:
        """Whether the cluster manages itself."""
        return any(status.is_managed for _, status in self._statuses())

    def coordinator(self) -> Node:
        """Returns the coordinator. If there is none, it waits for one to be elected."""
        self._require_on()
        found: list[tuple[int, Node]] = []

        def missing() -> str:
            found.extend((one.term, node) for node, one in self._statuses() if one.coordinator == one.myself)
            return "" if found else "none of the reachable nodes is the coordinator"

        wait_until("a coordinator", missing, TIMEOUT_S)
        return max(found, key=lambda each: each[0])[1]

    def spares(self) -> list[Node]:
        """Returns the reachable nodes that belong to no shard, including drained ones."""
        return [
            node
            for node, status in self._statuses()
            if status.is_managed and (me := status.member(status.myself)) and me.role == "spare"
        ]

    def scale(
        self, shards: int | None = None, replicas: int | None = None, *, spread: str | int | None = None
    ) -> None:
        """Changes the wanted number of shards, or of replicas in each.

        To grow from one shard, `spread` names the databases that are to use all shards: 1, "1,2" or "all".
        """
        databases = None if spread is None else parse_spread(str(spread))
        wanted = {"shards": shards, "replicas": replicas}
        text = " and ".join(f"{count} {name}" for name, count in wanted.items() if count is not None)
        if not text:
            raise MisuseError("pass shards, replicas or both")
        with self._control(f"scale to {text}") as control:
            control.scale(shards=shards, replicas=replicas, spread=databases)

    def drain(self, node: Node) -> None:
        """Has the cluster take a node out of its shard, and not use it again."""
        node_id = self._id_of(node)
        with self._control(f"drain {node}") as control:
            control.drain(node_id)

    def undrain(self, node: Node) -> None:
        node_id = self._id_of(node)
        with self._control(f"undrain {node}") as control:
            control.undrain(node_id)

    def pause(self) -> None:
        """Keeps the autopilot from starting further steps. Failovers still happen."""
        with self._control("pause the autopilot") as control:
            control.pause()

    def resume(self) -> None:
        with self._control("resume the autopilot") as control:
            control.resume()

    def wait_stable(self, timeout_s: float = STABLE_TIMEOUT_S) -> None:
        """Waits until the cluster has its shape, and the autopilot has nothing left to do."""
        self._require_on()
        self.wait_until("the cluster to become stable", lambda status: status.is_stable, timeout_s)

    def wait_idle(self) -> None:
        """Waits until no step is running: the cluster is stable, is paused, or waits for something."""
        self.wait_until("the autopilot's steps to end", lambda one: one.is_current and one.state != "working")

    def wait_until(
        self, what: str, holds: Callable[[AutopilotStatus], bool], timeout_s: float = STABLE_TIMEOUT_S
    ) -> None:
        """Waits until the status satisfies `holds`. A timeout quotes the step or the reason for a wait."""
        wait_until(what, lambda: "" if holds(status := self.status()) else status.summary, timeout_s)

    def _id_of(self, node: Node) -> str:
        self._require_on()
        with suppress(UnreachableError):
            if node.is_running:
                return node.admin.text("CLUSTER", "MYID")
        for member in self.status().members:
            if member.port == node.port:
                return member.id
        raise AdminError(f"{node} is not a member of the cluster")

    def _require_on(self) -> None:
        if not self.is_on:
            raise MisuseError("this cluster does not manage itself: start it with the option `managed`")

    @contextmanager
    def _control(self, what: str) -> Iterator[Control]:
        self._require_on()
        self._note(what)
        entry, _ = max(self._statuses(), key=lambda each: _rank(each[1]))
        with closing(Control(entry.admin.address, self._access, timeout_s=TIMEOUT_S)) as control:
            yield control


def _rank(status: AutopilotStatus) -> tuple[bool, int, int, bool]:
    return status.is_managed, status.revision, status.term, status.coordinator == status.myself
