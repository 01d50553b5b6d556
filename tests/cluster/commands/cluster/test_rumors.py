from __future__ import annotations

from typing import Any

from starling.protocol.gossip.messages import ClaimFact, FailFact, MemberFact, SuspectFact
from starling.protocol.resp.types import ErrorReply
from tests.support.local import Local

A, B = "a" * 40, "b" * 40


def rumors(node: Local, since: int | str = 0) -> Any:
    return node.call("CLUSTER", "RUMORS", since)


def test_each_rumor_type_has_its_own_fields() -> None:
    node = Local(cluster=True)
    core = node.server.core
    assert core is not None
    assert rumors(node) == []
    for fact in (
        MemberFact(A, 3, "10.0.0.1", 7000, 17000),
        ClaimFact(A, 4, 9, "", 0b1011),
        ClaimFact(A, 5, 9, B, 0),
        SuspectFact(A, 6),
        FailFact(A, 7, 3, 1, 3),
    ):
        core.rumor_trace.add(core.now_ms, fact, B if fact.version == 3 else "")
    reply = rumors(node)
    first, about = reply[0][b"id"], {b"time": core.now_ms, b"node": A.encode()}
    assert reply == [
        {b"id": first, b"rumor": b"member", b"version": 3, b"from": B.encode(), **about},
        {b"id": first + 1, b"rumor": b"claim", b"version": 4, b"slots": 3, **about},
        {b"id": first + 2, b"rumor": b"claim", b"version": 5, b"primary": B.encode(), **about},
        {b"id": first + 3, b"rumor": b"doubt", b"version": 6, **about},
        {b"id": first + 4, b"rumor": b"fail", b"version": 7, **about},
    ]
    assert rumors(node, first + 2) == reply[3:]


def test_cluster_rumors_rejects_a_bad_id_and_standalone_mode() -> None:
    assert rumors(Local(cluster=True), "x") == ErrorReply(b"ERR value is not an integer or out of range")
    assert rumors(Local()) == ErrorReply(b"ERR This instance has cluster support disabled")
