"""Faults that leave a node running, but unable to do its work."""

from __future__ import annotations

import random
from functools import partial
from typing import get_args

from starling.tools.sim.history.clients import HistoryClient
from starling.tools.sim.history.machines import READER_HOST
from starling.tools.sim.history.state import RunState
from starling.tools.sim.nodes.cluster import SimHost
from starling.tools.sim.nodes.disk import DiskFault

DURATIONS_MS = (300, 1500, 3000)
"""How long a node is sick among other faults."""
SLOW_DURATIONS_MS = (3000, 6000, 9000)


def break_disk(state: RunState, host: SimHost, rng: random.Random) -> None:
    """Gives a node's disk a random fault, until repair_disk()."""
    fault = rng.choice((None, None, *get_args(DiskFault)))
    set_disk_fault(state, host, fault, rng.choice((40, 200, 3000)))
    if fault is None or rng.random() < 0.5:
        _save(state, host)


def slow_down_disk(state: RunState, host: SimHost, rng: random.Random) -> None:
    set_disk_fault(state, host, "slow", rng.choice((300, 500, 900)))


def flap_disk(state: RunState, host: SimHost, _: random.Random) -> None:
    """Stalls a node's fsyncs for 1.5 s of every 2 s, until repair_disk()."""

    def turn(before: DiskFault, after: DiskFault, duration_ms: int) -> None:
        if host.disk.fault == before and host.disk.slow_ms == 0:
            host.disk.fault = after
            state.later(duration_ms, partial(turn, after, before, 2000 - duration_ms))

    state.note("FAULT", f"disk of {host.host} flaps")
    host.disk.fault, host.disk.slow_ms = "slow", 0
    turn("slow", "hanging-fsync", 1500)


def set_disk_fault(state: RunState, host: SimHost, fault: DiskFault | None, slow_ms: int) -> None:
    """Without a `fault`, the disk has space for the AOF and nodes.conf, but not for a snapshot."""
    host.disk.fault, host.disk.slow_ms = fault, slow_ms
    if fault is None:
        state.note("FAULT", f"BGSAVE fails at {host.host}")
        host.disk.errors.fail("ENOSPC", ["child"])
    else:
        state.note("FAULT", f"disk of {host.host}: {fault}" + f" ({slow_ms} ms)" * (fault == "slow"))


def fail_snapshots(state: RunState, host: SimHost) -> None:
    set_disk_fault(state, host, None, 0)
    _save(state, host)


def _save(state: RunState, host: SimHost) -> None:
    # Only a node with a save point refuses writes after a failed snapshot.
    if host.node.options.cluster_sick_failover:
        state.cluster.send(host.host, "CONFIG", "SET", "save", "3600 1")
    state.cluster.send(host.host, "BGSAVE")


def repeat_failed_saves(state: RunState) -> None:
    """As in Redis, a failed snapshot stops writes until the next one, unless cluster-sick-failover is set."""
    for host in state.running():
        node = host.node
        is_waiting = node.server.save_failed and node.options.save and not node.options.cluster_sick_failover
        if is_waiting and host not in state.failing:
            state.cluster.send(host.host, "BGSAVE")


def fail_system_calls(state: RunState, host: SimHost, rng: random.Random) -> None:
    """Makes a node's system calls fail, until repair_disk()."""
    error, probability = rng.choice(("EMFILE", "ENOSPC", "EIO", "ENOMEM")), rng.choice((0.1, 0.5, 1.0))
    state.note("FAULT", f"{error} at {host.host}, with probability {probability}")
    host.disk.errors.fail(error, probability=probability, seed=rng.getrandbits(32))


def hang_resolver(state: RunState, lookup_ms: int = 20_000) -> None:
    state.note("FAULT", f"lookups take {lookup_ms} ms")
    state.cluster.network.lookup_ms = lookup_ms


def repair_disk(host: SimHost) -> None:
    host.disk.fault = None
    host.disk.errors.clear()


def unwell(state: RunState) -> str:
    """Describes a node that is still sick, or on probation, or returns ""."""
    for host in state.members():
        server = host.node.server
        if server.save_failed or server.scripting.is_suspended or host.core.me.health:
            return f"{host.host} has not recovered: {host.core.me.health.label}"
    return ""


def start_stuck_script(state: RunState, primary: SimHost, duration_ms: int) -> None:
    """Has a client send a script that writes and then loops. Its write is checked like any other."""
    if slots := state.slots_of(primary):
        state.note("FAULT", f"a script loops for {duration_ms} ms at {primary.host}")
        state.spawn(HistoryClient(state).write_and_loop, primary, slots[0], duration_ms, host=READER_HOST)
