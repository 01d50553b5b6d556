"""Tests clusters that span several hosts: address changes, NAT, firewalls, IPv6 and partitions."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from tests.hosts.network import PORT, STARLING, Host, Network
from tests.support.waiting import until

PAGE = Path(__file__).parents[2] / "docs" / "operations.md"


def three(network: Network, *, named: bool = False) -> None:
    """Forms a cluster of three primaries, each in its own network namespace. With `named`, they announce host
    names.
    """
    for number in range(1, 4):
        host = network.host(f"host{number}", f"10.77.0.{number}/24")
        if named:
            host.set(cluster_announce_hostname=host.name)
    network.name_hosts()
    network.start(network.hosts)
    network.create()


def test_the_documented_commands_form_a_cluster_across_hosts(network: Network) -> None:
    start, create = re.findall(
        r"^starling (.*--protected-mode no|create 10\..*?) +#.*$", PAGE.read_text(), re.M
    )
    for address in re.findall(r"([0-9.]+):7000", create):
        network.host(address, f"{address}/24").spawn(*STARLING, *start.split())
    first = network.hosts[0]
    until("the nodes to answer", lambda: all(host.cli("PING") == "PONG" for host in network.hosts))
    first.run(*STARLING, *create.split(), "--yes")
    network.settle()
    for number in range(10):
        assert first.cli("SET", f"key{number}", "value") == "OK"
    assert all(network.hosts[2].cli("GET", f"key{number}") == "value" for number in range(10))


def test_a_node_that_restarts_with_a_new_address_is_found(network: Network) -> None:
    three(network)
    one, two, three_ = network.hosts
    two.kill()
    two.move("10.77.0.12/24")
    network.start([two])
    network.settle()
    # Two nodes swap addresses, so each address answers with an unexpected node id.
    one.kill()
    three_.kill()
    one.move("10.77.0.3/24")
    three_.move("10.77.0.1/24")
    network.start([one, three_])
    network.settle()


def test_all_nodes_change_address_and_find_each_other_by_hostname(network: Network) -> None:
    three(network, named=True)
    for number, host in enumerate(network.hosts):
        host.kill()
        host.move(f"10.77.0.{20 + number}/24")
    network.name_hosts()
    network.start(network.hosts)
    network.settle()


def test_nodes_behind_nat(network: Network) -> None:
    """Two nodes are behind NAT. One announces its public address and remapped ports, and the other announces
    nothing, so its peers must learn its public address.
    """
    outside = network.host("outside", "10.77.0.1/24")
    behind: list[Host] = []
    for number, port in ((1, 7100), (2, PORT)):
        router = network.router(f"router{number}", f"10.77.0.{10 + number}/24", f"192.168.{number}.1/24")
        inside = network.host(f"inside{number}", f"192.168.{number}.2/24")
        router.translate(inside, {port: PORT, port + 10000: PORT + 10000})
        inside.run("ip", "route", "add", "default", "via", f"192.168.{number}.1")
        inside.address = router.address
        behind.append(inside)
    behind[0].set(
        cluster_announce_ip=behind[0].address, cluster_announce_port="7100", cluster_announce_bus_port="17100"
    )
    network.start(network.hosts)
    for host, port in zip(behind, (7100, PORT), strict=True):
        assert outside.cli("CLUSTER", "MEET", host.address, str(port), str(port + 10000)) == "OK"
    for first, host in zip((0, 6000, 12000), network.hosts, strict=True):
        assert host.cli("CLUSTER", "ADDSLOTSRANGE", str(first), str(min(first + 5999, 16383))) == "OK"
    network.settle()
    for host in network.hosts:
        assert host.cli("SET", f"{host.name}-key", "value") == "OK"
        assert host.cli("GET", "outside-key") == "value"


@pytest.mark.parametrize(
    ("source", "protocols"), [("127.0.0.6", "tcp"), ("10.77.0.254", "tcp, udp")], ids=["sidecar", "nat"]
)
@pytest.mark.ci_cases(1)
def test_a_cluster_whose_traffic_comes_from_one_address_is_founded_and_reunites(
    network: Network, source: str, protocols: str
) -> None:
    hosts = [network.host(f"host{number}", f"10.77.0.{number}/24") for number in range(1, 4)]

    def start() -> None:
        for host in hosts:
            host.set(cluster_seeds=" ".join(f"{seed.address}:{PORT}" for seed in hosts))
            if "udp" in protocols:
                host.set(cluster_announce_ip=host.address)
        network.start(hosts)
        network.settle()

    for host in hosts:
        host.hide_sources(source, protocols)
        host.set(cluster_secret="0123456789abcdef", cluster_settle_ms="500")
        host.set(cluster_shards="3", cluster_replicas="0")
    start()
    assert [host.info()["cluster_stats_frames_unauthenticated"] for host in hosts] == ["0"] * 3
    for number, host in enumerate(hosts):
        host.kill()
        host.move(f"10.77.0.{20 + number}/24")
    start()


@pytest.mark.parametrize("secret", ["", "0123456789abcdef"])
@pytest.mark.ci_cases(1)
def test_a_firewall_that_drops_datagrams(network: Network, secret: str) -> None:
    for number in range(1, 4):
        host = network.host(f"host{number}", f"10.77.0.{number}/24")
        host.set(cluster_secret=secret)
        host.drop("meta l4proto udp")
    one, two, other = network.hosts
    network.start(network.hosts)
    network.create()
    until(
        "all to see that datagrams are dropped",
        lambda: all(host.info()["cluster_nodes_without_udp"] == "2" for host in network.hosts),
    )
    network.settle()
    assert all(host.log.count("by TCP, not by UDP") == 1 for host in network.hosts)
    # A failure and a recovery are detected without UDP.
    other.kill()
    until("the dead node to be seen", lambda: one.members()[f"{other.address}:{PORT}"] == "master,fail")
    network.start([other])
    network.settle()
    assert "not by UDP" not in two.log.partition("not by UDP")[2]


def test_hosts_with_several_addresses(network: Network) -> None:
    """Each node listens on two networks. The cluster forms on the first and moves to the second."""
    for number in range(1, 4):
        host = network.host(f"host{number}", f"10.77.0.{number}/24", f"10.78.0.{number}/24")
        host.set(bind=f"127.0.0.1 10.77.0.{number} 10.78.0.{number}")
    network.start(network.hosts)
    network.create()
    assert all(host.info()["cluster_nodes_without_udp"] == "0" for host in network.hosts)
    # The first network fails.
    for host in network.hosts:
        host.run("ip", "link", "set", "eth0", "down")
        host.address = host.address.replace("10.77", "10.78")
    network.hosts[0].cli("CLUSTER", "MEET", "10.78.0.2", str(PORT))
    network.hosts[0].cli("CLUSTER", "MEET", "10.78.0.3", str(PORT))
    network.settle()


def test_a_cluster_of_one_host_is_joined_from_another(network: Network) -> None:
    """Nodes that met at 127.0.0.1 must learn their external address when another host joins."""
    first, second = network.host("first", "10.77.0.1/24"), network.host("second", "10.77.0.2/24")
    network.start(network.hosts)
    first.start(port="7001", cluster_config_file="nodes-7001.conf")
    until("the other node", lambda: first.cli("-p", "7001", "PING") == "PONG")
    assert first.cli("CLUSTER", "ADDSLOTSRANGE", "0", "8191") == "OK"
    assert first.cli("-p", "7001", "CLUSTER", "ADDSLOTSRANGE", "8192", "16383") == "OK"
    assert first.cli("CLUSTER", "MEET", "127.0.0.1", "7001") == "OK"
    until("the two to be a cluster", lambda: first.info()["cluster_state"] == "ok")
    assert set(first.members()) == {"127.0.0.1:7000", "127.0.0.1:7001"}
    assert second.cli("CLUSTER", "MEET", first.address, str(PORT)) == "OK"
    network.settle()
    assert set(second.members()) == {"10.77.0.1:7000", "10.77.0.1:7001", "10.77.0.2:7000"}
    assert second.cli("SET", "key", "value") == "OK"


def test_ipv6(network: Network) -> None:
    for number in range(1, 4):
        network.host(f"host{number}", f"fd77::{number}/64")
    network.start(network.hosts)
    network.create()
    one, two, _ = network.hosts
    assert one.cli("SET", "key", "value") == "OK"
    two.kill()
    two.move("fd77::12/64")
    network.start([two])
    network.settle()


def test_a_partition_and_its_healing(network: Network) -> None:
    three(network)
    isolated, *others = network.hosts
    isolated.drop("iifname eth0")
    until("the partition to be detected", lambda: isolated.info()["cluster_state"] == "fail")
    until("the others to see it", lambda: all("master,fail" in host.members().values() for host in others))
    isolated.drop()
    network.settle()
