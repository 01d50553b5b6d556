"""Builds DUMP payloads of streams with chosen entries."""

from __future__ import annotations

from starling.protocol.rdb.encode import dump_payload
from starling.protocol.rdb.records import StreamRecord
from starling.protocol.rdb.stream_node import StreamNode
from starling.protocol.stream_id import make_id


def stream(*nodes: list[int], added: int = 9) -> bytes:
    """Returns the payload of a stream with these ids in its nodes. A negative id is a deleted entry."""
    made = [StreamNode(make_id(abs(ids[0]), 0), (b"f",)) for ids in nodes]
    for node, ids in zip(made, nodes, strict=True):
        for ms in ids:
            node.append(make_id(abs(ms), 0), (b"f", b"v"), ms < 0)
    live = [make_id(ms, 0) for ids in nodes for ms in ids if ms > 0]
    return dump_payload(StreamRecord(made, len(live), max(live), min(live), 0, added, []))
