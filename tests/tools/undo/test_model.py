"""Compares `starling undo` with a model, after random writes of all types. STARLING_UNDO_SEEDS adds seeds."""

import json
import os
import re
import shlex
from contextlib import suppress
from random import Random

import pytest
import redis

from starling.protocol.resp.inline import split_args
from starling.testing import Cluster, Server
from starling.tools.lib.bulk.writing.values import EXPIRY_SLACK_MS
from tests.propagation.contents import contents
from tests.support.local import Local

pytestmark = pytest.mark.e2e

SEEDS = range(int(os.environ.get("STARLING_UNDO_SEEDS", "1")))
FAR_MS = 4_000_000_000_000
WRITES = {
    "string": ["SET K V", "APPEND K V", "SET K N PXAT T", "SETBIT K N 1", "SETRANGE K 600000 V"],
    "sketch": ["PFADD K V N", "PFCOUNT K"],
    "list": ["RPUSH K V N", "LPOP K", "LMOVE K L LEFT RIGHT", "RPUSH K MANY"],
    "set": ["SADD K N", "SADD K V", "SPOP K", "SUNIONSTORE K K L", "SADD K MANY"],
    "zset": ["ZADD K N V", "ZINCRBY K 0.5 V", "ZPOPMIN K", "GEOADD K 1 2 V"],
    "hash": [
        "HSET K V N",
        "HDEL K V",
        "HSETEX K PXAT T FIELDS 1 V N",
        "HPERSIST K FIELDS 1 V",
        "HSET K MANY",
    ],
    "stream": ["XADD K * f V", "XGROUP CREATE K g 0 MKSTREAM", "XREADGROUP GROUP g V COUNT 1 STREAMS K >"],
    "json": ["JSON.SET K $ [N]", "JSON.ARRAPPEND K $ N"],
    "bloom": ["BF.ADD K V"],
    "series": [
        "TS.ADD K N N ON_DUPLICATE SUM",
        "TS.INCRBY K N TIMESTAMP 9",
        "TS.MADD K N 1 L N 2",
        "TS.DEL K N 9",
    ],
    "rules": [
        "TS.ADD K N N ON_DUPLICATE LAST",
        "TS.CREATE L; TS.CREATERULE K L AGGREGATION avg 2; TS.MADD K N 1 K 9 2",
    ],
    "array": ["ARSET K N V", "ARINSERT K V", "ARRING K 3 V", "ARDEL K N", "ARSET K 0 MANY"],
    "cuckoo": ["CF.ADD K V", "CF.DEL K V"],
    "cms": ["CMS.INITBYDIM K 9 2; CMS.INCRBY K V N", "CMS.MERGE K 1 L"],
    "topk": ["TOPK.RESERVE K 2 2 2 0.9; TOPK.ADD K V N"],
    "tdigest": ["TDIGEST.CREATE K; TDIGEST.ADD K N", "TDIGEST.MERGE K 1 L"],
    "suggestions": ["FT.SUGADD K V 1"],
}
ON_ANY = ["DEL K", "PEXPIREAT K T", "PERSIST K", "RENAME K L", "COPY K L REPLACE"]
ACROSS_DATABASES = ["MOVE K D", "COPY K L DB D REPLACE"]
TAGS = [b"{38527}", b"{75215}", b"{71970}", b"{97760}", b"{79603}", b"{98551}"]
"""They are in the slots 0 to 4, which a reshard moves first, and in the last slot."""
NAMES = [b"a", b"b", b'\xff" \n']


class Data:
    """`primaries` returns a function for each primary that gives a connection to one of its databases."""

    def __init__(self, seed, databases, ports, port_of):
        self.random, self.databases, self._ports, self._port_of = Random(seed), databases, ports, port_of
        self._clients = {}

    def call(self, database, key, *argv):
        return self.on(self._port_of(key), database).execute_command(*argv)

    def on(self, port, database):
        if (port, database) not in self._clients:
            client = self._clients[port, database] = redis.Redis("127.0.0.1", port, db=database)
            client.response_callbacks.clear()
        return self._clients[port, database]

    def key(self, kind=None, tag=None):
        pick = self.random.choice
        return (tag or pick(TAGS)) + (kind or pick([*WRITES])).encode() + pick(NAMES)

    def write(self, count):
        pick = self.random.choice
        for _ in range(count):
            kind, tag = pick([*WRITES]), pick(TAGS)
            others = ON_ANY + ACROSS_DATABASES * (len(self.databases) > 1)
            template = pick(others if self.random.random() < 0.2 else WRITES[kind])
            if ("MANY" in template or "SETRANGE" in template) and self.random.random() < 0.9:
                continue
            number = self.random.randrange(9)
            values = {
                "K": [self.key(kind, tag)],
                "L": [self.key(kind, tag)],
                "V": [pick(("x", "y", "z"))],
                "N": [number],
                "[N]": [f"[{number}]"],
                "T": [FAR_MS + number * 10 * EXPIRY_SLACK_MS],
                "D": [pick(self.databases)],
                "MANY": [self.random.randbytes(500) for _ in range(1200 * ("MANY" in template))],
            }
            database = pick(self.databases)
            for request in template.split(";"):
                with suppress(redis.ResponseError):
                    argv = [arg for each in request.split() for arg in values.get(each, [each])]
                    self.call(database, tag, *argv)

    def rewrite(self, count):
        """Returns the keys. Some end up as they were, which only the archive's stream can show."""
        keys = {(self.random.choice(self.databases), self.key()) for _ in range(count)}
        for database, key in sorted(keys):
            payload, expire_ms = (self.call(database, key, name, key) for name in ("DUMP", "PEXPIRETIME"))
            self.call(database, key, "SET", key, "good")
            if self.random.random() < 0.5:
                again = "RESTORE", key, max(expire_ms, 0), payload, "REPLACE", "ABSTTL"
                self.call(database, key, *(again if payload else ("DEL", key)))
        return keys

    def read(self):
        """A local engine turns the payloads into plain values."""
        local = Local()
        for port in self._ports():
            for database in self.databases:
                client = self.on(port, database)
                local.call("SELECT", str(database))
                for key in client.execute_command("KEYS", "{*"):
                    payload, expire_ms = (
                        client.execute_command(name, key) for name in ("DUMP", "PEXPIRETIME")
                    )
                    # MIGRATE shifts an expiry time.
                    local.call("RESTORE", key, str(round(expire_ms, -4)), payload, "ABSTTL")
        return contents(local.server, 0)


def check(archive, data, starling, tmp_path, within, afterwards):
    data.write(700)
    start, before = archive.mark(), data.read()
    data.write(100)
    within()
    data.write(100)
    end, after = archive.mark(), data.read()
    rewritten = data.rewrite(40)
    afterwards()
    live = data.read()
    changed = {key for key in before | after if before.get(key) != after.get(key)}
    dependent = {key for key in changed & rewritten if live.get(key) != before.get(key)}

    output = archive.undo(start, end, "--match", "{*", "--list", path := tmp_path / "list")
    lines = (split_args(each.partition(b"  # ")[0]) for each in path.read_bytes().splitlines())
    conflicts = {(int(database), key) for action, database, key in lines if action == b"conflict"}
    assert dependent and dependent <= conflicts and len(changed - conflicts) > 20
    assert len(conflicts - rewritten) < 10  # They were written together with a rewritten key.
    expected = live | {key: before.get(key) for key in changed - conflicts}
    assert data.read() == {key: value for key, value in expected.items() if value}

    starling(*shlex.split(re.search(r"run `starling (.*)`", output)[1]), "--yes")
    assert data.read() == live
    archive.undo(start, end, "--match", "{*", "--overwrite")
    assert data.read() == {
        key: value for key in live | before if (value := (before if key in changed else live).get(key))
    }
    assert "nothing to undo" in archive.undo(start, end, "--match", "{*", "--overwrite")
    return start, end


@pytest.mark.parametrize("seed", SEEDS)
def test_several_databases(archived, starling, tmp_path, seed):
    with Server() as server:
        data = Data(seed, [0, 1, 5], lambda: [server.port], lambda _: server.port)

        def within():
            data.call(1, None, "FLUSHDB")
            data.call(0, None, "SWAPDB", 1, 5)

        check(archived(server), data, starling, tmp_path, within, lambda: None)


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize("method", ["atomic", "keys"])
def test_reshards_within_and_after_the_period(archived, starling, tmp_path, seed, method):
    options = {"write_acks": 0, "node_timeout_ms": 30_000, "cluster_databases": 6}
    with Cluster(primaries=2, replicas=0, **options) as cluster:
        first, second = cluster.primary_of(TAGS[0]), cluster.primary_of(TAGS[-1])
        owners = {tag: cluster.primary_of(tag) for tag in TAGS}
        data = Data(seed, [0, 5], lambda: [first.port, second.port], lambda key: owners[key[:7]].port)

        def reshard():
            before = dict(owners)
            cluster.move_slots(2, first, second, method)
            owners.update({tag: cluster.primary_of(tag) for tag in TAGS})
            assert owners != before

        def logged_reshard():
            start = archive.mark()
            reshard()
            data.call(5, TAGS[0], "SET", tock := f"tock{TAGS[0].decode()}", 1)
            log = starling(
                "archive", "log", archive.running.place, "--json", "--from", start, "--to", archive.mark()
            )
            lines = map(json.loads, log.out.splitlines())
            assert {(each["database"], each["command"][1]) for each in lines} == {(0, "tick"), (5, tock)}

        check(archive := archived(cluster), data, starling, tmp_path, reshard, logged_reshard)
