"""`starling status --wait` ends once the cluster works, even if the tool cannot ask every member."""

from dataclasses import replace

import pytest

from starling.tools.admin import autopilot_subcommands as subcommands
from starling.tools.sim.nodes.cluster import PORT
from tests.cluster.node.shared.configured import Configured
from tests.support.managed import coordinator_of, stable_cluster
from tests.tools.admin.autopilot.addresses import FIRST
from tests.tools.lib.health.console import Console

pytestmark = pytest.mark.slow


def test_behind_a_forwarded_port(starling):
    cluster = stable_cluster(3)
    network = cluster.network
    network.streams["10.0.0.1", 9999] = network.streams["10.0.0.1", PORT]
    network.reject(["10.0.9.1"], ["10.0.0.2", "10.0.0.3"])
    assert "no-answer" in starling(cluster, "status 10.0.0.1:9999 --wait --timeout 1", code=0).out


def test_without_a_route_to_one_member(starling):
    cluster = stable_cluster(3)
    cluster.network.reject(["10.0.9.1"], ["10.0.0.2"])
    starling(cluster, f"status {FIRST} --wait --timeout 1", code=1)
    starling(cluster, f"status {FIRST} --wait --timeout 5", code=0)


def test_as_a_user_who_may_only_read_the_status(starling):
    cluster = stable_cluster(3)
    starling(cluster, f"call {FIRST} ACL SETUSER ci on >p +cluster|autopilot", code=0)
    starling(cluster, f"status {FIRST} --wait --timeout 1 --user ci --password p", code=0)


def test_it_waits_until_a_restarted_primary_serves_clients(starling):
    cluster = stable_cluster(3)
    restarted = next(host for host in cluster.hosts[1:] if host is not coordinator_of(cluster))
    restarted.crash()
    restarted.start()
    starling(cluster, f"status {FIRST} --wait --timeout 20", code=0)
    assert cluster.is_ok(restarted)


def test_the_wait_goes_on_if_the_status_to_print_is_not_stable(starling, monkeypatch):
    read, states = subcommands.read_overview, ["stable", "waiting"]
    monkeypatch.setattr(subcommands, "read_overview", lambda *args: replace(read(*args), state=states.pop()))
    assert Console(starling, Configured()).run("status {} --wait").count("Autopilot:   stable") == 1
    assert not states
