"""Executes the steps of a chaos scenario, such as `kill` or `partition`, on a cluster and logs each one."""

from __future__ import annotations

import textwrap
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime
from itertools import chain
from typing import Protocol

from starling.tools.faults.membership import Membership
from starling.tools.faults.resharding import Resharding
from starling.tools.faults.scenario import RESHARDS, SAY, Step, Target
from starling.tools.lib.client.waiting import when_loaded
from starling.tools.lib.errors import AdminError
from starling.tools.lib.monitoring.timeline import WIDTH
from starling.tools.lib.nodes.topology import own_view
from starling.tools.testing.cluster import Cluster
from starling.tools.testing.node import TIMEOUT_S, Node
from starling.tools.testing.running import RunningCluster

_POLL_S = 0.1
_ONLY_OWN = (
    "nodes can be added, removed, wiped or reconfigured only in a cluster that was started for this run"
)
_RESTARTS = ("restart-with", "lose-data", "lose-folder")
_FAULTS = ("kill", "pause", "restart", "partition", "failover", "force-failover", *_RESTARTS)


@dataclass(frozen=True)
class CompletedFailover:
    """The ports of the primaries that failed over, and the longest time that slots were not served."""

    ports: Sequence[int]
    took_s: float


class Load(Protocol):
    """The clients that write during a scenario. The `no-gap` step checks how long they stalled."""

    @property
    def longest_gap_s(self) -> float:
        """The longest time that any client went without a successful write."""


class Player:
    """Executes a scenario. `faults` lists the steps with their time of day, to match the nodes' logs."""

    def __init__(
        self, cluster: RunningCluster, output: Callable[[str], None], *, heal_runs_fix: bool = True
    ) -> None:
        self.faults: list[tuple[str, str]] = []
        self.failovers: list[CompletedFailover] = []
        self._cluster = cluster
        self._output = output
        self._heal_runs_fix = heal_runs_fix
        self.resharding = Resharding(cluster, self._note)
        self._membership = Membership(cluster, self._note) if isinstance(cluster, Cluster) else None

    def prepare(self) -> None:
        """Starts the processes for reshard, add-node and del-node early, to spare those steps the delay."""
        self.resharding.tool.prepare()
        if self._membership:
            self._membership.tool.prepare()

    def close(self) -> None:
        """Kills the admin tools that are still running in the background."""
        self.resharding.tool.close()
        if self._membership:
            self._membership.close()

    def _note(self, what: str) -> None:
        self._cluster.event_log.note(what)
        self.log(what)

    def log(self, what: str) -> None:
        """Prints a message with a timestamp."""
        self._output(f"{_time()}  {what}")

    def play(self, step: Step, load: Load) -> None:
        """Executes one step. Raises AdminError if it fails or its wait times out."""
        if step.action == SAY:
            self._output("\n" + textwrap.fill(step.text, WIDTH))
            return
        if step.action == "wait":
            self._wait(step.number)
            return
        sides = [[self._find(target) for target in side] for side in step.sides]
        ports = " | ".join(" ".join(str(node.port) for node in side) for side in sides)
        self.faults.append((_time(), step.text))
        if not step.action.startswith(("wait-", "no-")):
            self.log(f"{step.text} ({ports})" if ports else step.text)
        if step.action == "no-gap":
            if load.longest_gap_s > step.number:
                raise AdminError(f"a client had no successful write for {load.longest_gap_s:.2f} s")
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
                cluster.move_slots(
                    int(step.number), source, others[0] if others else self._smallest_primary(source)
                )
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
                self._expect_no_failover(step.number)
            case "heal":
                self._heal()
            case "kill" | "pause" | "resume" | "restart":
                getattr(sides[0][0], step.action)()
            case "scale":
                cluster.autopilot.scale(int(step.number))
            case "drain" | "undrain":
                getattr(cluster.autopilot, step.action)(sides[0][0])
            case "pause-autopilot" | "resume-autopilot":
                getattr(cluster.autopilot, step.action.removesuffix("-autopilot"))()
            case "wait-stable":
                cluster.autopilot.wait_stable()
            case _:
                self._operate(step, [node for side in sides for node in side])

    def _operate(self, step: Step, nodes: Sequence[Node]) -> None:
        """Executes a step that imitates an administrator, such as a reshard, a failover or CONFIG SET."""
        # A paused node would block this call, and so prolong the faults, for the whole client timeout.
        if step.action not in ("restart-with", "lose-data") and not all(node.is_running for node in nodes):
            raise AdminError("the node is not running")
        match step.action:
            case action if action in RESHARDS:
                target = nodes[1] if nodes[1:] else None
                self.resharding.start(int(step.number), nodes[0], target, action)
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
        self._cluster.event_log.note(f"{' '.join(command)} at {node}")
        when_loaded(lambda: node.admin.call(*command))

    def _restart(self, step: Step, node: Node) -> None:
        self._own().event_log.note(f"{step.text} ({node})")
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

    def _smallest_primary(self, source: Node) -> Node:
        """Returns the other running primary with the fewest slots, or `source` if there is none."""
        views = {node: own_view(node.admin) for node in self._cluster.nodes if node.is_running}
        unfit = [source, *self._cluster.autopilot.spares()]
        others = {node: len(me.slots) for node, me in views.items() if me.is_primary and node not in unfit}
        return min(others, key=others.__getitem__, default=source)

    def _wait(self, seconds: float) -> None:
        """Waits for `seconds`, and records any failover that completes in that time."""
        end_s = time.monotonic() + seconds
        with suppress(AdminError):
            self._wait_failover(seconds)
        time.sleep(max(0.0, end_s - time.monotonic()))

    def _wait_failover(self, timeout_s: float) -> None:
        ports = [node.port for node in self._cluster.pending_failovers()]
        found = CompletedFailover(ports, round(self._cluster.wait_failover(timeout_s), 2))
        self.failovers.append(found)
        self.log(f"failover of {', '.join(map(str, ports))} completed after {found.took_s} s")

    def _replaced(self) -> list[Node]:
        """Returns the primaries that were killed, paused or cut off since the last `heal` step, once earlier
        steps have seen all of them fail over. Until then, returns [].
        """
        lost = [node for node in self._cluster.nodes if node.loss]
        return lost if all(node.loss and node.loss.is_over for node in lost) else []

    def _expect_no_failover(self, seconds: float) -> None:
        if seen := self._replaced():
            raise AdminError(f"unexpected failover of {seen[0]}")
        end_s = time.monotonic() + seconds
        pending = self._cluster.pending_failovers()
        while time.monotonic() < end_s:
            if replaced := [node for node in self._cluster.replaced() if node in pending]:
                raise AdminError(f"unexpected failover of {replaced[0]}")
            time.sleep(_POLL_S)


def _time() -> str:
    return datetime.now().strftime("%H:%M:%S.%f")[:-3]
