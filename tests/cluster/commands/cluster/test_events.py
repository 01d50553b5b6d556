from __future__ import annotations

from typing import Any

import pytest

from starling.cluster.core.effects import ClusterEvent
from starling.protocol.resp.types import ErrorReply
from tests.support.local import NOW_MS, Local

A, B = "a" * 40, "b" * 40
EVENTS = (
    ClusterEvent("notice", "", "fail", A, voters=(B,)),
    ClusterEvent("warning", "", "election", B, A, 8),
    ClusterEvent("debug", "", "slots", B, A, slots=0b1011),
    ClusterEvent("notice", "", "address", A, address="10.0.0.1:7000"),
    ClusterEvent("warning", "", "cluster-ok"),
)


@pytest.fixture
def node() -> Local:
    local = Local(cluster=True)
    for event in EVENTS:
        local.server.cluster_events.add(NOW_MS, 7, event)
    return local


def events(node: Local, *args: str) -> Any:
    return node.call("CLUSTER", "EVENTS", *args)


def test_each_event_has_only_its_non_empty_fields(node: Local) -> None:
    reply = events(node)
    first = reply[0][b"id"]
    a, b = A.encode(), B.encode()
    expected: list[tuple[int, bytes, dict[bytes, Any]]] = [
        (7, b"fail", {b"node": a, b"voters": [b]}),
        (8, b"election", {b"node": b, b"primary": a}),
        (7, b"slots", {b"node": b, b"from": a, b"slots": [0, 1, 3, 3]}),
        (7, b"address", {b"node": a, b"address": b"10.0.0.1:7000"}),
        (7, b"cluster-ok", {}),
    ]
    assert reply == [
        {b"id": first + number, b"time": NOW_MS, b"epoch": epoch, b"event": kind, **details}
        for number, (epoch, kind, details) in enumerate(expected)
    ]


def test_count_and_since_select_events(node: Local) -> None:
    every = events(node)
    assert events(node, "COUNT", "2") == every[-2:]
    since = str(every[1][b"id"])
    assert events(node, "SINCE", since) == every[2:]
    assert events(node, "since", since, "count", "1") == every[2:3]


@pytest.mark.parametrize(
    ("args", "error"),
    [
        (("COUNT",), "ERR syntax error"),
        (("LIMIT", "1"), "ERR syntax error"),
        (("COUNT", "0"), "ERR count should be greater than 0"),
        (("SINCE", "x"), "ERR value is not an integer or out of range"),
    ],
)
def test_invalid_arguments_are_rejected(node: Local, args: tuple[str, ...], error: str) -> None:
    assert events(node, *args) == ErrorReply(error.encode())


def test_cluster_events_requires_cluster_mode() -> None:
    assert events(Local()) == ErrorReply(b"ERR This instance has cluster support disabled")
