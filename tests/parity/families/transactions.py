"""Random requests for transactions."""

from __future__ import annotations

from tests.parity import draws as st
from tests.parity.drive_clients import MultiClientFamily, listening, request

KEYS = ["k", "l"]
key = st.sampled_from(KEYS)
control = st.one_of(
    request(st.sampled_from(["MULTI", "MULTI", "EXEC", "EXEC", "EXEC", "DISCARD", "UNWATCH"])),
    request(st.sampled_from(["MULTI", "EXEC", "DISCARD", "UNWATCH"]), "now"),
    request("WATCH", key),
    request("WATCH", key, key),
    request("WATCH"),
)
commands = st.one_of(
    request("SET", key, st.sampled_from(["1", "x"])),
    request(st.sampled_from(["GET", "INCR", "DEL", "TYPE", "LPOP", "EXISTS", "PERSIST", "TTL"]), key),
    request("LPUSH", key, "x"),
    request(st.sampled_from(["NOSUCH", "GET", "PING", "SELECT 1", "SELECT 0", "FLUSHALL", "SWAPDB 0 1"])).map(
        lambda args: tuple(str(args[0]).split())
    ),
    request("BLPOP", key, "0"),
    request("BLMOVE", key, key, "LEFT RIGHT 0"),
    request("BZPOPMIN", key, "0"),
    request("XREAD BLOCK 0 STREAMS", key, "$"),
    request("WAIT 0 0"),
    request("PUBLISH a m"),
    request("SUBSCRIBE a"),
    request("RENAME", key, key),
    request("PEXPIREAT", key, st.sampled_from(["1", "4000000000000"])),
)
FAMILY = MultiClientFamily(
    "discard exec multi unwatch watch",
    mixes=(st.one_of(control, commands),),
    clients=3,
    listeners=1,
    before=st.just(listening()),
    expiring_keys=KEYS,
)
