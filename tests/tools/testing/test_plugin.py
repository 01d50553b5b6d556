"""Tests the pytest plugin from a separate project, as users would run it."""

from __future__ import annotations

import shutil
from dataclasses import fields
from pathlib import Path

import pytest

from starling.testing import Cluster, Node, Options, Server
from starling.tools.testing.running import RunningCluster
from tests.support.platforms import needs_other_loopbacks

pytest_plugins = ["pytester"]
pytestmark = [pytest.mark.e2e, pytest.mark.xdist_group("testing")]

UNDOCUMENTED = {"start", "wait_until_serving", "end", "clear", "close"}
UNDOCUMENTED |= {"entry", "shard_of", "has_open_slots", "undo_faults", "start_node", "join", "delete_data"}
UNDOCUMENTED |= {"wait_agreed", "record_loss", "pending_failovers"}
"""The test cluster's methods that the reference need not mention: internal helpers."""

TESTS = """
import pytest

def test_orders_survive_a_dead_primary(starling_cluster):
    with starling_cluster.writes() as writes:
        starling_cluster.primary_of("order:1").kill()
        assert starling_cluster.wait_failover() > 0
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
@needs_other_loopbacks
@pytest.mark.ci_cases(1)
def test_fixtures_work_in_a_user_project(pytester: pytest.Pytester, server: str) -> None:
    if server and shutil.which(server) is None:
        pytest.skip("no redis-server is installed here")
    options = "--strict-markers -W error -p no:asyncio"  # pytest-asyncio warns unless it is configured.
    pytester.makeini(f"[pytest]\nstarling_server = {server}\naddopts = {options}")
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
    ("args", "reason"),
    [
        ("--starling-primaries 0", "starling_primaries must be an integer of at least 1, not 0"),
        ("--starling-replicas=-1", "starling_replicas must be an integer of at least 0, not '-1'"),
        (
            "--starling-node-timeout-ms soon",
            "starling_node_timeout_ms must be an integer of at least 1, not 'soon'",
        ),
        (
            "--starling-write-acks 3",
            "starling_write_acks must be at most 2, the number of replicas per primary",
        ),
        (
            "--starling-server nope",
            "starling_server must be an installed program, such as redis-server, not 'nope'",
        ),
        ("-o starling_tls=maybe", "starling_tls must be true or false: invalid truth value 'maybe'"),
    ],
)
def test_invalid_options_are_reported_in_one_line(pytester: pytest.Pytester, args: str, reason: str) -> None:
    result = pytester.runpytest_subprocess(*args.split())
    assert result.ret == pytest.ExitCode.USAGE_ERROR
    assert result.stderr.str().split() == f"ERROR: {reason}".split()


MARKED = """
import pytest

@pytest.mark.starling({})
def test_it(fresh_starling_cluster):
    pass
"""


@pytest.mark.parametrize(
    ("marker_args", "reason"),
    [
        ("replica=1", "the marker starling takes primaries, replicas, *, directives, not replica"),
        ("1", "the marker starling takes primaries, replicas, *, directives, not 1"),
        ("replicas='1'", "the marker starling: replicas must be an integer of at least 0, not '1'"),
        ("tls=1", "the marker starling: tls must be True or False, not 1"),
        ("password=1", "the marker starling: password must be a string, not 1"),
        ("directives={'maxclients': None}", "the marker starling: maxclients must be a string, a number, *"),
        ("directives={'user': 'default off'}", "could not start the cluster: *NOAUTH * option `password`)"),
        ("directives={'max': '9'}", "could not start the cluster: the node at port * did not start: *max*"),
    ],
)
def test_invalid_markers_are_reported_in_one_line(
    pytester: pytest.Pytester, marker_args: str, reason: str
) -> None:
    pytester.makepyfile(MARKED.format(marker_args))
    result = pytester.runpytest_subprocess()
    result.assert_outcomes(errors=1)
    result.stdout.fnmatch_lines(
        ["*ERROR at setup of test_it*", reason, "*short test summary*"], consecutive=True
    )


def test_docs_cover_every_option_and_public_method() -> None:
    docs = Path(__file__).parents[3] / "docs"
    page = (docs / "reference/testing.md").read_text()
    for one in fields(Options):
        assert f"| `{one.name}` |" in page
        assert f"--starling-{one.name.replace('_', '-')}`" in page or not one.metadata
    for kind in (RunningCluster, Cluster, Node, Server):
        for name, value in vars(kind).items():
            if callable(value) and not name.startswith("_") and name not in UNDOCUMENTED:
                assert f"`{name}(" in page, name


def test_a_cluster_from_getfixturevalue_is_reset_after_advance(pytester: pytest.Pytester) -> None:
    pytester.makepyfile("""
        import pytest

        @pytest.mark.parametrize("turn", range(3))
        def test_it_is_empty(request, turn):
            cluster = request.getfixturevalue("starling_cluster")
            assert (cluster.client().incr("visits"), cluster.ahead_s) == (1, 0)
            cluster.advance(1000)
    """)
    shape = "--starling-primaries", "1", "--starling-replicas", "0"
    pytester.runpytest_subprocess("-p", "no:asyncio", *shape).assert_outcomes(passed=3)
