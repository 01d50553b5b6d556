"""The actions that `starling top` can run on a node. Each comes with a confirmation question."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import closing
from typing import NamedTuple

import psutil

from starling.tools.lib.errors import AdminError
from starling.tools.lib.health.fitness import BUILDS_INDEXES, builds_indexes
from starling.tools.lib.live.monitor import ClusterMonitor
from starling.tools.lib.live.processes import Process, is_paused, paused_process_at
from starling.tools.lib.nodes.topology import Member

_AGREE_TIMEOUT_S = 10.0
"""A change to the autopilot is answered only after the primaries have agreed on it."""


class Action(NamedTuple):
    """An operation on a node, such as a kill or a failover, together with its confirmation question.

    `run` performs the operation. It waits for at most one reply from a node, and can raise AdminError.
    """

    question: str
    run: Callable[[], None]


def failover(monitor: ClusterMonitor, member: Member) -> Action:
    """Returns an action that sends CLUSTER FAILOVER to `member` if it is a replica, or to its best replica
    if it is a primary.

    Raises AdminError if a primary has no healthy replica.
    """
    replica = member
    if member.is_primary:
        ready = [one for one in monitor.members if one.primary_id == member.id]
        ready = [one for one in ready if monitor.state(one) == "ok"]
        if not ready:
            raise AdminError(f"{monitor.name(member)} has no replica that could take over")
        built = [one for one in ready if not builds_indexes(monitor.of(one).fields)]
        replica = max(built or ready, key=lambda one: monitor.of(one).number("slave_repl_offset"))

    def run() -> None:
        with closing(monitor.client(replica)) as client:
            client.call("CLUSTER", "FAILOVER")

    warning = f" It {BUILDS_INDEXES}." if builds_indexes(monitor.of(replica).fields) else ""
    return Action(f"Make {monitor.name(replica)} the primary of its shard?{warning}", run)


def pause(monitor: ClusterMonitor, member: Member) -> Action:
    """Returns an action that sends the node SIGSTOP. Raises AdminError if it is on another machine."""
    process = _process(monitor, member)
    return _signal("Pause", "SIGSTOP", monitor.name(member), process, process.suspend)


def wake(monitor: ClusterMonitor, member: Member) -> Action:
    """Returns an action that sends SIGCONT to the node. Raises AdminError if the node is not a paused process
    on this machine.

    A node that was already paused when we connected cannot report its pid, so its process is looked up by
    port. That lookup could find the wrong process, which is acceptable for SIGCONT but not for a kill.
    """
    process = monitor.of(member).process or paused_process_at(member.address) or _process(monitor, member)
    if not is_paused(process):
        raise AdminError(f"{monitor.name(member)} is not paused")
    return _signal("Wake", "SIGCONT", monitor.name(member), process, process.resume)


def kill(monitor: ClusterMonitor, member: Member) -> Action:
    """Returns an action that sends the node SIGKILL. Raises AdminError if it is on another machine."""
    process = _process(monitor, member)
    return _signal("Kill", "SIGKILL", monitor.name(member), process, process.kill)


def toggle_autopilot(monitor: ClusterMonitor, _member: Member) -> Action:
    """Returns an action that pauses or resumes the autopilot. Raises AdminError if the cluster has none."""
    status = monitor.autopilot
    entry = next((one for one in monitor.members if status and one.id == status.myself), None)
    if status is None or entry is None:
        raise AdminError("this cluster does not manage itself")
    verb = "Resume" if status.paused else "Pause"

    def run() -> None:
        with closing(monitor.client(entry)) as client:
            client.call("CLUSTER", "AUTOPILOT", verb.upper(), timeout_s=_AGREE_TIMEOUT_S)

    return Action(f"{verb} the autopilot?", run)


def _process(monitor: ClusterMonitor, member: Member) -> Process:
    process = monitor.of(member).process
    if process is None or not process.is_running():
        raise AdminError(f"{monitor.name(member)} is not a known process on this machine")
    return process


def _signal(label: str, name: str, node: str, process: Process, send: Callable[[], None]) -> Action:
    def run() -> None:
        try:
            send()
        except psutil.Error as error:
            raise AdminError(f"{node}: {error}") from error

    return Action(f"{label} {node} ({name} to process {process.pid})?", run)
