"""Random requests for Pub/Sub and keyspace events."""

from __future__ import annotations

from tests.parity import draws as st
from tests.parity.drive_clients import MultiClientFamily, listening, request

channel = st.sampled_from(["a", "b", "ab"])
# No two patterns match the same channel, because their delivery order depends on a hash table.
pattern = st.sampled_from(["a*", "[b-c]", "?x"])
chatter = st.one_of(
    request(st.sampled_from(["SUBSCRIBE", "UNSUBSCRIBE", "SSUBSCRIBE", "SUNSUBSCRIBE"]), channel),
    request(st.sampled_from(["SUBSCRIBE", "UNSUBSCRIBE", "SSUBSCRIBE", "SUNSUBSCRIBE"]), channel, channel),
    request(st.sampled_from(["PSUBSCRIBE", "PUNSUBSCRIBE"]), pattern),
    request(st.sampled_from(["PUBLISH", "SPUBLISH"]), channel, "message"),
    request("PUBSUB", st.sampled_from(["NUMSUB", "SHARDNUMSUB"]), channel, channel),
    request("PUBSUB", st.sampled_from(["NUMSUB", "SHARDNUMSUB", "NUMPAT"])),
    # Each pattern matches at most one channel, because the order of several depends on a hash table.
    request("PUBSUB", st.sampled_from(["CHANNELS", "SHARDCHANNELS"]), st.sampled_from(["b", "[b-c]"])),
    request("PUBSUB", st.sampled_from(["CHANNELS", "SHARDCHANNELS", "NUMPAT"]), "a b"),
    # UNSUBSCRIBE without arguments is left out, because its reply order depends on a hash table.
    request(st.sampled_from(["PING", "SUBSCRIBE", "PSUBSCRIBE", "SSUBSCRIBE", "PUBLISH", "SPUBLISH", "GET"])),
    request(st.sampled_from(["MULTI", "EXEC", "EXEC", "DISCARD"])),
    request(st.sampled_from(["PUBLISH", "SPUBLISH"]), channel),
    request("PUBLISH", channel, "a b"),
    request("GET", channel),
)


def unrefused(name: str) -> tuple[str, str]:
    return (name, "error")


FAMILY = MultiClientFamily(
    """psubscribe publish pubsub|channels pubsub|numpat pubsub|numsub pubsub|shardchannels pubsub|shardnumsub
    punsubscribe spublish ssubscribe subscribe sunsubscribe unsubscribe""",
    mixes=(chatter,),
    untaken=frozenset(map(unrefused, ["punsubscribe", "sunsubscribe", "unsubscribe"])),
)

key = st.sampled_from(["k", "l"])
changes = st.one_of(
    request("SET", key, "1"),
    request("SET", key, "1", "EX", "100"),
    request("GETEX", key, "PERSIST"),
    request("GETSET", key, "2"),
    request(st.sampled_from(["GET", "DEL", "TYPE", "INCR", "EXISTS", "PERSIST", "GETDEL", "LLEN"]), key),
    request("EXPIRE", key, st.sampled_from(["100", "-1"])),
    request("APPEND", key, "x"),
    request("RPUSH", key, "a", "b"),
    request("BLPOP", key, "0"),
    request("LMOVE", key, key, "LEFT", "RIGHT"),
    request("SORT", key, "ALPHA", "STORE", key),
    request("RENAME", key, key),
    request("COPY", key, key),
    request("COPY", key, key, "DB", "1"),
    request("MOVE", key, "1"),
    request("FLUSHALL"),
    request("HSET", key, "f", "1"),
    request("ZADD", key, "1", "m"),
    request("ZRANGESTORE", key, key, "0", "-1"),
    request("ZPOPMIN", key),
    request("SADD", key, "m"),
    request("SPOP", key),
    request("SUNIONSTORE", key, key, key),
    request("MSET", key, "1", key, "2"),
    request("PFADD", key, "1"),
    request("SETBIT", key, "1", "1"),
    request("BITOP", "NOT", key, key),
)

EVENTS = MultiClientFamily(
    "",
    mixes=(changes,),
    # A separate listener: for a client's own changes, Redis sends some replies before the event and some
    # after.
    listeners=1,
    before=st.sampled_from(["KEA", "KEAmn", "KEn", "Em", "Kg$", "A", "KElshz"]).map(listening),
    expiring_keys=["k", "l"],
)
