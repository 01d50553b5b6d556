"""All rows of CPU time per command, including those for scripts, transactions, Pub/Sub and introspection.

A row's ID starts with its command, followed by the form and the size of the data where there are several.
"""

from __future__ import annotations

from hashlib import sha1

from starling.tools.bench.workloads import collection_cases, stream_cases, string_cases
from starling.tools.bench.workloads.cases import Case, on
from starling.tools.bench.workloads.datasets import Dataset
from starling.tools.bench.workloads.string_cases import COUNTERS, SMALL, STRINGS

RATE_LIMITER = """
local count = redis.call('INCR', KEYS[1])
if count == 1 then redis.call('PEXPIRE', KEYS[1], ARGV[1]) end
return count
"""
_GET = "return(redis.call('GET',KEYS[1]))"  # A template's arguments cannot hold spaces.
_UPDATE_JOB = """
local job = cjson.decode(ARGV[1])
job.attempts = job.attempts + 1
redis.call('HSET', KEYS[1], 'job', CODEC(job))
return redis.call('HGET', KEYS[1], 'job')
"""
_JOB = '{"id":$serial,"name":"send-email","attempts":0,"tags":["a","bc"],"opts":{"delay":1.5,"lifo":false}}'
_LIBRARY = """#!lua name=bench
local function get(keys) return redis.call('GET', keys[1]) end
redis.register_function{function_name = 'get', callback = get, flags = {'no-writes'}}
"""
_FUNCTIONS = (("FUNCTION", "LOAD", "REPLACE", _LIBRARY),)


def sha(script: str) -> str:
    """Returns the name by which EVALSHA calls a script."""
    return sha1(script.encode(), usedforsecurity=False).hexdigest()


def _script(row_id: str, script: str, args: str, data: Dataset, undo: str = "") -> Case:
    command = "EVALSHA_RO" if row_id == "evalsha_ro" else "EVALSHA"
    setup = (("SCRIPT", "LOAD", script),)
    return Case(row_id, f"{command} {sha(script)} 1 {args}", undo, data=data, setup=setup)


_SUGGEST, _DROP = "FT.SUGADD $tmp suggestion $n", "DEL $tmp"
_OTHERS = [
    Case("eval", f"EVAL {_GET} 1 $key", data=SMALL),
    Case("eval_ro", f"EVAL_RO {_GET} 1 $key", data=SMALL),
    _script("evalsha", _GET, "$key", SMALL),
    _script("evalsha_ro", _GET, "$key", SMALL),
    Case("fcall", "FCALL get 1 $key", data=SMALL, setup=_FUNCTIONS),
    Case("fcall_ro", "FCALL_RO get 1 $key", data=SMALL, setup=_FUNCTIONS),
    Case("exec", "MULTI; INCR $key; EXPIRE $key $ttl; EXEC", "SET $key $value", data=COUNTERS),
    Case("watch", "WATCH $key; UNWATCH", data=SMALL),
    Case("ft.sugadd", _SUGGEST, _DROP, data=SMALL),
    Case("ft.sugget", "FT.SUGGET $tmp sug", _DROP, _SUGGEST, SMALL),
    Case("ft.suglen", "FT.SUGLEN $tmp", _DROP, _SUGGEST, SMALL),
    Case("ft.sugdel", "FT.SUGDEL $tmp suggestion", _DROP, _SUGGEST, SMALL),
    Case("publish:unheard", "PUBLISH $key $new", data=SMALL, misses=True),
    Case("publish:pattern", "PUBLISH news.$n $new", data=SMALL, listener="PSUBSCRIBE news.*"),
    *on(
        STRINGS,
        Case("publish", "PUBLISH news $new", listener="SUBSCRIBE news"),
        Case("spublish", "SPUBLISH news $new", listener="SSUBSCRIBE news"),
    ),
    Case("ping", "PING", data=SMALL),
    Case("dbsize", "DBSIZE", data=SMALL),
    Case("info", "INFO", data=SMALL),
    Case("cluster-slots", "CLUSTER SLOTS", data=SMALL),
    Case("cluster-shards", "CLUSTER SHARDS", data=SMALL),
]

COMMANDS = [*string_cases.CASES, *collection_cases.CASES, *stream_cases.CASES, *_OTHERS]

SCRIPTS = [
    _script("script:rate-limiter", RATE_LIMITER, "$tmp 60000", COUNTERS, "DEL $tmp"),
    *(
        _script(f"script:{name}", _UPDATE_JOB.replace("CODEC", codec), f"$tmp {_JOB}", COUNTERS, "DEL $tmp")
        for name, codec in (("cjson", "cjson.encode"), ("cmsgpack", "cmsgpack.pack"))
    ),
]
