"""A simulated unsharded cluster, with shortcuts for its shared state."""

from starling.cluster.node.monitoring.readiness import why_not_ready
from tests.cluster.node.replication.unsharded import Unsharded
from tests.cluster.node.standalone.clients import STANDALONE, Client

OWN_PORT = 7000


def library(result, name="lib", function="f"):
    return (
        f"#!lua name={name}\nredis.register_function('{function}', function() return {result} end)".encode()
    )


def user(host, name):
    return host.node.server.users.get(name.encode())


def codes(host):
    return sorted(host.node.server.scripting.libraries.codes())


def differences(host):
    return {each.key[1].decode(): each.state for each in host.node.cluster.shared.differences()}


class Sharing(Unsharded):
    def __init__(self, count=3, **settings):
        super().__init__(count, standalone_port=str(STANDALONE), **settings)

    def open_client(self, host, port):
        return Client(self, host, port)

    def standalone(self):
        """Returns a relayed client."""
        return self.open_client(next(host for host in self.alive() if host is not self.owner()), STANDALONE)

    def direct(self, host):
        return self.open_client(host, OWN_PORT)

    def share(self, *args):
        return self.direct(self.owner()).call("CLUSTER", "SHARED", *args)

    def values(self, name):
        return [host.node.options.get([name])[name] for host in self.alive()]

    def restart_with(self, *hosts, wipes=False, **changed):
        """Restarts the nodes one by one, with edited directives."""
        self.changed |= {name.replace("_", "-"): value for name, value in changed.items()}
        for host in hosts:
            host.crash()
            if wipes:
                host.disk.contents.clear()
            self.rejoin(host)

    def rejoin(self, host):
        self.restart(host)
        self.settle()
        self.until(lambda: host in self.voters() and None not in self.voters(), 60_000)
        self.until(lambda: not why_not_ready(host.node.server), 1000)

    def use_acl_file(self, text):
        for host in self.hosts:
            host.disk.contents["users.acl"] = text
        self.restart_with(*self.hosts, aclfile="users.acl")

    def fail_over(self):
        old = self.owner()
        old.crash()
        self.until(lambda: any(host.node.core.me.owned for host in self.alive()), 30_000)
        old.start()
        self.settle()

    def _is_settled(self, host):
        return super()._is_settled(host) and not host.node.server.lacks_shared_state


def miss(cluster, *change):
    cluster.replica.crash()
    cluster.run(5000)
    assert cluster.share(*change) in (b"OK", 1)
