"""What can be done to a node: each action comes with the question to ask before."""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple

import psutil

from starling.tools.admin.client import AdminError, show
from starling.tools.admin.topology import Member
from starling.tools.live.monitor import ClusterMonitor
from starling.tools.live.processes import Process, is_paused, paused_process_at


class Action(NamedTuple):
    """`run` does it and returns at once, or after a node's answer. It raises AdminError."""

    question: str
    run: Callable[[], None]


def failover(monitor: ClusterMonitor, member: Member) -> Action:
    """The replica takes over from its primary; of a primary, the replica that has most of its data. Raises
    AdminError when there is none."""
    replica = member
    if member.is_primary:
        ready = [one for one in monitor.members if one.primary_id == member.id]
        ready = [one for one in ready if monitor.state(one) == "ok"]
        if not ready:
            raise AdminError(f"{show(member.address)} has no replica that could take over")
        replica = max(ready, key=lambda one: monitor.of(one).number("slave_repl_offset"))

    def run() -> None:
        client = monitor.client(replica)
        try:
            client.call("CLUSTER", "FAILOVER")
        finally:
            client.close()

    return Action(f"Make {show(replica.address)} the primary of its shard?", run)


def pause(monitor: ClusterMonitor, member: Member) -> Action:
    """SIGSTOP. Raises AdminError, as the next ones do, when the node is no process of this machine."""
    process = _process(monitor, member)
    return _signal("Pause", "SIGSTOP", member, process, process.suspend)


def wake(monitor: ClusterMonitor, member: Member) -> Action:
    """SIGCONT. A node that has been paused all the time cannot say which process it is: it is known by its
    port, which is enough to wake it, but not to kill it."""
    process = monitor.of(member).process or paused_process_at(member.address) or _process(monitor, member)
    if not is_paused(process):
        raise AdminError(f"{show(member.address)} is not paused")
    return _signal("Wake", "SIGCONT", member, process, process.resume)


def kill(monitor: ClusterMonitor, member: Member) -> Action:
    """SIGKILL: nothing is saved, nobody is told."""
    process = _process(monitor, member)
    return _signal("Kill", "SIGKILL", member, process, process.kill)


def _process(monitor: ClusterMonitor, member: Member) -> Process:
    process = monitor.of(member).process
    if process is None or not process.is_running():
        raise AdminError(f"no process of this machine is known to be {show(member.address)}")
    return process


def _signal(verb: str, name: str, member: Member, process: Process, send: Callable[[], None]) -> Action:
    def run() -> None:
        try:
            send()
        except psutil.Error as error:
            raise AdminError(f"{show(member.address)}: {error}") from error

    return Action(f"{verb} {show(member.address)} ({name} to process {process.pid})?", run)
