"""Deduplication state for idempotent XADD, so that a retried message is not added twice.

A producer (a client that calls XADD) assigns an id to each of its messages. The stream remembers for a while
which entry each message created.

In files, DUMP payloads and full syncs, this state is saved as an extra stream node (block of entries). Its
entries are all marked as deleted, so any redis-server loads the node and hides it. There is one entry per
message, with the id of the real entry, the producer id as its field and the message id as its value. The
node's own id is 0-0, which no real entry can have.

Source: https://redis.io/docs/latest/develop/data-types/streams/idempotency/
"""

from __future__ import annotations

from itertools import chain
from typing import Final

from starling.protocol.integers import parse_integer
from starling.protocol.rdb.stream_node import StreamNode
from starling.protocol.stream_id import HALF_BITS

_NODE_ID: Final = 0
_FIELDS: Final = (b"idmp-duration", b"idmp-maxsize", b"iids-added", b"iids-duplicates")
"""The field names under which the settings and counters of idempotent XADD are saved in RDB data.

They belong to the first entry of an extra stream node that holds only deleted entries, so clients never see
it.
"""


class Producers:
    """A stream's deduplication state for idempotent XADD. It maps each recent message to the entry it
    created.

    At most `size_max` message ids are kept per producer. Each is forgotten `duration_s` seconds after the
    timestamp in its stream entry's id. `added` counts all idempotent additions, and `duplicates` counts the
    retries that were detected.
    """

    __slots__ = ("_entries", "added", "duplicates", "duration_s", "size_max")

    def __init__(self, duration_s: int, size_max: int) -> None:
        self.duration_s = duration_s
        self.size_max = size_max
        self.added = 0
        self.duplicates = 0
        self._entries: dict[bytes, dict[bytes, int]] = {}

    def find(self, producer: bytes, message: bytes, now_ms: int) -> int | None:
        """Returns the id of the stream entry that an earlier XADD with this producer id and message id
        created.

        Returns None if there was no such XADD, or if it is too old to be remembered.
        """
        id_ = self._entries.get(producer, {}).get(message)
        return None if id_ is None or id_ < self._oldest(now_ms) else id_

    def remember(self, producer: bytes, message: bytes, id_: int, now_ms: int) -> None:
        """Records that a producer's message has just created the entry `id_`."""
        # Move the producer to the end, so that the producers that expire first are at the front.
        entries = self._entries[producer] = self._entries.pop(producer, {})
        entries.pop(message, None)
        entries[message] = id_
        if len(entries) > self.size_max:
            del entries[next(iter(entries))]
        self.added += 1
        oldest = self._oldest(now_ms)
        while self._entries:
            first, entries = next(iter(self._entries.items()))
            if next(reversed(entries.values())) >= oldest:
                break
            del self._entries[first]

    def configure(self, duration_s: int, size_max: int) -> bool:
        """Sets for how long, and how many, message ids per producer are kept for idempotent XADD.

        Returns whether the settings changed. As in Redis, a change forgets all message ids.
        """
        if (duration_s, size_max) == (self.duration_s, self.size_max):
            return False
        self.duration_s, self.size_max = duration_s, size_max
        self._entries.clear()
        return True

    def tracked(self, now_ms: int) -> tuple[int, int]:
        """Returns how many producers, and how many message ids, are currently remembered for idempotent
        XADD.
        """
        oldest = self._oldest(now_ms)
        alive = [sum(id_ >= oldest for id_ in entries.values()) for entries in self._entries.values()]
        return sum(map(bool, alive)), sum(alive)

    def _oldest(self, now_ms: int) -> int:
        """Returns the lowest stream entry id that is less than `duration_s` old, and so still used for
        deduplication.
        """
        return max(0, now_ms - self.duration_s * 1000 + 1) << HALF_BITS

    def copy(self) -> Producers:
        result = Producers(self.duration_s, self.size_max)
        result.added, result.duplicates = self.added, self.duplicates
        result._entries = {producer: {**entries} for producer, entries in self._entries.items()}
        return result

    def node(self) -> StreamNode:
        """Returns the XADD deduplication state as a stream node (a block of entries), for saving in RDB
        format.

        All its entries are marked as deleted, so any Redis server loads it and hides it from clients.
        """
        result = StreamNode(_NODE_ID, _FIELDS)
        numbers = (self.duration_s, self.size_max, self.added, self.duplicates)
        pairs = zip(_FIELDS, (b"%d" % number for number in numbers), strict=True)
        result.append(_NODE_ID, tuple(chain.from_iterable(pairs)), deleted=True)
        for producer, entries in self._entries.items():
            for message, id_ in entries.items():
                result.append(id_, (producer, message), deleted=True)
        return result

    @classmethod
    def from_node(cls, node: StreamNode) -> Producers | None:
        """Restores the XADD deduplication state from the hidden stream node in which it was saved.

        Returns None if `node` is an ordinary block of stream entries.
        """
        if node.first_id != _NODE_ID or node.names != _FIELDS or node.live_count:
            return None
        entries = [*node.entries(deleted=True)]
        lengths = [2 * len(_FIELDS), *[2] * (len(entries) - 1)]
        if [len(items) for _, items in entries] != lengths:
            return None
        numbers = [parse_integer(text) or 0 for text in entries[0][1][1::2]]
        result = cls(numbers[0], max(1, numbers[1]))
        result.added, result.duplicates = numbers[2:]
        for id_, (producer, message) in entries[1:]:
            result._entries.setdefault(producer, {})[message] = id_
        return result
