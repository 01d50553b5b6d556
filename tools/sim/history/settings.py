"""The kinds `mixed-settings` and `config-set`: nodes have differing settings, which change midway."""

from __future__ import annotations

import random

from starling.tools.sim.history.machines import Machine
from starling.tools.sim.history.state import NODE_TIMEOUT_MS, RunState

_TIMEOUT = "cluster-node-timeout"
_STALE_READS = "cluster-allow-reads-when-down"
_VALUES = {
    _TIMEOUT: (NODE_TIMEOUT_MS // 2, NODE_TIMEOUT_MS, 4 * NODE_TIMEOUT_MS),
    "cluster-fast-failover": ("yes", "no"),
    "cluster-write-acks-timeout-ms": (300, 1000),
    "cluster-require-full-coverage": ("yes", "no"),
    _STALE_READS: ("yes", "no"),
    "repl-diskless-sync": ("yes", "no"),
    "repl-diskless-load": ("disabled", "swapdb"),
}
_REPLICATION_COMMANDS = (
    "CONFIG SET repl-backlog-size 16384",
    "CONFIG SET repl-diskless-sync no",
    "CONFIG SET repl-diskless-load swapdb",
    "CONFIG SET repl-diskless-load on-empty-db",
    "CONFIG SET cluster-write-acks-timeout-ms 300",
    "CONFIG SET cluster-allow-replica-migration no",
    "CONFIG SET cluster-fast-failover no",
    "CONFIG SET cluster-fast-failover yes",
    "BGREWRITEAOF",
)
_PERSISTENCE_COMMANDS = (
    "CONFIG SET appendonly yes",
    "CONFIG SET appendonly no",
    "CONFIG SET appendfsync always",
    "CONFIG SET appendfsync everysec",
    "CONFIG SET appendonly yes appendfsync always",
)


def config_set(state: RunState, rng: random.Random) -> None:
    """Changes a random replication or persistence setting on a random node."""
    command = rng.choice(_REPLICATION_COMMANDS + (() if state.any_crash else _PERSISTENCE_COMMANDS))
    machine = rng.choice(state.machines())
    state.note("ADMIN", f"{command} at", [machine])
    state.cluster.send(machine.host, *command.split())


class MixedSettings:
    """Gives one group of nodes one value of a directive, and at times the other nodes another."""

    def __init__(self, state: RunState) -> None:
        self._state = state
        self._random = state.random("settings")

    def start(self) -> None:
        for name in _VALUES:
            if name == _TIMEOUT or self._random.random() < 0.5:
                self._change(name)
        rng, names = self._random, (_TIMEOUT, _TIMEOUT, *_VALUES)
        self._state.repeat(lambda: rng.uniform(200, 2500), lambda: self._change(rng.choice(names)))

    def _change(self, name: str) -> None:
        rng, hosts = self._random, self._state.cluster.hosts
        if name == _STALE_READS and self._state.cluster.acknowledges_alone:
            return  # With `auto`, this directive asks for reads that are not linearizable.
        primaries = [host for host in hosts if host.core.me.owned] or hosts
        group = rng.choice((primaries, [rng.choice(primaries)], rng.sample(hosts, len(hosts) // 2)))
        groups = [group, [host for host in hosts if host not in group]]
        values = rng.sample(_VALUES[name], 2)
        if name == _TIMEOUT and rng.random() < 0.7:
            # If most nodes have the long timeout, the run ends before any failover.
            values.sort(key=_VALUES[name].index, reverse=True)
        for each, value in zip(groups, values, strict=True):
            if rng.random() < 0.8:
                self._set(each, name, str(value))

    def _set(self, hosts: list[Machine], name: str, value: str) -> None:
        self._state.note("ADMIN", f"CONFIG SET {name} {value} at {[host.host for host in hosts]}")
        survives_restart = self._random.random() < 0.7
        for host in hosts:
            host.configure(name, value, survives_restart=survives_restart)
