"""advance() on real processes."""

import math
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from pathlib import Path

import pytest

from starling.testing import AdminError, Cluster, Node, Server
from starling.tools.lib.client.connection import info, key_count
from starling.tools.testing.clock import Clock
from starling.tools.testing.options import Options
from tests.support.platforms import needs_other_loopbacks
from tests.support.waiting import until

pytestmark = pytest.mark.e2e

DAY = 86_400


def days_ahead(*nodes: Node | Server) -> set[int]:
    times = [one.admin.call("TIME") if isinstance(one, Node) else one.client().time() for one in nodes]
    return {round((int(seconds) - time.time()) / DAY) for seconds, _ in times}


def stored_keys(*nodes: Node) -> int:
    """Counts without a lookup, which would hide an expired key."""
    return sum(key_count(info(node.admin, "keyspace")) for node in nodes)


def test_a_key_is_gone_after_exactly_its_ttl(starling_server: Server) -> None:
    client = starling_server.client()
    client.set("stays", 1, ex=100 * DAY)
    for step in (DAY, float(DAY), timedelta(days=1)) * 10:
        client.set("goes", 1, ex=DAY)
        starling_server.advance(step)
        assert client.dbsize() == 1
    assert days_ahead(starling_server) == {30}


def test_a_blocked_client_times_out() -> None:
    with ThreadPoolExecutor() as pool, Server() as server:
        client = server.client(socket_timeout=60)
        popped = pool.submit(client.blpop, "list", DAY)
        until("the client to block", lambda: client.info()["blocked_clients"])
        server.advance(DAY)
        assert client.info()["blocked_clients"] == 0
        assert popped.result() is None


def test_a_server_keeps_its_time_until_it_stops() -> None:
    with Server(appendonly=True, appendfsync="always") as server:
        server.client().set("key", 1, ex=2 * DAY)
        server.pause()
        server.advance(DAY)
        server.resume()
        assert days_ahead(server) == {1}
        server.kill()
        server.advance(DAY)
        server.restart()
        assert days_ahead(server) == {2}
        assert server.client().get("key") is None
    with server:
        assert days_ahead(server) == {0}


@pytest.mark.parametrize("bad", [-1, timedelta(-1), math.nan, math.inf, 10**11, "1", None, True])
def test_bad_times_are_refused(bad: float) -> None:
    clock = Clock(Options())
    with pytest.raises(ValueError, match=r"advance\(\) takes"):
        clock.advance(bad, [])
    assert clock.offset_ms == 0


def test_nodes_that_cannot_advance_say_why(tmp_path: Path) -> None:
    for unstarted in (Server(), Cluster()):
        with pytest.raises(ValueError, match="is not started"):
            unstarted.advance(1)
    with pytest.raises(ValueError, match="needs Starling's own nodes"):
        Clock(Options(server=sys.executable)).advance(1, [])
    with Server(enable_debug_command=False) as server, pytest.raises(ValueError, match="is set to no"):
        server.advance(1)
    (tmp_path / "redis.conf").write_text("enable-debug-command no\n")
    with Server(tmp_path) as server:
        with pytest.raises(AdminError, match="DEBUG command not allowed"):
            server.advance(DAY)
        server.restart()
        assert days_ahead(server) == {0}


@pytest.mark.parametrize(
    "shape",
    [
        {"replicas": 1, "write_acks": 0},
        pytest.param({"unsharded": True, "tls": True}, marks=pytest.mark.release),
    ],
)
def test_replicas_have_applied_the_expiries_and_no_primary_changes(shape: dict) -> None:
    with Cluster(node_timeout_ms=5000, cluster_settle_ms=500, **shape) as cluster:
        client, primaries = cluster.client(), cluster.primaries()
        for key in "abc":
            client.set(key, 1, ex=DAY)
        if cluster.has_network_faults:
            cluster.delay(50)
        cluster.advance(DAY)
        assert stored_keys(*cluster.nodes) == 0
        assert days_ahead(*cluster.nodes) == {1}
        assert client.set("a", 1)
        cluster.reset()
        assert days_ahead(*cluster.nodes) == {0}
        assert cluster.primaries() == primaries


@needs_other_loopbacks
def test_absent_and_new_nodes_catch_up() -> None:
    with Cluster(primaries=1, replicas=3) as cluster:
        primary, paused, dead, cut_off = cluster.nodes
        cluster.client().set("key", 1, ex=DAY)
        cluster.partition([cut_off])
        paused.pause()
        dead.kill()
        cluster.advance(DAY)
        assert days_ahead(primary, cut_off) == {1}
        cluster.heal()
        cluster.add_node(primary)
        assert days_ahead(*cluster.nodes) == {1}
        until("the expiry to reach all replicas", lambda: stored_keys(*cluster.nodes) == 0)
        cluster.reset()
        assert days_ahead(*cluster.nodes) == {0}


def test_a_rewritten_config_keeps_neither_the_time_nor_debug(tmp_path):
    (config := tmp_path / "redis.conf").write_text("maxclients 100\n")
    with Server(tmp_path) as server:
        server.client().config_rewrite()
    assert "debug" not in config.read_text()
    with Server(tmp_path, enable_debug_command="local") as server:
        server.client().client_kill_filter(_type="normal")
        server.advance(DAY)
        server.restart()
        server.client().config_rewrite()
    with Server(tmp_path) as server:
        assert days_ahead(server) == {0}
