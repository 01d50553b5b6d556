"""Tests `starling up --one-address`."""

import pytest
import redis

from starling.tools.lib.local import plain_ports, ports
from starling.tools.lib.local.cluster import HOST
from starling.tools.lib.local.layout import Layout, write_layout
from starling.tools.lib.local.ports import free_port
from tests.tools.up.local_nodes import options, url_in

pytestmark = [pytest.mark.e2e, pytest.mark.filterwarnings("ignore:subprocess .* is still running")]

MANAGED = {"cluster-shards": "3", "cluster-replicas": "1"}


@pytest.fixture
def up(tmp_path, run, layouts, monkeypatch):
    """Runs `up` without starting nodes, on a new cluster or one with the `kept` options."""
    for module in (ports, plain_ports):
        monkeypatch.setattr(module, "require_unused", lambda *_: None)

    def output(kept, args):
        (folder := tmp_path / "c").mkdir()
        if kept is not None:
            write_layout(folder, Layout(7000, 3, 1, kept))
        return run("up", "--dir", folder, *args, code=1)

    return output


@pytest.mark.parametrize(
    ("kept", "args", "expected"),
    [
        (None, [], [None, None]),
        (MANAGED, [], ["3", None]),
        (None, ["--one-address", "--primaries", 4], ["4", "6379"]),
        (None, ["--one-address", "--port", 6379], ["3", "6479"]),
        (None, ["--one-address", "--unsharded"], ["1", "6379"]),
        (None, ["--primaries", 2], ["2", None]),
        (MANAGED, ["--one-address"], ["3", "6379"]),
        ({}, ["--one-address", *options(cluster_shards=3)], ["3", "6379"]),
        (MANAGED | {"standalone-port": "6500"}, ["--one-address"], ["3", "6500"]),
        (MANAGED | {"standalone-port": "6500"}, options(standalone_port=0), ["3", "0"]),
    ],
)
def test_the_port_is_opened_only_on_request(up, layouts, kept, args, expected):
    up(kept, args)
    assert [layouts[0].options.get(name) for name in ("cluster-shards", "standalone-port")] == expected


@pytest.mark.parametrize(
    ("kept", "args", "message"),
    [
        ({}, [], "use --option cluster-shards=3"),
        (None, options(cluster_shards=0), "needs a self-managing cluster"),
        (None, options(standalone_port=0), "contradicts --one-address"),
    ],
)
def test_contradictions_are_refused(up, layouts, kept, args, message):
    assert message in up(kept, ["--one-address", *args])
    assert layouts == []


def test_the_url_reaches_all_shards_and_a_new_node_gets_the_port_after_a_restart(tmp_path, run):
    folder, standalone = ("--dir", tmp_path / "c"), free_port(4)
    given = ("--port", free_port(4), *options(standalone_port=standalone))
    output = run("up", "--detach", *folder, "--one-address", "--replicas", 0, *given)
    with redis.Redis.from_url(url_in(output)) as client:
        assert client.config_set("standalone-split-transactions", "yes")
        assert client.mset({"a": 1, "b": 2, "c": 3})
    run("down", *folder)
    run("up", "--detach", *folder, "--primaries", 4)
    with redis.Redis(HOST, standalone + 3) as client:
        assert client.mget("a", "b", "c") == [b"1", b"2", b"3"]
