"""The kinds `uneven-disks` and `in-flight`, which test writes that only some disks of a shard have yet.

A healthy simulated disk is faster than the network, so other faults rarely strike while a replica is ahead of
its primary's disk.
"""

from __future__ import annotations

from functools import partial

from starling.tools.sim.history.clients import start_burst
from starling.tools.sim.history.faults import Faults
from starling.tools.sim.history.machines import Machine
from starling.tools.sim.history.sickness import set_disk_fault
from starling.tools.sim.history.state import RunState
from starling.tools.sim.history.survival import may_crash, may_disturb

_SYNC_US = (0, 1000, 3000, 10_000)
_ALONE_MS = 1300
"""By then a replica whose disk hangs has left the in-sync set, with `auto`."""
_DOWNTIMES_MS = (10, 200, 2500, 3500)


class InFlight:
    """`state.hits` counts the nodes that were killed with writes on their way to the disk."""

    def __init__(self, state: RunState, faults: Faults) -> None:
        self._state, self._faults = state, faults
        self._random = state.random("in flight")

    def start(self) -> None:
        state, rng = self._state, self._random
        if state.has("uneven-disks", 0.5):
            for host in state.cluster.hosts:
                host.disk.sync_us = rng.choice(_SYNC_US)
            times = {host.host: host.disk.sync_us for host in state.cluster.hosts}
            state.note("FAULT", f"microseconds for each fsync: {times}")
        if state.has("in-flight", 0.4):
            state.repeat(partial(rng.uniform, 100, 3000), self._delay_writes)

    def _delay_writes(self) -> None:
        """Holds up the disk of a primary, those of its replicas, or all of them."""
        state, rng = self._state, self._random
        primaries = [each for each in state.primaries() if state.slots_of(each)]
        if not (primaries and may_disturb(state)):
            return
        primary = rng.choice(primaries)
        replicas = state.replicas_of(primary)
        shard = [primary, *replicas]
        for host in rng.choice(([primary], replicas or shard, shard)):
            if host not in state.failing and may_crash(state, host):
                set_disk_fault(state, host, rng.choice(("slow", "hanging-fsync", "hanging")), 200)
                self._faults.supervisor.repair_after(host, rng.choice((300, 2000)))
        state.later(rng.choice((0, 0, _ALONE_MS)), partial(self._write_and_kill, shard))

    def _write_and_kill(self, shard: list[Machine]) -> None:
        state, rng = self._state, self._random
        for host in state.primaries():
            if host in shard:
                start_burst(state, host)
        victims = rng.choice((shard, shard, shard[:1], shard[1:]))
        state.later(rng.uniform(2, 40), partial(self._kill, victims))
        if rng.random() < 0.3 and not state.is_over:  # The second crash may hit the recovery from the first.
            state.later(rng.uniform(50, 500), partial(self._write_and_kill, shard))

    def _kill(self, victims: list[Machine]) -> None:
        state, rng = self._state, self._random
        for host in victims:
            is_behind = host.node.server.stored.is_behind()
            role = "replica" if host.core.me.is_replica else "primary"
            if may_disturb(state) and self._faults.restart(host, rng.choice(_DOWNTIMES_MS)):
                state.hits[f"unstored write on a {role}"] += is_behind
                self._faults.supervisor.cut_power(host, 0.5)
