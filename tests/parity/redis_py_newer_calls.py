"""Tests the commands that are newer than Redis 7.0 through redis-py. The redis-server used for comparison
lacks them, so the expected results are written out.
"""

from __future__ import annotations

from typing import Any

from redis.cluster import RedisCluster
from redis.commands.core import DataPersistOptions, HashDataPersistOptions

from tests.parity.redis_py_calls import LATER_S


def newer_commands(r: Any) -> None:
    """Calls the commands added after Redis 7.0 through the redis-py client `r`, and asserts their documented
    results.
    """
    r.flushall(target_nodes=RedisCluster.PRIMARIES)
    r.hset("{t}h", mapping={"a": 1, "b": 2, "c": 3})
    assert r.hexpire("{t}h", 1050, "a", "absent") == [1, -2]
    assert r.hexpire("{t}h", 10, "a", "b", nx=True) == [0, 1]
    assert r.hexpire("{t}h", 1050, "b", gt=True) == [1]
    assert r.hexpire("{t}h", 2050, "b", lt=True) == [0]
    assert r.hpexpire("{t}h", 2_050_000, "b", xx=True) == [1]
    assert [ttl // 100 for ttl in r.httl("{t}h", "a", "b")] == [10, 20]
    assert [ttl // 100_000 for ttl in r.hpttl("{t}h", "a", "b")] == [10, 20]
    assert r.httl("{t}h", "c", "absent") == [-1, -2]
    assert r.hexpireat("{t}h", LATER_S, "a") == [1]
    assert r.hpexpireat("{t}h", LATER_S * 1000 + 1, "b") == [1]
    assert r.hexpiretime("{t}h", "a", "b", "c") == [LATER_S, LATER_S + 1, -1]
    assert r.hpexpiretime("{t}h", "a", "b") == [LATER_S * 1000, LATER_S * 1000 + 1]
    assert r.hpersist("{t}h", "a", "c", "absent") == [1, -1, -2]
    assert r.hexpire("{t}h", 0, "b", "c") == [2, 2]
    assert r.hgetall("{t}h") == {b"a": b"1"}
    assert r.hpexpireat("{t}h", 1, "a") == [2]
    assert r.exists("{t}h") == 0
    # For a missing key, see https://redis.io/docs/latest/commands/hexpire/
    assert r.hexpire("{t}h", 10, "a") == [-2]
    assert r.hscan("{t}h", 0, no_values=True) == (0, [])
    assert r.waitaof(0, 0, 10, target_nodes=r.get_node_from_key("{t}h")) == [0, 0]
    newer_hash_commands(r)
    newer_string_commands(r)
    newer_list_and_set_commands(r)
    newer_stream_commands(r)
    valkey_commands(r)


def newer_hash_commands(r: Any) -> None:
    fields = {"name": "Ada", "token": "secret"}
    assert r.hsetex("{t}user", mapping=fields, ex=60, data_persist_option=HashDataPersistOptions.FNX) == 1
    assert r.hgetex("{t}user", "name", persist=True) == [b"Ada"]
    assert r.httl("{t}user", "name", "token") == [-1, 60]
    assert r.hgetdel("{t}user", "token", "none") == [b"secret", None]
    assert r.hgetall("{t}user") == {b"name": b"Ada"}


def newer_string_commands(r: Any) -> None:
    assert r.set("{t}lock", "mine", ifne="theirs", ex=10)
    assert r.set("{t}lock", "mine still", ifeq="theirs") is None
    digest = r.digest("{t}lock")
    assert r.set("{t}lock", "changed", ifdeq=digest)
    assert r.delex("{t}lock", ifdeq=digest) == 0
    assert r.delex("{t}lock", ifeq="changed") == 1
    assert r.msetex({"{t}a": 1, "{t}b": 2}, data_persist_option=DataPersistOptions.NX, ex=10) == 1
    assert r.msetex({"{t}b": 5, "{t}c": 5}, data_persist_option=DataPersistOptions.NX) == 0
    assert [r.increx("{t}hits", ubound=2, ex=60, enx=True) for _ in range(3)] == [[1, 1], [2, 1], [2, 0]]
    assert [float(each) for each in r.increx("{t}share", byfloat=0.5)] == [0.5, 0.5]


def valkey_commands(r: Any) -> None:
    """Checks the replies of DELIFEQ and CLUSTERSCAN, two Valkey commands for which redis-py has no
    methods.
    """
    r.set("{t}mine", "x")
    assert [r.execute_command("DELIFEQ", "{t}mine", text) for text in ("y", "x")] == [0, 1]
    cursor, keys = r.execute_command("CLUSTERSCAN", "0", target_nodes=r.get_node_from_key("{t}mine"))
    assert cursor != b"0"
    assert isinstance(keys, list)


def newer_list_and_set_commands(r: Any) -> None:
    r.rpush("{t}todo", 1, 2, 3)
    assert r.lmovem("{t}todo", "{t}doing", count=2, mode="COUNT", ordering="BULK") == [b"1", b"2"]
    assert r.blmovem("{t}todo", "{t}doing", 1, count=2, mode="EXACTLY", ordering="OBO") is None
    r.sadd("{t}one", "a", "b")
    r.sadd("{t}two", "b", "c")
    assert r.sunioncard(2, ["{t}one", "{t}two"]) == 3
    assert r.sdiffcard(2, ["{t}one", "{t}two"]) == 1


def newer_stream_commands(r: Any) -> None:
    """Checks the stream commands and options of Redis 8.2 to 8.10."""
    first, second, third = (r.xadd("{t}s", {"n": n}, idmp=("p", b"%d" % n)) for n in range(3))
    assert r.xadd("{t}s", {"n": 9}, idmp=("p", b"0")) == first
    assert r.xadd("{t}s", {"n": 9}, idmpauto="p") == r.xadd("{t}s", {"n": 9}, idmpauto="p")
    assert r.xcfgset("{t}s", idmp_duration=50, idmp_maxsize=7)
    assert r.xinfo_stream("{t}s")["idmp-maxsize"] == 7
    r.xgroup_create("{t}s", "g", id="0")
    assert _entries(r.xreadgroup("g", "ann", {"{t}s": ">"}, count=2, max_count=3, max_size=1000)) == 2
    assert r.xdelex("{t}s", first, "9-9", ref_policy="ACKED") == [2, -1]
    assert r.xackdel("{t}s", "g", first, third, ref_policy="ACKED") == [1, -1]
    assert r.xnack("{t}s", "g", "FAIL", second, retrycount=5) == 1
    assert r.xpending_range("{t}s", "g", "-", "+", 9)[0]["times_delivered"] == 5
    assert _entries(r.xreadgroup("g", "bob", {"{t}s": ">"}, count=1, claim_min_idle_time=1000)) == 1
    assert r.xtrim("{t}s", maxlen=0, approximate=False, ref_policy="ACKED") == 0
    assert r.xadd("{t}s", {"n": 1}, maxlen=0, approximate=False, ref_policy="DELREF")
    assert (r.xlen("{t}s"), r.xpending("{t}s", "g")["pending"]) == (0, 0)


def _entries(reply: Any) -> int:
    """Returns the number of entries in a single-stream XREADGROUP reply. With RESP3, redis-py nests the
    entries one level deeper.
    """
    [(_, entries)] = reply.items() if isinstance(reply, dict) else reply
    return len(entries[0] if isinstance(reply, dict) else entries)
