"""The RDB encodings of a stream's deduplication state for idempotent XADD.

In a StreamRecord, and for another Starling node, the state is a hidden stream node whose entries are all
marked as deleted. The node's id is 0-0, which no real entry can have. Its first entry holds the settings and
counters. Each further entry has the id of a real entry, the producer id as its field and the message id as
its value.

Redis 8.6 and later store the state after the consumer groups (see streams.py), and 8.8 rejects a node without
live entries. Where the reader is unknown, the node's listpack is therefore an auxiliary field, which servers
ignore. The field precedes the key in a file, and follows the value in a DUMP payload.
"""

from __future__ import annotations

from dataclasses import field
from itertools import chain
from typing import Final

from starling.protocol.integers import parse_integer
from starling.protocol.rdb.stream_node import StreamNode
from starling.protocol.values import mutable

AUX_FIELD: Final = b"stream-producers"

_NODE_ID: Final = 0
_FIELDS: Final = (b"idmp-duration", b"idmp-maxsize", b"iids-added", b"iids-duplicates")

DURATION_MAX_S: Final = 86_400
SIZE_MAX: Final = 10_000
COUNT_MAX: Final = (1 << 63) - 1


@mutable
class ProducersRecord:
    """The deduplication state of one stream. The defaults are those of a Redis stream that never used it.

    `entries` maps each producer id to its message ids, oldest first, and those to stream entry ids.
    """

    duration_s: int = 100
    size_max: int = 100
    added: int = 0
    duplicates: int = 0
    entries: dict[bytes, dict[bytes, int]] = field(default_factory=dict)


def to_node(record: ProducersRecord) -> StreamNode:
    """Returns the hidden stream node that holds `record`."""
    node = StreamNode(_NODE_ID, _FIELDS)
    numbers = (record.duration_s, record.size_max, record.added, record.duplicates)
    pairs = zip(_FIELDS, (b"%d" % number for number in numbers), strict=True)
    node.append(_NODE_ID, tuple(chain.from_iterable(pairs)), deleted=True)
    for producer, entries in record.entries.items():
        for message, id_ in entries.items():
            node.append(id_, (producer, message), deleted=True)
    return node


def from_node(node: StreamNode) -> ProducersRecord | None:
    """Returns the state in a hidden stream node, or None if `node` is an ordinary block of entries."""
    if node.first_id != _NODE_ID or node.names != _FIELDS or node.live_count:
        return None
    entries = [*node.entries(deleted=True)]
    if [len(items) for _, items in entries] != [2 * len(_FIELDS), *[2] * (len(entries) - 1)]:
        return None
    duration_s, size_max, added, duplicates = (
        max(0, parse_integer(text) or 0) for text in entries[0][1][1::2]
    )
    record = ProducersRecord(
        min(duration_s or 1, DURATION_MAX_S), min(size_max or 1, SIZE_MAX), added, duplicates
    )
    for id_, (producer, message) in entries[1:]:
        record.entries.setdefault(producer, {})[message] = id_
    return record
