"""Runs `starling check` and `call` against simulated nodes that are in trouble."""

import pytest

from starling.tools.sim.nodes.cluster import SimCluster
from tests.support.managed import coordinator_of, stable_cluster
from tests.tools.admin.autopilot.addresses import FIRST, at

pytestmark = pytest.mark.slow


def test_the_autopilots_reason_has_ordinary_addresses(starling):
    cluster = stable_cluster(6, 1)
    replica = next(each for each in cluster.hosts if each.call("ROLE")[0] == b"slave")
    replica.crash()
    cluster.until(lambda: b"10.0.0." in coordinator_of(cluster).call("CLUSTER", "INFO"), 30_000)
    lines = starling(cluster, f"check {at(coordinator_of(cluster))}").out.splitlines()
    assert at(replica) in next(line for line in lines if "Autopilot:" in line)


def test_a_node_with_another_password_is_named(starling):
    cluster = SimCluster(1, 3)
    cluster.form(3)
    cluster.hosts[1].call("CONFIG", "SET", "requirepass", "other")
    checked = starling(cluster, f"check {FIRST}")
    assert (checked.code, "All 16384 slots covered" in checked.out) == (1, True)
    assert f"[ERR] Node {at(cluster.hosts[1])}" in checked.out
    assert "its users or passwords differ" in checked.out


def test_a_refused_certificate_is_a_warning(starling):
    cluster = SimCluster(1, 3)
    cluster.form(3)
    cluster.hosts[1].node.server.tls_reload_error = "it is not valid yet"
    for subcommand in ("check", "status"):
        done = starling(cluster, f"{subcommand} {FIRST}")
        assert (done.code, "previous TLS certificate: it is not valid yet" in done.out) == (0, True)
        assert "certificate-refused" in done.out
    cluster.hosts[1].node.server.tls_reload_error = ""
    assert "certificate-refused" not in starling(cluster, f"check {FIRST}").out
