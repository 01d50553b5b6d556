"""Random requests that block clients and wake them."""

from __future__ import annotations

from tests.parity import draws as st
from tests.parity.drive_clients import MultiClientFamily, listening, request
from tests.support.multi_client import ClientId

KEYS = ["{k}a", "{k}b", "{k}c"]
CLIENTS = range(1, 4)

key = st.sampled_from(KEYS)
side = st.sampled_from(["LEFT", "RIGHT"])
end = st.sampled_from(["MIN", "MAX"])
count = st.sampled_from(["1", "2", "9"])
bad_timeout = st.sampled_from(["-1", "x", "1e400", "nan", "9223372036854775807"])
waits = st.one_of(
    request(st.sampled_from(["BLPOP", "BRPOP", "BZPOPMIN", "BZPOPMAX"]), key, "0"),
    request(st.sampled_from(["BLPOP", "BRPOP", "BZPOPMIN", "BZPOPMAX"]), key, key, "0"),
    request("BLMOVE", key, key, side, side, "0"),
    request("BRPOPLPUSH", key, key, "0"),
    request("BLMPOP 0 2", key, key, side),
    request("BLMPOP 0 2", key, key, side, "COUNT", count),
    request("BZMPOP 0 2", key, key, end, "COUNT", count),
    request("XREAD BLOCK 0 STREAMS", key, st.sampled_from(["$", "0", "1-1"])),
    request("XREADGROUP GROUP g me BLOCK 0 STREAMS", key, st.sampled_from([">", ">", "0"])),
)
refused = st.one_of(
    request(st.sampled_from(["BLPOP", "BRPOP", "BZPOPMIN", "BZPOPMAX"]), key, bad_timeout),
    request("BLMOVE", key, key, side, side, bad_timeout),
    request("BLMOVE", key, key, side, "MIDDLE 0"),
    request("BRPOPLPUSH", key, key, bad_timeout),
    request("BLMPOP", bad_timeout, "2", key, key, side),
    request("BZMPOP 0", st.sampled_from(["0", "x", "3"]), key, key, end),
    request("BZMPOP 0 1", key, end, "COUNT 0"),
    request("XREAD BLOCK", bad_timeout, "STREAMS", key, "$"),
    request("WAIT x 0"),
    request("WAIT 0 -1"),
)
fills = st.one_of(
    request(st.sampled_from(["LPUSH", "RPUSH"]), key, "x"),
    request(st.sampled_from(["LPUSH", "RPUSH"]), key, "x y z"),
    request("ZADD", key, "1 m 2 n"),
    request("XADD", key, st.sampled_from(["1-1", "1-2", "2-1"]), "f v"),
    request("XGROUP CREATE", key, "g $ MKSTREAM"),
    request("XGROUP DESTROY", key, "g"),
    request("SADD", key, "2 1"),
    request("SET", key, "s"),
    request("DEL", key),
    request(st.sampled_from(["RENAME", "RENAMENX", "LMOVE"]), key, key).map(
        lambda args: (*args, "LEFT", "RIGHT") if args[0] == "LMOVE" else args
    ),
    request("COPY", key, key, "REPLACE"),
    request("SORT", key, "ALPHA STORE", key),
    request(st.sampled_from(["ZUNIONSTORE", "ZDIFFSTORE"]), key, "2", key, key),
    request(st.sampled_from(["SUNIONSTORE", "SINTERSTORE"]), key, key, key),
    request("ZRANGESTORE", key, key, "0 -1"),
    request("GEOADD", key, "1 1 place"),
    request("GEOSEARCHSTORE", key, key, "FROMLONLAT 1 1 BYRADIUS 9 m"),
    request("XTRIM", key, "MAXLEN 0"),
    request("XDEL", key, "1-1"),
    request("XSETID", key, "9-9"),
)
others = st.one_of(
    request(st.sampled_from(["MULTI", "EXEC", "EXEC", "FLUSHALL", "DISCARD", "WAIT 0 0"])).map(
        lambda args: tuple(str(args[0]).split())
    ),
    request("TYPE", key),
    request("CLIENT UNBLOCK", st.sampled_from(CLIENTS).map(ClientId), st.sampled_from(["ERROR", "TIMEOUT"])),
    request("LRANGE", key, "0 -1"),
)
FAMILY = MultiClientFamily(
    "blmove blmpop blpop brpop brpoplpush bzmpop bzpopmax bzpopmin wait",
    mixes=(st.one_of(waits, waits, fills, fills, fills, others, refused),),
    clients=CLIENTS.stop,
    listeners=CLIENTS.start,
    before=st.just(listening()),
)
