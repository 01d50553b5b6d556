"""The AOF buffer, which holds executed writes until the node appends them to the file."""

from __future__ import annotations

from sys import getsizeof

from starling.cluster.store.clock import Clock
from starling.protocol.aof import timestamp_line
from starling.protocol.resp.primitives import add_bytes, add_command

NO_DATABASE = -1


class AofBuffer:
    """The bytes waiting to be appended to the AOF, like `aof_buf` in Redis.

    `is_open` is true while the AOF is enabled. `error` is the current write error, if any; writes are
    rejected while it is set.

    Three marks count from the first byte ever buffered, and `stored <= submitted <= appended` always holds:

    - `appended_bytes` have been added to this buffer.
    - `submitted_bytes` have left it. A thread has yet to write the last `storing_bytes` of them, which return
      if it fails.
    - `stored_bytes` would be loaded after a power cut. This mark never goes back.
    """

    def __init__(self, clock: Clock, *, has_timestamps: bool) -> None:
        self.has_timestamps = has_timestamps
        """The value of `aof-timestamp-enabled`."""
        self.is_open = False
        self.error = ""
        self.pending = bytearray()
        self.submitted_bytes = 0
        self.stored_bytes = self.storing_bytes = 0
        self.data_end_bytes = 0
        """The position after the last write. Only annotations follow it."""
        self.gaps = 0
        """Counts the faults after which the files may lack writes. Only a rewrite restores those."""
        self._clock = clock
        self._database = NO_DATABASE
        self._stamped_s = 0

    @property
    def appended_bytes(self) -> int:
        """The total bytes ever added to this buffer, whether written to the AOF or still pending."""
        return self.submitted_bytes + len(self.pending)

    def memory_bytes(self) -> int:
        """Returns the memory of the pending writes, including the buffer's spare capacity."""
        return self.storing_bytes + (getsizeof(self.pending) if self.pending else 0)

    def begin(self) -> None:
        """Makes a new file's first write start with SELECT, and a timestamp if `aof-timestamp-enabled`."""
        self._database = NO_DATABASE
        self._stamped_s = 0

    def add_timestamp(self) -> None:
        """Appends a timestamp annotation, unless the file has one for this second."""
        now_s = self._clock.now_ms // 1000
        if now_s > self._stamped_s:
            self._stamped_s = now_s
            self.pending += timestamp_line(now_s)

    def feed(self, data: bytes, database: int = 0) -> None:
        """Appends a RESP-encoded write, preceded by a timestamp annotation and a SELECT where needed."""
        if self.is_open:
            self._prepare(database)
            self.extend(data)

    def feed_command(self, argv: list[bytes], database: int) -> None:
        """Like feed(), for a write that is not encoded yet."""
        if self.is_open:
            self._prepare(database)
            add_command(self.pending, argv)
            self.data_end_bytes = self.submitted_bytes + len(self.pending)

    def _prepare(self, database: int) -> None:
        if self.has_timestamps:
            self.add_timestamp()
        if database != self._database:
            self._select(database)

    def _select(self, database: int) -> None:
        self._database = database
        add_command(self.pending, [b"SELECT", b"%d" % database])

    def extend(self, data: bytes) -> None:
        """Continues a write, inside which feed() could put a timestamp."""
        add_bytes(self.pending, data)
        self.data_end_bytes = self.submitted_bytes + len(self.pending)
