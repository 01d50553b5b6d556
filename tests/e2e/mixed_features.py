"""Uses the features that need several nodes, in both directions between nodes of two releases."""

from __future__ import annotations

import json
from contextlib import closing

from starling.tools.lib.client.connection import config
from starling.tools.lib.local.cluster import HOST
from tests.support import releases
from tests.support.process import CLI, output_of
from tests.support.waiting import until

KEYS = 40
"""Enough that each shard, and the slots that a test moves, get some."""


class Features:
    """Writes through the standalone port of one node, and reads through that of another.

    Each round has its own keys, index and user, so that `check_kept()` can find those of all rounds.
    """

    def __init__(self, cluster):
        self._cluster, self._rounds = cluster, []

    def check_between(self, *ports):
        cluster = self._cluster
        assert len(cluster.upgraded.intersection(ports)) == 1
        for source, target in (ports, reversed(ports)):
            name = f"round{len(self._rounds)}"
            self._rounds.append(name)
            with closing(cluster.plain_client(source)) as one, closing(cluster.plain_client(target)) as other:
                _write(one, name)
                self._share(one, name)
                _read(other, name)
                assert _scores(one, name) == _scores(other, name)
                _check_routing(one, other, name)
            self._check_status(source)
        cluster.check_publish(*ports)

    def check_kept(self):
        for port in self._cluster.ports:
            with closing(self._cluster.plain_client(port)) as client:
                for name in self._rounds:
                    _read(client, name)
                    assert _has_user(self._cluster.client(port), name)
        self._cluster.starling("check", self._cluster.address, "--data")

    def _share(self, client, name):
        length = str(100 + len(self._rounds))
        client.call("ACL", "SETUSER", name, "on", ">password", "~*", "+@all", "-@bloom")
        client.call("CONFIG", "SET", "slowlog-max-len", length)
        nodes = [*map(self._cluster.client, self._cluster.ports)]
        until("the directive", lambda: {config(node, "slowlog-max-len") for node in nodes} == {length})
        assert all(_has_user(node, name) for node in nodes)

    def _check_status(self, port):
        """Asks a node with the `starling` command of each release."""
        cluster = self._cluster
        options = cluster.local.tls.cli_args() if cluster.local.tls else []
        for tool in (CLI, releases.node_command()[:-1]):
            status = json.loads(output_of(*tool, "status", f"{HOST}:{port}", "--json", *options))
            assert {each["port"] for each in status["members"]} == {*cluster.ports}
            assert not [each for each in status["findings"] if "release" in each["code"]]


def _write(client, name):
    index = f"FT.CREATE {name} ON JSON PREFIX 1 {name}:json: FILTER @n>=10 NOFREQS SCHEMA $.n AS n NUMERIC"
    client.call(*index.split())
    client.call("FT.ALTER", name, "SCHEMA", "ADD", "$.text", "AS", "text", "TEXT")
    client.call(
        "FUNCTION", "LOAD", f"#!lua name={name}\nredis.register_function('{name}', function() return 7 end)"
    )
    for number in range(KEYS):
        document = {"n": number, "text": "common " + "rare" * (number % 10 == 0)}
        client.call("JSON.SET", f"{name}:json:{number}", "$", json.dumps(document))
        client.call("BF.ADD", f"{name}:bloom:{number}", number)
        client.call("FT.SUGADD", f"{name}:words:{number}", "word", 1)


def _read(client, name):
    for number in range(KEYS):
        assert client.call("JSON.GET", f"{name}:json:{number}", "$.n") == b"[%d]" % number
        assert client.call("BF.EXISTS", f"{name}:bloom:{number}", number) == 1
        assert client.call("FT.SUGGET", f"{name}:words:{number}", "wo") == [b"word"]
    assert client.call("FT.SEARCH", name, "common", "LIMIT", 0, 0) == [KEYS - 10]
    rows = client.call("FT.AGGREGATE", name, "*", "GROUPBY", 0, "REDUCE", "SUM", 1, "@n", "AS", "sum")
    assert rows[1:] == [[b"sum", b"%d" % sum(range(10, KEYS))]]
    assert client.call("FCALL", name, 1, name) == 7


def _scores(client, name):
    total, *found = client.call("FT.SEARCH", name, "rare", "NOCONTENT", "WITHSCORES")
    assert total == KEYS // 10 - 1
    return dict(zip(found[::2], found[1::2], strict=True))


def _check_routing(one, other, name):
    keys = [f"{name}:string:{number}" for number in range(KEYS)]
    one.call_all([("SET", key, key) for key in keys])
    assert other.call("MGET", *keys) == [key.encode() for key in keys]
    sha = one.call("SCRIPT", "LOAD", f"return redis.call('DEL', KEYS[1]) -- {name}")
    assert [other.call("EVALSHA", sha, 1, key) for key in keys] == [1] * KEYS
    assert other.call("BLPOP", keys[0], "0.01") is None


def _has_user(node, name):
    requests = [("ACL", "DRYRUN", name, *each.split()) for each in ("GET key", "BF.ADD key 1")]
    allowed, denied = node.pipeline(requests)
    return allowed == b"OK" and "no permissions" in str(denied)
