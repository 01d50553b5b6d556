"""Generated and handwritten streams for the tests of their RDB encoding."""

from __future__ import annotations

from hypothesis import strategies as st

from starling.protocol.rdb.packed import join_listpack, listpack_item
from starling.protocol.rdb.records import StreamConsumerRecord, StreamGroupRecord, StreamRecord
from starling.protocol.rdb.stream_node import StreamNode

halves = st.one_of(st.integers(0, 200), st.integers(0, (1 << 64) - 1))
ids = st.tuples(halves, halves).map(lambda pair: pair[0] << 64 | pair[1] or 1)
strings = st.one_of(
    st.binary(max_size=5), st.integers(-(1 << 63), (1 << 63) - 1).map(lambda value: b"%d" % value),
    st.integers(0, 5000).map(lambda size: b"x" * size),
)  # fmt: skip
names = st.sampled_from([(b"f",), (b"g",), (b"f", b"g"), (b"17", b""), tuple(b"%d" % at for at in range(70))])


@st.composite
def nodes(draw: st.DrawFn) -> StreamNode:
    """Generates stream nodes (blocks of entries) with varying fields. Any entry but the first may be
    deleted.
    """
    sorted_ids = sorted(draw(st.sets(ids, min_size=1, max_size=150 if draw(st.booleans()) else 8)))
    string, odd = draw(strings), draw(st.integers(0, 1))
    node = StreamNode(sorted_ids[0], draw(names))
    for at, id_ in enumerate(sorted_ids):
        fields = node.names if at % 3 == 0 else draw(names)
        node.append(
            id_, tuple(part for name in fields for part in (name, string)), bool(at) and at % 2 == odd
        )
    return node


def record(node: StreamNode) -> StreamRecord:
    ids = [id_ for id_, _ in node.entries()]
    pending = [(id_, 1000 + at, at) for at, id_ in enumerate(ids[:3])]
    owned = [StreamConsumerRecord(b"ann", 5, ids[:1]), StreamConsumerRecord(b"bob", 6, ids[1:3])]
    groups = [
        StreamGroupRecord(b"g", ids[-1], None, pending, owned),
        StreamGroupRecord(b"h", 0, 7, [], []),
    ]
    return StreamRecord([node], node.live_count, node.last_id, ids[0], 0, node.count, groups)


ONE_NODE = join_listpack(list(map(listpack_item, b"1 0 1 f 0 2 0 0 v 4".split())))
HEAD = (
    b"\x01" + b"\x10" + (1 << 64).to_bytes(16, "big") + bytes((len(ONE_NODE),)) + ONE_NODE + b"\x01\x01\x00"
)
