"""A firewall blocks the primary's client port for its replicas, while the cluster bus works."""

from __future__ import annotations

import json

import pytest

from tests.hosts.network import PORT, STARLING
from tests.support.process import output_of
from tests.support.waiting import until


def check(host, code):
    command = (*STARLING, "status", f"{host.address}:{PORT}", "--check", "--json")
    return json.loads(output_of("ip", "netns", "exec", host.space, *command, code=code))["findings"]


def form(network):
    """Founds an unsharded cluster, and returns its hosts with the primary first."""
    hosts = [network.host(f"host{number}", f"10.77.0.{number}/24") for number in (1, 2, 3)]
    for host in hosts:
        host.set(cluster_seeds=" ".join(f"{each.address}:{PORT}" for each in hosts))
        host.set(cluster_unsharded="yes", cluster_replicas="2", cluster_write_acks="1")
        host.set(repl_diskless_sync_delay="0", repl_ping_replica_period="1", cluster_node_timeout="3000")
    network.start(hosts)
    hosts[0].run(*STARLING, "status", f"{hosts[0].address}:{PORT}", "--wait")
    return sorted(hosts, key=lambda each: not each.cli("ROLE").startswith("master"))


@pytest.mark.parametrize("rule", ["drop", "reject", "reject with tcp reset"])
@pytest.mark.parametrize("link", ["established", "new"])
@pytest.mark.ci_cases(1)
def test_the_logs_and_a_finding_name_the_port_and_the_nodes(network, rule, link):
    primary, *replicas = form(network)
    port, logged_before = f"{primary.address}:{PORT}", len(primary.log)
    primary.filter(f"iifname eth0 tcp dport {PORT} {rule}")
    for replica in replicas if link == "new" else ():
        replica.cli("CLIENT", "KILL", "TYPE", "master")
    assert primary.cli("SET", "key", "value").startswith(("UNCERTAIN", "NOREPLICAS"))
    until("the warnings", lambda: all(f"client port, {port}" in each.log for each in network.hosts))
    until("both names", lambda: all(f"{each.address}:{PORT} answers" in primary.log for each in replicas))
    assert "full sync" not in primary.log[logged_before:]

    # The firewall also keeps a tool on a replica's machine from the primary.
    for operator in (primary,) if link == "established" else (primary, replicas[0]):
        found = check(operator, 3)
        assert found[0]["code"] == "too-few-replicas"
        blocked = [each["text"] for each in found if each["code"] == "replication-blocked"]
        for replica in replicas:
            assert any(port in text and f"{replica.address}:{PORT}" in text for text in blocked), found

    primary.filter()
    until("a write", lambda: primary.cli("SET", "key", "value") == "OK", pause_s=0.2)
    until("no finding", lambda: check(primary, None) == [], pause_s=1)
