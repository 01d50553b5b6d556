"""The kind `mixed-settings`: nodes have differing timeouts and failover settings, which change midway."""

from __future__ import annotations

from starling.tools.sim.history.state import NODE_TIMEOUT_MS, RunState, core_of
from starling.tools.sim.nodes.cluster import SimHost

_TIMEOUT = "cluster-node-timeout"
_VALUES = {
    _TIMEOUT: (NODE_TIMEOUT_MS // 2, NODE_TIMEOUT_MS, 4 * NODE_TIMEOUT_MS),
    "cluster-fast-failover": ("yes", "no"),
    "cluster-write-acks-timeout-ms": (300, 1000),
    "cluster-require-full-coverage": ("yes", "no"),
    "cluster-allow-reads-when-down": ("yes", "no"),
    "repl-diskless-sync": ("yes", "no"),
    "repl-diskless-load": ("disabled", "swapdb"),
}


class MixedSettings:
    """Gives one group of nodes one value of a directive, and at times the other nodes another."""

    def __init__(self, state: RunState) -> None:
        self._state = state
        self._random = state.random("settings")

    def start(self) -> None:
        for name in _VALUES:
            if name == _TIMEOUT or self._random.random() < 0.5:
                self._change(name)
        self._state.later(self._random.uniform(200, 2500), self._change_repeatedly)

    def _change_repeatedly(self) -> None:
        if not self._state.is_over:
            self._change(self._random.choice((_TIMEOUT, _TIMEOUT, *_VALUES)))
            self._state.later(self._random.uniform(200, 2500), self._change_repeatedly)

    def _change(self, name: str) -> None:
        rng, hosts = self._random, self._state.cluster.hosts
        primaries = [host for host in hosts if core_of(host).me.owned] or hosts
        group = rng.choice((primaries, [rng.choice(primaries)], rng.sample(hosts, len(hosts) // 2)))
        groups = [group, [host for host in hosts if host not in group]]
        values = rng.sample(_VALUES[name], 2)
        if name == _TIMEOUT and rng.random() < 0.7:
            # If most nodes have the long timeout, the run ends before any failover.
            values.sort(key=_VALUES[name].index, reverse=True)
        for each, value in zip(groups, values, strict=True):
            if rng.random() < 0.8:
                self._set(each, name, str(value))

    def _set(self, hosts: list[SimHost], name: str, value: str) -> None:
        self._state.note("ADMIN", f"CONFIG SET {name} {value} at {[host.host for host in hosts]}")
        survives_restart = self._random.random() < 0.7
        for host in hosts:
            self._state.cluster.send(host.host, "CONFIG", "SET", name, value)
            if survives_restart:
                host.settings[name.replace("-", "_")] = value
