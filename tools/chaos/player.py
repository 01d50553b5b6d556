"""Does to a cluster what the steps of a scenario say, and tells of it."""

from __future__ import annotations

import textwrap
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime
from itertools import chain
from typing import Protocol

from starling.tools.admin.client import AdminError
from starling.tools.admin.timeline import WIDTH
from starling.tools.chaos.membership import Membership
from starling.tools.chaos.resharding import Resharding
from starling.tools.chaos.scenario import RESHARDS, SAY, Step, Target
from starling.tools.testing.cluster import Cluster
from starling.tools.testing.health import ask
from starling.tools.testing.node import TIMEOUT_S, Node
from starling.tools.testing.running import RunningCluster

_POLL_S = 0.1
_ONLY_OWN = (
    "nodes can be added, removed, wiped or given new directives only in a cluster that was started for this"
)
_RESTARTS = ("restart-with", "lose-data", "lose-folder")
_FAULTS = ("kill", "pause", "restart", "partition", "failover", "force-failover", *_RESTARTS)


@dataclass(frozen=True)
class Failover:
    """Others have taken over from the nodes at these ports, so long after each was lost, at worst."""

    ports: Sequence[int]
    took_s: float


class Load(Protocol):
    """Clients that write meanwhile."""

    @property
    def longest_gap_s(self) -> float:
        """For how long one of them got no write through, at worst."""


class Player:
    """`faults` has what was done, each with its time of day, as the nodes' logs have it."""

    def __init__(
        self, cluster: RunningCluster, say: Callable[[str], None], *, heal_runs_fix: bool = True
    ) -> None:
        self.faults: list[tuple[str, str]] = []
        self.failovers: list[Failover] = []
        self._cluster = cluster
        self._say = say
        self._heal_runs_fix = heal_runs_fix
        self.resharding = Resharding(cluster, self._note)
        self._membership = Membership(cluster, self._note) if isinstance(cluster, Cluster) else None

    def prepare(self) -> None:
        """Gets the background tools ready, so that they start working as soon as their step is played."""
        self.resharding.tool.prepare()
        if self._membership:
            self._membership.tool.prepare()

    def close(self) -> None:
        """Ends the tools that still run."""
        self.resharding.tool.close()
        if self._membership:
            self._membership.close()

    def _note(self, what: str) -> None:
        self._cluster.journal.note(what)
        self.tell(what)

    def tell(self, what: str) -> None:
        """Says it with the time."""
        self._say(f"{_time()}  {what}")

    def play(self, step: Step, load: Load) -> None:
        """Raises AdminError when it does not work, or when what it waits for does not come true."""
        if step.action == SAY:
            self._say("\n" + textwrap.fill(step.text, WIDTH))
            return
        if step.action == "wait":
            self._wait(step.number)
            return
        sides = [[self._find(target) for target in side] for side in step.sides]
        ports = " | ".join(" ".join(str(node.port) for node in side) for side in sides)
        self.faults.append((_time(), step.text))
        if not step.action.startswith(("wait-", "no-")):
            self.tell(f"{step.text} ({ports})" if ports else step.text)
        if step.action == "no-gap":
            if load.longest_gap_s > step.number:
                raise AdminError(f"a client got no write through for {load.longest_gap_s:.2f} s")
        else:
            if step.action in _FAULTS:
                self.resharding.fault_begins()
            self._do(step, sides)

    def _find(self, target: Target) -> Node:
        if target.how != "migration":
            return target.find(self._cluster)
        node = self.resharding.end_of(target.name)
        if node not in self._cluster.nodes:
            raise AdminError(f"{node} is no longer a node of the cluster")
        return node

    def _do(self, step: Step, sides: Sequence[Sequence[Node]]) -> None:
        cluster = self._cluster
        match step.action:
            case "partition":
                cluster.partition(*sides)
            case "delay":
                cluster.delay(step.number)
            case "drop":
                cluster.drop(step.number)
            case "move-slots":
                source, *others = sides[0]
                cluster.move_slots(int(step.number), source, others[0] if others else self._poorest(source))
            case "rebalance":
                cluster.rebalance()
            case "add-node":
                self._own().add_node(*(node for side in sides for node in side))
            case "remove-node":
                self._own().remove_node(sides[0][0])
            case "wait-failover":
                if not self._replaced():
                    self._wait_failover(step.number or TIMEOUT_S)
            case "wait-replicas":
                cluster.wait_replicas(int(step.number), sides[0][0])
            case "wait-ok":
                cluster.wait_ok()
            case "no-failover":
                self._see_no_failover(step.number)
            case "heal":
                self._heal()
            case "kill" | "pause" | "resume" | "restart":
                getattr(sides[0][0], step.action)()
            case _:
                self._operate(step, [node for side in sides for node in side])

    def _operate(self, step: Step, nodes: Sequence[Node]) -> None:
        """The steps that stand for what an operator does."""
        # A paused node would keep us waiting, and the faults in place, for the whole client timeout.
        if step.action not in ("restart-with", "lose-data") and not all(node.is_running for node in nodes):
            raise AdminError("the node is not running")
        match step.action:
            case verb if verb in RESHARDS:
                target = nodes[1] if nodes[1:] else None
                self.resharding.start(int(step.number), nodes[0], target, by_redis_cli=verb != "reshard")
            case "wait-open":
                self.resharding.wait_open()
            case "interrupt":
                self.resharding.tool.kill()
            case "fix":
                self.resharding.fix()
            case "failover":
                self._call(nodes[0], "CLUSTER", "FAILOVER")
            case "force-failover":
                self._call(nodes[0], "CLUSTER", "FAILOVER", "FORCE")
            case "save":
                self._call(nodes[0], "BGSAVE")
            case "config-set":
                self._call(nodes[0], "CONFIG", "SET", *chain(*step.settings.items()))
            case "join":
                self._members().join(nodes[0])
            case "leave":
                self._members().leave()
            case "trim":
                self._members().trim()
            case "lose-folder":
                self._members().wipe(nodes[0])
            case _:
                self._restart(step, nodes[0])

    def _call(self, node: Node, *command: str) -> None:
        self._cluster.journal.note(f"{' '.join(command)} at {node}")
        node.admin.call(*command)

    def _restart(self, step: Step, node: Node) -> None:
        self._own().journal.note(f"{step.text} ({node})")
        node.kill()
        node.settings.update(step.settings)
        if step.action == "lose-data":
            node.delete_data()
        node.restart()

    def _heal(self) -> None:
        self.resharding.faults_end()
        self._cluster.undo_faults()
        if self._membership:
            self._membership.settle()
        self.resharding.tool.finish()
        if self._heal_runs_fix:
            self._cluster.heal()
        else:
            self._cluster.wait_ok()

    def _own(self) -> Cluster:
        if isinstance(self._cluster, Cluster):
            return self._cluster
        raise AdminError(_ONLY_OWN)

    def _members(self) -> Membership:
        if self._membership is None:
            raise AdminError(_ONLY_OWN)
        return self._membership

    def _poorest(self, source: Node) -> Node:
        """The other primary with the fewest slots; the source itself when no other runs."""
        views = {node: ask(node.admin).me for node in self._cluster.nodes if node.is_running}
        others = {node: len(me.slots) for node, me in views.items() if me.is_primary and node is not source}
        return min(others, key=others.__getitem__, default=source)

    def _wait(self, seconds: float) -> None:
        """Sees the failovers that end within this time."""
        end_s = time.monotonic() + seconds
        with suppress(AdminError):
            self._wait_failover(seconds)
        time.sleep(max(0.0, end_s - time.monotonic()))

    def _wait_failover(self, timeout_s: float) -> None:
        ports = [node.port for node in self._cluster.pending_failovers()]
        found = Failover(ports, round(self._cluster.wait_failover(timeout_s), 2))
        self.failovers.append(found)
        self.tell(f"others serve what {', '.join(map(str, ports))} did, after {found.took_s} s")

    def _replaced(self) -> list[Node]:
        """The primaries that were lost since the last `heal`, if an earlier step, such as `wait`, has seen
        others take over from all of them."""
        lost = [node for node in self._cluster.nodes if node.loss]
        return lost if all(node.loss and node.loss.is_over for node in lost) else []

    def _see_no_failover(self, seconds: float) -> None:
        if seen := self._replaced():
            raise AdminError(f"others serve what {seen[0]} did")
        end_s = time.monotonic() + seconds
        awaited = self._cluster.pending_failovers()
        while time.monotonic() < end_s:
            if replaced := [node for node in self._cluster.replaced() if node in awaited]:
                raise AdminError(f"others serve what {replaced[0]} did")
            time.sleep(_POLL_S)


def _time() -> str:
    return datetime.now().strftime("%H:%M:%S.%f")[:-3]
