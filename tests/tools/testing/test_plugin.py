"""The fixtures as a user's project has them."""

from __future__ import annotations

import shutil
from dataclasses import fields
from pathlib import Path

import pytest

from starling.testing import Cluster, Node, Options
from starling.tools.testing.running import RunningCluster

pytest_plugins = ["pytester"]
pytestmark = [pytest.mark.e2e, pytest.mark.xdist_group("testing")]

FOR_THE_CLUSTER = {"start", "wait_until_serving", "end", "clear", "note_loss", "awaited", "close"}
FOR_THE_CLUSTER |= {"entry", "shard_of", "has_open_slots", "undo_faults", "start_node", "join", "delete_data"}
FOR_THE_CLUSTER |= {"wait_agreed"}
"""Methods that tests need not know."""

TESTS = """
import pytest

def test_orders_survive_a_dead_primary(starling_cluster):
    with starling_cluster.writes() as writes:
        starling_cluster.primary_of("order:1").kill()
        assert starling_cluster.wait_failover() < 3
    assert not writes.lost

def test_next_finds_all_nodes_and_no_keys(starling_cluster):
    assert all(node.is_running for node in starling_cluster.nodes)
    with starling_cluster.client() as client:
        assert client.dbsize() == 0
        client.set("order:1", "new")
        assert client.get("order:1") == b"new"

def test_a_partition(starling_cluster):
    primary = starling_cluster.primary_of("order:1")
    starling_cluster.partition([primary])
    starling_cluster.wait_failover()
    assert starling_cluster.primary_of("order:1") is not primary
    raise ValueError("one that fails")

@pytest.mark.starling(replicas=0, tls=True, password="s3:cret")
def test_a_cluster_of_its_own(fresh_starling_cluster):
    assert len(fresh_starling_cluster.nodes) == 3
    assert fresh_starling_cluster.url.startswith("rediss://:s3%3Acret@127.0.0.1:")
    with fresh_starling_cluster.client() as client:
        client.set("order:1", "new")
        assert client.get("order:1") == b"new"

@pytest.mark.starling(replicas=1, directives={"requirepass": "abc"})
def test_a_password_as_redis_conf_has_it(fresh_starling_cluster):
    assert fresh_starling_cluster.url.startswith("redis://:abc@")
    with fresh_starling_cluster.client() as client:
        client.set("order:1", "new")

@pytest.mark.starling(replicas=0)
def test_options_that_come_too_late(starling_cluster):
    pass
"""


@pytest.mark.parametrize("server", ["", "redis-server"])
def test_a_project_that_harms_its_clusters(pytester: pytest.Pytester, server: str) -> None:
    if server and shutil.which(server) is None:
        pytest.skip("no redis-server is installed here")
    pytester.makeini(f"[pytest]\nstarling_server = {server}\naddopts = --strict-markers -W error")
    pytester.makepyfile(TESTS)
    result = pytester.runpytest_subprocess("--starling-node-timeout-ms", "800")
    result.assert_outcomes(passed=4, failed=1, errors=1)
    news = "Cluster state changed: ok" if server else " now owns slots * (from 1????)"
    result.stdout.fnmatch_lines(
        [
            "the marker starling is for fresh_starling_cluster, not starling_cluster",
            "E *ValueError: one that fails",
            "*- what happened to starling_cluster -*",
            "* test: partition [[]1????[]]",
            f"*{news}",
        ]
    )


@pytest.mark.parametrize(
    ("words", "reason"),
    [
        ("--starling-primaries 1", "starling_primaries has to be a whole number from 3 on, not 1"),
        ("--starling-replicas=-1", "starling_replicas has to be a whole number from 0 on, not '-1'"),
        (
            "--starling-node-timeout-ms soon",
            "starling_node_timeout_ms has to be a whole number from 1 on, not 'soon'",
        ),
        (
            "--starling-write-acks 3",
            "starling_write_acks has to be 2 at most, as a primary has no more replicas",
        ),
        (
            "--starling-server nope",
            "starling_server has to be a program that is installed, such as redis-server, not 'nope'",
        ),
        ("-o starling_tls=maybe", "starling_tls has to be true or false: invalid truth value 'maybe'"),
    ],
)
def test_wrong_options_are_told_in_one_line(pytester: pytest.Pytester, words: str, reason: str) -> None:
    result = pytester.runpytest_subprocess(*words.split())
    assert result.ret == pytest.ExitCode.USAGE_ERROR
    assert result.stderr.str().split() == f"ERROR: {reason}".split()


MARKED = """
import pytest

@pytest.mark.starling({})
def test_it(fresh_starling_cluster):
    pass
"""


@pytest.mark.parametrize(
    ("given", "reason"),
    [
        ("replica=1", "the marker starling takes primaries, replicas, *, directives, and not replica"),
        ("1", "the marker starling takes primaries, replicas, *, directives, and not 1"),
        ("replicas='1'", "the marker starling: replicas has to be a whole number from 0 on, not '1'"),
        ("tls=1", "the marker starling: tls has to be True or False, not 1"),
        ("password='a b'", "the marker starling: password has to be without spaces, not 'a b'"),
        ("directives={'maxclients': 9}", "the marker starling: directives has to be a dict of texts, *"),
        ("directives={'user': 'default off'}", "no cluster could be started: *NOAUTH * option `password`)"),
        ("directives={'max': '9'}", "no cluster could be started: the node at port * did not start: *'max*"),
    ],
)
def test_wrong_markers_are_told_in_one_line(pytester: pytest.Pytester, given: str, reason: str) -> None:
    pytester.makepyfile(MARKED.format(given))
    result = pytester.runpytest_subprocess()
    result.assert_outcomes(errors=1)
    result.stdout.fnmatch_lines(
        ["*ERROR at setup of test_it*", reason, "*short test summary*"], consecutive=True
    )


def test_the_page_tells_of_all_that_there_is() -> None:
    page = (Path(__file__).parents[3] / "docs" / "testing.md").read_text()
    assert TESTS.split("\n\n")[1] in page
    for one in fields(Options):
        assert f"| `{one.name}` |" in page
        assert f"--starling-{one.name.replace('_', '-')}`" in page or not one.metadata
    for kind in (RunningCluster, Cluster, Node):
        for name, value in vars(kind).items():
            if callable(value) and not name.startswith("_") and name not in FOR_THE_CLUSTER:
                assert f"`{name}(" in page, name
