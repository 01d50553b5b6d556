"""Random requests for client-side caching."""

from __future__ import annotations

from tests.parity import draws as st
from tests.parity.drive_clients import MultiClientFamily, Request, request
from tests.support.multi_client import ClientId

key = st.sampled_from(["a", "b", "ab"])
option = st.sampled_from(
    [(), ("BCAST",), ("OPTIN",), ("OPTOUT",), ("NOLOOP",), ("BCAST", "PREFIX", "a"), ("PREFIX", "b"), ("x",)]
)
status = st.sampled_from(["ON", "ON", "ON", "OFF", "x"])
requests: st.Draws[Request] = st.one_of(
    st.tuples(status, option, option).map(
        lambda parts: ("CLIENT", "TRACKING", parts[0], *parts[1], *parts[2])
    ),
    st.tuples(st.sampled_from([0, 1, 2]), option).map(
        lambda parts: ("CLIENT", "TRACKING", "ON", "REDIRECT", ClientId(parts[0]), *parts[1])
    ),
    request("CLIENT", "CACHING", st.sampled_from(["YES", "NO", "x"])),
    request("GET", key),
    request("MGET", key, key),
    request("SET", key, "1"),
    request("SET", key, "1"),
    request("DEL", key, key),
    request("EXPIRE", key, "-1"),
    request(st.sampled_from(["FLUSHALL", "MULTI", "EXEC", "PING"])),
    request("SUBSCRIBE", "__redis__:invalidate"),
    request("RENAME", key, key),
    request("EVAL", st.sampled_from(["redis.call('set',KEYS[1],1)", "redis.call('get',KEYS[1])"]), "1", key),
)

TRACKING = MultiClientFamily("", mixes=(requests,), expiring_keys=["a", "b"])
