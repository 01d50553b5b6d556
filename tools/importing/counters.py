"""Gives the samples of TS.INCRBY and TS.DECRBY their true timestamps.

RedisTimeSeries replicates these commands without the time at which they ran. A replay would stamp them as
late as the import lags, and merge them. So the tool leaves them out, and reads the new samples from the
source. A transaction reads them with the replication offset, at which they then enter the stream.
"""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from contextlib import closing
from itertools import groupby
from typing import Any, NamedTuple

from starling.protocol.rdb.errors import quote_key
from starling.tools.importing.writer import MayFail
from starling.tools.lib.archives.writes import copy_database
from starling.tools.lib.bulk.reading.feed import Feed
from starling.tools.lib.client.connection import Client, ServerError, UnreachableError, checked, info, show
from starling.tools.lib.console.output import say
from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes.keyspace import in_database

RULES = "%R~* +select +multi +exec +role +ts.info +ts.range"
_COUNTING = (b"TS.INCRBY", b"TS.DECRBY")
_CARRYING = (b"RENAME", b"RENAMENX", b"COPY", b"MOVE", b"SWAPDB")
_MARGIN_MS = 1000

type Write = tuple[int, list[bytes]]
type Name = tuple[int, bytes]


class Reading(NamedTuple):
    """The samples that a series and its compactions had at an offset, from `since_ms` on."""

    offset: int
    name: Name
    since_ms: int
    samples: dict[bytes, list[tuple[int, bytes]]]
    retention_ms: int


class Counters:
    """Those of one feed, which must have started after `began_s` on the monotonic clock."""

    def __init__(self, feed: Feed, began_s: float) -> None:
        self._feed, self._began_s = feed, began_s
        self._incomplete: set[Name] = set()
        self._complete_ms: dict[Name, int] = {}
        """The timestamp before which the target has all samples of a series, if it has been read."""
        self._readings: deque[Reading] = deque()
        self._history, self._read_ms = feed.replication_id, 0
        """The replication id, and a time on the source's clock, from before the readings."""
        self._has_warned = False

    def mended(self, writes: Iterable[Write]) -> Iterator[Write]:
        """Passes on the writes while they are taken from the feed."""
        for database, argv in writes:
            if self._readings:
                yield from self.due(self._feed.offset - 1)
            name = argv[0].upper()
            if name in _COUNTING and (options := _options_unless_timed(argv)) is not None:
                self._incomplete.add((database, argv[1]))
                yield database, MayFail([b"TS.CREATE", argv[1], *options])
                continue
            if self._incomplete and name in _CARRYING:
                self._follow(name, database, argv)
            yield database, argv

    def _follow(self, name: bytes, database: int, argv: list[bytes]) -> None:
        """Follows an incomplete series to its new key. Reading a key that has no series is harmless."""
        if name == b"SWAPDB":
            carried = {(int(index), key) for _, key in self._incomplete for index in argv[1:]}
        elif (database, argv[1]) not in self._incomplete:
            return
        elif name == b"MOVE":
            carried = {(int(argv[2]), argv[1])}
        else:
            carried = {(copy_database(database, argv), argv[2])}
        self._incomplete |= carried
        for each in carried:
            self._complete_ms.pop(each, None)

    def due(self, offset: float) -> Iterator[Write]:
        """Yields the samples that were read up to an offset."""
        if self._history != self._feed.replication_id:  # They may have writes that a failover has lost.
            self._readings.clear()
        while self._readings and self._readings[0].offset <= offset:
            _, name, since_ms, samples, _ = self._readings.popleft()
            for key, some in samples.items():
                for timestamp, value in some:
                    yield name[0], [b"TS.ADD", key, b"%d" % timestamp, value, b"ON_DUPLICATE", b"LAST"]
            if self._complete_ms.get(name) == since_ms:
                self._incomplete.remove(name)
                self._complete_ms[name] = self._read_ms

    def read(self) -> None:
        """Reads the incomplete series, unless earlier readings are yet to be applied."""
        if self._readings or not self._incomplete:
            return
        self._history = self._feed.replication_id
        with closing(Client(self._feed.address, self._feed.access)) as source:
            self._read_ms = int(info(source, "server").get("server_time_usec", 0)) // 1000 - _MARGIN_MS
            began_ms = max(0, self._read_ms - int(1000 * (time.monotonic() - self._began_s)))
            try:
                for database, names in groupby(sorted(self._incomplete), lambda each: each[0]):
                    since = {name[1]: self._complete_ms.setdefault(name, began_ms) for name in names}
                    self._readings += _read(source, database, since)
            except ServerError as error:
                if error.code != "NOPERM":
                    raise
                raise AdminError(
                    "the source replicates TS.INCRBY without its time. "
                    f"To read that, its user also needs the ACL rules `{RULES}`"
                ) from error

    def drop_known(self, ask_target: Callable[[int, list[tuple[bytes, ...]]], list[Any]]) -> None:
        """Leaves out the samples that the target has. To repeat one would make a rule recompute its bucket,
        without the samples that retention has dropped.
        """
        for database, group in groupby(self._readings, lambda each: each.name[0]):
            readings = [*group]
            replies = ask_target(
                database, [(b"TS.RANGE", each.name[1], b"%d" % each.since_ms, b"+") for each in readings]
            )
            for reading, reply in zip(readings, replies, strict=True):
                if isinstance(reply, list) and (samples := reading.samples.get(reading.name[1])):
                    known = {timestamp: float(value) for timestamp, value in reply}
                    self._warn_of_gap(reading, max(known, default=reading.since_ms), samples[-1][0])
                    samples[:] = [each for each in samples if known.get(each[0]) != float(each[1])]

    def _warn_of_gap(self, reading: Reading, known_ms: int, newest_ms: int) -> None:
        """Samples that the source has dropped unread never reach the open buckets of the target's rules."""
        has_rules = len(reading.samples) > 1
        if has_rules and 0 < reading.retention_ms < newest_ms - known_ms and not self._has_warned:
            self._has_warned = True
            say(
                f"warning: the import lags by more than the retention of {quote_key(reading.name[1])}, so "
                "the open compaction buckets of such series may lack samples of TS.INCRBY and TS.DECRBY. "
                "To avoid that, raise their RETENTION before an import"
            )


def _options_unless_timed(argv: list[bytes]) -> list[bytes] | None:
    """Returns the options for a new series, or None if the command has its timestamp."""
    options = argv[3:]
    names = [each.upper() for each in options]
    if b"TIMESTAMP" not in names:
        return options
    at = names.index(b"TIMESTAMP")
    if options[at + 1 : at + 2] != [b"*"]:
        return None
    # Among the labels, it is both the timestamp and a label.
    return options if b"LABELS" in names[:at] else options[:at] + options[at + 2 :]


def _read(source: Client, database: int, since: dict[bytes, int]) -> Iterator[Reading]:
    """Compactions are read too, because a short retention may have dropped the samples that they cover."""
    infos = in_database(source, database, [("TS.INFO", key) for key in since])
    described = dict(zip(since, map(_fields, infos), strict=True))
    starts = {
        key: {key: since_ms} | {rule[0]: max(0, since_ms - rule[1]) for rule in described[key][b"rules"]}
        for key, since_ms in since.items()
    }
    requests = [
        request
        for keys in starts.values()
        for request in (
            ("MULTI",),
            *(("TS.RANGE", *each, "+") for each in keys.items()),
            ("ROLE",),
            ("EXEC",),
        )
    ]
    replies = iter(checked(in_database(source, database, requests)))
    for key, keys in starts.items():
        *_, (*ranges, role) = (next(replies) for _ in range(len(keys) + 3))
        if role[0] != b"master":
            raise UnreachableError(f"{show(source.address)} is no longer a primary")
        found = {name: some for name, some in zip(keys, ranges, strict=True) if isinstance(some, list)}
        yield Reading(role[1], (database, key), since[key], found, described[key][b"retentionTime"])


def _fields(described: Any) -> dict[bytes, Any]:
    if isinstance(described, ServerError):
        if described.code == "NOPERM":
            raise described
        return {b"rules": [], b"retentionTime": 0}  # The key is gone, or is no series any more.
    return dict(zip(described[::2], described[1::2], strict=True))
