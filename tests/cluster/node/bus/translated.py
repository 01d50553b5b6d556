"""Simulated clusters whose packets come from other addresses than the nodes' own."""

from __future__ import annotations

from starling.tools.sim.nodes.cluster import SimHost
from tests.cluster.core.discovery.seeded import LIMIT_MS, Seeded, core
from tests.cluster.node.simulated import crash_all, start_all

SECRET = "a-secret-of-16-characters"
SIDECAR = "127.0.0.6"
GATEWAY = "192.0.2.1"


class Translated(Seeded):
    """A self-managing cluster whose nodes see all TCP connections come from `proxy`.

    With `masquerade`, all datagrams come from GATEWAY too, which passes replies back. With `announce`, the
    nodes set cluster-announce-ip. No connection can be opened to GATEWAY, and one to a loopback address
    reaches the node that opens it.
    """

    def __init__(self, proxy, *, masquerade=False, announce=False, udp=True, seed=1, **settings):
        super().__init__(0, seed, **{"repl_diskless_sync_delay": "0", "appendonly": "yes"} | settings)
        self._proxy, self._masquerade, self._announce, self._udp = proxy, masquerade, announce, udp
        self._mapped = []
        network = self.network
        self._real = network.send_datagram, network.connect, network.bind_stream
        network.send_datagram, network.connect = self._send_datagram, self._connect
        network.bind_stream = self._bind_stream
        for number in range(1, 7):
            address = f"10.0.0.{number}"
            self.hosts.append(SimHost(self, address, {"cluster_announce_ip": address} if announce else {}))

    def _send_datagram(self, data, source, target):
        if target[0] == SIDECAR:
            target = source[0], target[1]
        elif target[0] == GATEWAY:
            if target[1] > len(self._mapped):
                return
            target = self._mapped[target[1] - 1]
        elif self._masquerade:
            if source not in self._mapped:
                self._mapped.append(source)
            source = GATEWAY, self._mapped.index(source) + 1
        if self._udp:
            self._real[0](data, source, target)

    def _connect(self, owner, target, *rest):
        self._real[1](owner, (owner.host, target[1]) if target[0] == SIDECAR else target, *rest)

    def _bind_stream(self, owner, host, port, accept):
        def proxied():
            endpoint = accept()
            connected = endpoint.connected

            def hide_source(link):
                link.peer_address = self._proxy, link.peer_address[1]
                connected(link)

            endpoint.connected = hide_source
            return endpoint

        return self._real[2](owner, host, port, proxied)

    def move_all(self, **settings):
        """Restarts all nodes at new addresses, to which their names then lead."""
        crash_all(self.hosts)
        for number, host in enumerate(self.hosts, 1):
            host.host = self.network.names[f"n{number}"] = f"10.0.1.{number}"
            host.settings |= settings | ({"cluster_announce_ip": host.host} if self._announce else {})
        start_all(self.hosts)

    def is_healthy(self):
        addresses = {core(host).me.node_id: host.host for host in self.hosts}
        return self.is_whole() and all(
            not core(host).members.failing
            and all(core(host).peers[node_id].host == address for node_id, address in addresses.items())
            and (host.node.server.replica_side.link_up or not core(host).me.is_replica)
            for host in self.hosts
        )

    def until_healthy(self, limit_ms=LIMIT_MS):
        self.until(self.is_healthy, limit_ms)

    def rejected(self):
        """Returns the number of frames that the nodes could not authenticate."""
        return sum(host.node.cluster.bus.stats.unauthenticated for host in self.alive())
