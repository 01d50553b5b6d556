"""Simulated servers whose shared state the tests edit directly, with entries that mean nothing to them."""

from __future__ import annotations

from itertools import count

from starling.cluster.core.data.shared_io import EditShared, SharedAnswered
from starling.tools.sim.nodes.cluster import SimCluster
from tests.cluster.core.discovery.seeded import Seeded, core

KIND = 200
FILE = "nodes.conf.shared"
UNSHARDED = {"cluster_unsharded": "yes", "cluster_replicas": "2"}


class Sharing(Seeded):
    """`drops(host, message)` says which bus messages a host does not receive."""

    def __init__(self, *, unsharded=True, **settings):
        defaults = {
            "cluster_seeds": "10.0.0.1:7000 10.0.0.2:7000 10.0.0.3:7000",
            "cluster_settle_ms": "300",
            "cluster_node_timeout": "2000",
            "repl_diskless_sync_delay": "0",
        }
        defaults |= UNSHARDED if unsharded else {"cluster_shards": "3"}
        SimCluster.__init__(self, 1, 3 if unsharded else 6, **defaults | settings)
        self.drops = lambda _host, _message: False
        self.answers, self._ids = {}, count(1)
        for host in self.hosts:
            self._connect(host)
        self.until(lambda: all(core(host).autopilot.state == "stable" for host in self.hosts), 20_000)

    def _connect(self, host):
        receive, apply = core(host).receive, host.node.cluster.shared.execute

        def on_effect(effect):
            if isinstance(effect, SharedAnswered):
                self.answers[effect.request_id] = effect
            else:
                apply(effect)

        host.node.cluster.shared.execute = on_effect
        core(host).receive = lambda *args: self.drops(host, args[-1]) or receive(*args)

    def start(self, *hosts):
        for host in hosts:
            host.start()
            self._connect(host)

    def roles(self):
        """Returns the running hosts, the coordinator first."""
        return sorted(self.alive(), key=lambda host: not core(host).autopilot.is_coordinator)

    def submit(self, host, name, value):
        command = EditShared(next(self._ids), (core(host).shared.content.edit(KIND, name, value),))
        core(host).execute(host.world.now_ms(), command)
        host.node.after_requests()
        return command.request_id

    def answer(self, request_id):
        self.until(lambda: request_id in self.answers, 10_000)
        return self.answers[request_id]

    def put(self, name, value, via=None):
        answer = self.answer(self.submit(via or self.roles()[-1], name, value))
        assert answer.error == ""
        return answer

    def until_all_have(self, name, value):
        self.until(
            lambda: all(is_current(each) and held(each, name) == value for each in self.alive()), 30_000
        )


def held(host, name):
    return core(host).shared.content.get(KIND, name).value


def is_current(host):
    return core(host).shared.is_current
