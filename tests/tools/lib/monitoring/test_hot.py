"""Tests `starling hot` and `rebalance --by` against real processes."""

from __future__ import annotations

import json
from contextlib import closing, contextmanager
from types import SimpleNamespace

import pytest

from starling.protocol.keyslot import key_slot
from starling.tools.cli import main
from starling.tools.lib.client.connection import Client, show
from starling.tools.lib.monitoring import sampling
from starling.tools.lib.monitoring.sampling import parse_line
from tests.support.waiting import repeating

pytestmark = pytest.mark.xdist_group("testing")

HOT = b'{a}"hot\\ \x1b[red]\xff'


def test_monitor_lines_are_unescaped():
    assert parse_line(rb'1.5 [2 [::1]:9] "get" "a \"b\\" "\xff\n" ""') == (
        2,
        (b"get", b'a "b\\', b"\xff\n", b""),
    )
    assert parse_line(b'1.5 [0 lua] "get" "a"') is None
    assert parse_line(b"OK") is None


@contextmanager
def load(node, requests):
    """Repeats the requests during the block."""
    with closing(Client(node.admin.address)) as client:
        client.call_all(requests)
        with repeating(lambda: client.call_all(requests), 0.001):
            yield


def hot(node, starling, *options):
    """Returns the first report that has sampled 100 requests, which takes longer on a busy machine."""
    for seconds in (0.3, 2, 10):
        printed = starling("hot", show(node.admin.address), "--json", f"--seconds={seconds}", *options)
        if (report := json.loads(printed.out))["sampled_requests"] >= 100:
            break
    return report


@pytest.mark.e2e
def test_hot_finds_hot_and_large_keys_and_changes_no_setting(starling_cluster, starling, monkeypatch):
    owner, other = starling_cluster.primary_of("a"), starling_cluster.primary_of("b")
    other.admin.call_all([("SET", f"{{b}}{number}", "x") for number in range(1200)])
    other.admin.call("SET", "{b}large", "x" * 100_000)
    owner.admin.call("RPUSH", HOT, "x")
    settings = owner.admin.call("CONFIG", "GET", "*")
    monkeypatch.setattr(sampling, "BURST_REQUESTS", 100)
    with load(owner, [("LLEN", HOT), ("EVAL", "return 1", 2, "{a}cold", HOT)] + [("LLEN", HOT)] * 8):
        report = hot(starling_cluster.nodes[0], starling, "--count=2")
        text = starling("hot", show(owner.admin.address), "--seconds=0.05", "--scan=0").out
    first, second = report["hot_keys"]
    assert (first["key"], first["type"]) == (HOT.decode(errors="backslashreplace"), "list")
    assert (second["key"], second["type"]) == ("{a}cold", "none")
    assert [each["slot"] for each in report["slots"]] == [key_slot(b"a")]
    assert (report["large_keys"][0]["key"], report["large_keys"][0]["node"]) == (
        "{b}large",
        show(other.admin.address),
    )
    assert (report["scanned_keys"], report["total_keys"], report["warnings"]) == (1202, 1202, [])
    assert "in 0 of 1,202 keys" in text
    assert "\x1b" not in text
    assert owner.admin.call("CONFIG", "GET", "*") == settings


@pytest.mark.e2e
def test_a_node_that_denies_monitor_causes_a_warning_but_stops_a_rebalance(starling_cluster, starling):
    node = starling_cluster.nodes[0]
    node.admin.call("ACL", "SETUSER", "default", "-monitor")
    try:
        text = starling("hot", show(node.admin.address), "--seconds=0.05").out
        assert "[WARNING] requests were not sampled" in text
        starling("rebalance", show(node.admin.address), "--by=load", "--seconds=0.05", "-y", code=1)
    finally:
        node.admin.call("ACL", "SETUSER", "default", "+@all")


@pytest.mark.e2e
@pytest.mark.parametrize("by", ["keys", "memory"])
def test_rebalance_spreads_three_full_slots_of_one_primary(starling_cluster, by):
    owner = starling_cluster.primary_of("a")
    tags = [tag for tag in map(str, range(20)) if starling_cluster.primary_of(tag) is owner][:3]
    owner.admin.call_all([("SET", f"{{{tag}}}{number}", "x" * 500) for tag in tags for number in range(20)])
    assert main(["rebalance", show(owner.admin.address), "--by", by, "-y"]) == 0
    assert len({starling_cluster.primary_of(tag) for tag in tags}) == 3


@pytest.mark.e2e
def test_hot_works_on_a_standalone_node(starling_server, starling):
    starling_server.client(db=3).set("large", "x" * 100_000)
    node = SimpleNamespace(admin=Client(("127.0.0.1", starling_server.port)))
    with load(node, [("GET", "hot")] * 10):
        report = hot(node, starling)
    assert (report["slots"], report["hot_keys"][0]["key"], report["warnings"]) == ([], "hot", [])
    text = starling("hot", starling_server.url, "--seconds=0.05").out
    assert ("large (db 3)" in text, "slot" in text) == (True, False)
