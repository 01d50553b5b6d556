"""Checks that a directive changes a node's behaviour, whether it is given at startup or with CONFIG SET."""

from __future__ import annotations

import pytest

from starling.protocol.resp.primitives import encode_command
from tests.cluster.node.single import SingleNode

LONG = "x" * 40
FILL = ";".join(f"SET k{number} {LONG}" for number in range(5))
STREAM = ";".join(f"XADD s {number}-1 f {LONG}" for number in range(1, 7)) + ";XTRIM s MAXLEN ~ 2;XLEN s"
LOG_ALL = "CONFIG SET slowlog-log-slower-than 0"
ORPHAN = "REPLICAOF 10.0.0.2 7000"
AOF = "CONFIG SET appendonly yes;wait"

# A directive with its value, a script, and text that the output has only with that value. In a script,
# "wait" lets three seconds pass, "connect" opens another connection, and "disk" and "log" show those.
CASES = [
    ("timeout 1", "wait", "closed"),
    ("maxclients 1", "connect", "max number of clients"),
    ("protected-mode yes", "connect;PING", "DENIED"),
    ("requirepass secret", "connect;PING", "NOAUTH"),
    ("acl-pubsub-default allchannels", "ACL SETUSER app;ACL LIST", "app off sanitize-payload &*"),
    ("acllog-max-len 1", "AUTH a x;AUTH b x;ACL LOG", "*1\r\n*20"),
    ("loglevel debug", "EVAL redis.log(0,42) 0;log", " . 42"),
    ("log-format json", "SAVE;log", '"message":"DB saved'),
    ("save 1 1", "SET k v;wait;disk", "REDIS0"),
    ("rdbcompression no", f"SET k {LONG};SAVE;disk", LONG),
    ("appendonly yes", "wait;SET k v;wait;disk", "$1\r\nk\r\n"),
    ("aof-timestamp-enabled yes", f"{AOF};SET k v;wait;disk", "#TS:"),
    ("aof-use-rdb-preamble no", f"{AOF};disk", "base.aof"),
    ("aof-disable-auto-gc yes", f"{AOF};BGREWRITEAOF;wait;disk", "type h"),
    ("auto-aof-rewrite-min-size 100", f"{AOF};{FILL};wait;log", "Starting automatic rewriting"),
    ("replica-read-only no", f"{ORPHAN};SET k v;EXISTS k", ":1"),
    ("replica-serve-stale-data no", f"SET k v;{ORPHAN};GET k", "MASTERDOWN"),
    ("replica-priority 7", f"{ORPHAN};INFO replication", "slave_priority:7"),
    ("replica-announced no", f"{ORPHAN};INFO replication", "replica_announced:0"),
    ("repl-backlog-size 2mb", "INFO replication", "repl_backlog_size:2097152"),
    ("min-replicas-to-write 1", "SET k v", "NOREPLICAS"),
    ("maxmemory 1", "SET k v;SET k v", "OOM"),
    ("maxmemory-policy allkeys-lfu", "SET k v;OBJECT FREQ k", ":5"),
    (
        "lfu-log-factor 0",
        "CONFIG SET maxmemory-policy allkeys-lfu;SET k v" + ";GET k" * 9 + ";OBJECT FREQ k",
        ":14",
    ),
    ("lazyfree-lazy-expire yes", f"{AOF};SET k v PX 1;wait;disk", "UNLINK"),
    ("slowlog-log-slower-than 0", "ECHO a;SLOWLOG GET", "ECHO"),
    ("slowlog-max-len 1", f"{LOG_ALL};PING;PING;SLOWLOG LEN", ":1"),
    ("slowlog-entry-max-argc 2", f"{LOG_ALL};DEL a b c;SLOWLOG GET 1", "(3 more arguments)"),
    ("slowlog-entry-max-string-len 4", f"{LOG_ALL};GET abcdef;SLOWLOG GET 1", "abcd... (2 more bytes)"),
    ("latency-tracking no", "CONFIG RESETSTAT;PING;INFO latencystats", "Latencystats\r\n\r\n"),
    ("latency-tracking-info-percentiles 75", "PING;INFO latencystats", "p75="),
    ("notify-keyspace-events E$", "HELLO 3;PSUBSCRIBE *;SET k v", "__keyevent@0__:set"),
    ("hash-max-listpack-entries 1", "HSET h a 1 b 2;OBJECT ENCODING h", "hashtable"),
    ("hash-max-listpack-value 1", "HSET h a 12;OBJECT ENCODING h", "hashtable"),
    ("set-max-intset-entries 1", "SADD s 1 2;OBJECT ENCODING s", "listpack"),
    ("set-max-listpack-entries 1", "SADD s a b;OBJECT ENCODING s", "hashtable"),
    ("set-max-listpack-value 1", "SADD s ab;OBJECT ENCODING s", "hashtable"),
    ("list-max-listpack-size 1", "RPUSH l a b;OBJECT ENCODING l", "quicklist"),
    ("zset-max-listpack-entries 1", "ZADD z 1 a 2 b;OBJECT ENCODING z", "skiplist"),
    ("zset-max-listpack-value 1", "ZADD z 1 ab;OBJECT ENCODING z", "skiplist"),
    ("hll-sparse-max-bytes 1", "PFADD p a b;STRLEN p", ":12304"),
    ("stream-node-max-entries 2", STREAM, ":4\r\n:2"),
    ("stream-node-max-bytes 10", STREAM, ":4\r\n:2"),
    ("proto-max-bulk-len 1mb", "SETRANGE k 2000000 x", "exceeds maximum"),
    ("client-output-buffer-limit normal 100kb 0 0", "SETRANGE k 2000000 x;GET k", "closed"),
    ("tracking-table-max-keys 1", "HELLO 3;CLIENT TRACKING on;GET a;GET b;GET c;wait", "invalidate"),
]


def output(script: str, *, at_start: str = "", later: str = "") -> str:
    name, _, value = (at_start or later).partition(" ")
    single = SingleNode(**({name: value} if at_start else {}))
    client = single.connect()
    if later:
        assert client.send(encode_command([b"CONFIG", b"SET", name.encode(), value.encode()])) == b"+OK\r\n"
    seen = b""
    for step in script.split(";"):
        if step == "wait":
            seen += client.take(3000)
        elif step == "connect":
            client = single.connect()
            seen += client.take()
        elif step == "log":
            seen += "\n".join(single.world.lines).encode()
        elif step == "disk":
            seen += b"".join(path.encode() + data for path, data in single.disk.contents.items())
        elif not client.is_closed:
            seen += client.send(f"{step}\r\n".encode())
    return seen.decode("latin-1") + ("closed" if client.is_closed else "")


@pytest.mark.parametrize(("setting", "script", "sign"), CASES, ids=[case[0] for case in CASES])
def test_a_directive_has_its_effect(setting: str, script: str, sign: str) -> None:
    assert sign not in output(script)
    assert sign in output(script, at_start=setting)
    assert sign in output(script, later=setting)
