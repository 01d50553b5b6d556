"""Tests cluster-fast-failover behind firewalls that reject packets, which make a live primary look dead."""

from __future__ import annotations

import os
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from itertools import count, product
from threading import Event

import pytest
from redis import Redis, RedisError

from tests.hosts.network import PORT
from tests.support.waiting import until

KEY = "b"
"""A key of the first primary."""
REJECTS = {
    "reset": ("meta l4proto tcp reject with tcp reset", "reject"),
    "icmp": ("reject",),
    "prohibited": ("reject with icmpx admin-prohibited",),
}
CASES = [("reset", "both"), ("icmp", "inbound")]
if os.environ.get("STARLING_ALL_FAILOVERS") == "1":
    CASES = list(product(REJECTS, ("both", "inbound", "outbound")))


def reject(host, match, kind):
    host.run("sysctl", "-qw", "net.ipv4.icmp_ratelimit=0")  # Otherwise most packets would just be dropped.
    # Without the first two rules, one firewall would swallow the rejections of another.
    passed = ("tcp flags rst accept", "meta l4proto icmp accept")
    host.filter(*passed, *(f"{match} {rule}" for rule in REJECTS[kind]))


def connect(host):
    """Connects through the node's Unix socket, which no firewall affects."""
    return Redis(unix_socket_path=str(host.folder / "socket"), socket_timeout=30, retry=None)


def form(network):
    """Forms three shards, the first with two replicas. Returns the nodes of that shard."""
    for number in range(1, 6):
        host = network.host(f"host{number}", f"10.77.0.{number}/24")
        host.set(cluster_fast_failover="yes", cluster_write_acks="1", cluster_node_timeout="6000")
        host.set(unixsocket="socket", repl_diskless_sync_delay="0")
    network.start(network.hosts)
    primary, _, _, *replicas = network.hosts
    for replica in replicas:
        primary.cli("CLUSTER", "MEET", replica.address, str(PORT))
    for host, first in zip(network.hosts, (0, 6000, 12000), strict=False):
        assert host.cli("CLUSTER", "ADDSLOTSRANGE", str(first), str(min(first + 5999, 16383))) == "OK"
        assert host.cli("CLUSTER", "MEET", primary.address, str(PORT)) == "OK"
    network.settle()
    for replica in replicas:
        assert replica.cli("CLUSTER", "REPLICATE", primary.cli("CLUSTER", "MYID")) == "OK"
    ids = [replica.cli("CLUSTER", "MYID") for replica in replicas]
    until("both replicas to be in sync", lambda: f"in-sync set: {', '.join(sorted(ids))}" in primary.log)
    return primary, *replicas


class Clients:
    """Writers that append to a list, and a reader that looks for the elements that were acknowledged."""

    def __init__(self):
        self.has_ended = Event()
        self.acknowledged = set()
        self.stale_reads = []
        self.most_expected = 0
        """The most elements that had been acknowledged when a read began that has ended since."""

    def write(self, host):
        with connect(host) as client:
            for number in count():
                if self.has_ended.wait(0.005):
                    return
                with suppress(RedisError):
                    client.rpush(KEY, element := f"{host.name}:{number}".encode())
                    self.acknowledged.add(element)

    def read(self, host):
        with connect(host) as client:
            while not self.has_ended.wait(0.005):
                expected = self.acknowledged.copy()
                with suppress(RedisError):
                    self.stale_reads += expected - set(client.lrange(KEY, 0, -1))
                self.most_expected = len(expected)


@pytest.mark.parametrize(("kind", "direction"), CASES)
@pytest.mark.ci_cases(1)
def test_the_old_primary_serves_no_stale_read_and_no_write_is_lost(network, kind, direction):
    primary, *replicas = form(network)
    clients = Clients()
    until("a write", lambda: primary.cli("RPUSH", KEY, "first").isdecimal())
    clients.acknowledged.add(b"first")
    with ThreadPoolExecutor(3) as pool:
        # The old primary gets no writes yet: an unacknowledged one would hold up its reads, lease or not.
        jobs = [pool.submit(clients.read, primary), *(pool.submit(clients.write, host) for host in replicas)]
        try:
            if direction != "outbound":
                reject(primary, "iifname eth0", kind)
            for host in network.hosts[1:] if direction != "inbound" else ():
                reject(host, f"ip saddr {primary.address}", kind)
            for replica in replicas:
                # An ICMP error does not end an established connection.
                replica.cli("CLIENT", "KILL", "TYPE", "master")
            until("a read after the successor's first write", lambda: clients.most_expected > 1)
            with connect(primary) as client, pytest.raises(RedisError):
                client.rpush(KEY, "late")
            for host in network.hosts:
                host.filter()
            until("the old primary to step down", lambda: primary.cli("ROLE").startswith("slave"))
        finally:
            clients.has_ended.set()
    for job in jobs:
        job.result()
    assert not clients.stale_reads
    network.settle()
    assert clients.acknowledged <= set(primary.cli("LRANGE", KEY, "0", "-1").encode().split())
    if kind == "reset" and direction != "outbound":
        assert any("refuses connections" in replica.log for replica in replicas)


def test_a_primary_that_rejects_only_its_replica_is_not_failed_over(network):
    primary, replica, _ = form(network)
    reject(primary, f"ip saddr {replica.address}", "reset")
    until("several refusals", lambda: replica.log.count("Connection refused") >= 3, pause_s=0.1)
    assert not any("as failing" in host.log for host in network.hosts)
    until("a write", lambda: primary.cli("SET", KEY, "value") == "OK")
