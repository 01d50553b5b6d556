"""Lists the keys of the writes that could still be lost, so that only reads of those keys wait.

A write is *unsafe* until it is on this node's disk, with `appendfsync always`, and on every in-sync replica,
with `cluster-write-acks`.
"""

from __future__ import annotations

from starling.cluster.engine.command_table import CommandEntry, CommandTable, is_custom
from starling.cluster.engine.key_marks import KeyMarks
from starling.cluster.engine.propagate import WriteList
from starling.cluster.server.server import Server
from starling.cluster.session.session import Session
from starling.cluster.spec.command import CommandSpec

_KEYS_MAX = 100_000
"""Beyond this many, every key counts as written."""
KEY_LISTINGS = frozenset(("cluster|getkeysinslot", "cluster|countkeysinslot"))
_NO_DATA, _LIBRARIES, _OWN_KEYS, _CALLS, _ANY_KEY = 0, 1, 2, 3, 4
"""What a command's reply can show. These are C constants in the compiled build."""
_SERIES = 5
"""Its own key, but with LATEST also the source of a compaction rule, which the request does not name."""
_SCOPES = {
    **dict.fromkeys(("ts.get", "ts.range", "ts.revrange"), _SERIES),
    **dict.fromkeys(("function|list", "function|dump"), _LIBRARIES),
    **dict.fromkeys(("exec", "eval", "eval_ro", "evalsha", "evalsha_ro"), _CALLS),
    # A function may be written in Python, and need no call.
    **dict.fromkeys(("fcall", "fcall_ro", "sort", "sort_ro"), _ANY_KEY),
}


def _scope_of(spec: CommandSpec) -> int:
    if spec.name.startswith("ft.cursor"):
        return _NO_DATA  # Each batch of rows has waited, and an error in their place would lose them.
    if is_custom(spec):
        return _ANY_KEY
    return _SCOPES.get(spec.name, _OWN_KEYS if "readonly" in spec.flags or spec.writes else _NO_DATA)


class Mark:
    """The end of one batch's writes, in the replication stream and in the AOF buffer."""

    def __init__(self, serial: int) -> None:
        self.serial = serial
        self.offset = self.aof_bytes = 0


def _later(one: Mark, other: Mark | None) -> Mark:
    return one if other is None or one.serial >= other.serial else other


class UnsafeWrites(WriteList):
    """Maps each recently written key to the mark of its last write. Two maps take turns, and the older one is
    emptied once all of its writes are safe.

    `has_acks` says whether cluster-write-acks is in effect. `count` grows with each listed write.
    """

    def __init__(self, server: Server, table: CommandTable) -> None:
        self._table, self._stored = table, server.stored
        self._replication, self._aof_buffer = server.replication, server.aof_buffer
        self.has_acks = self._is_batch_open = False
        self.count = 0
        self.latest = self._older_mark = self._floor = Mark(0)
        """`_floor` is the last mark that concerns every key, as after FLUSHALL."""
        self._keys, self._older_keys = KeyMarks(), KeyMarks()
        self._caller: Session | None = None
        self._calls: Mark | None = None
        """What the calls of that client's transaction or script have seen."""

    def size_bytes(self) -> int:
        return self._keys.size_bytes() + self._older_keys.size_bytes()

    # Writes

    def is_kept(self) -> bool:
        return self.has_acks or self._stored.is_awaited()

    def add(self, argv: list[bytes]) -> None:
        entry = self._table.find_propagated(argv)
        if entry is None or (entry.writes and self._keys.count > _KEYS_MAX):
            self.add_all()
        elif entry.writes and 0 < entry.first_key == entry.last_key < len(argv):
            self._extend_batch()
            self._keys.put(argv[entry.first_key], self.latest)
        elif entry.writes:
            self._add_keys(entry.keys(argv))

    def _add_keys(self, keys: list[bytes]) -> None:
        self._extend_batch()
        for key in keys:
            self._keys.put(key, self.latest)
        if not keys:
            self.add_all()

    def _extend_batch(self) -> None:
        if not self._is_batch_open:
            self._open_batch()
        self.count += 1
        self.latest.offset = self._replication.data_offset
        if self._stored.is_awaited():
            self.latest.aof_bytes = self._aof_buffer.data_end_bytes

    def _open_batch(self) -> None:
        self._is_batch_open, self.latest = True, Mark(self.latest.serial + 1)

    def add_all(self) -> None:
        """Counts every key as written now."""
        self._extend_batch()
        self._floor = self._older_mark = self.latest
        self._keys.clear()
        self._older_keys.clear()

    def add_unlisted(self) -> None:
        """Covers what has reached the AOF buffer without propagation, as the stage of an import does."""
        if self._aof_buffer.data_end_bytes > self.latest.aof_bytes:
            self.add_all()

    def end_batch(self, confirmed: int) -> None:
        """Takes the offset that all in-sync replicas have reached."""
        self._is_batch_open = False
        if not (self._keys.count or self._older_keys.count):
            return
        mark = self._older_mark
        if mark.aof_bytes <= self._stored.end_bytes and (mark.offset <= confirmed or not self.has_acks):
            self._older_keys.clear()
            self._keys, self._older_keys, self._older_mark = self._older_keys, self._keys, self.latest

    # Reads

    def shown_by(self, entry: CommandEntry, argv: list[bytes], calls: Mark | None) -> Mark | None:
        """Returns the mark of the last write that a reply may show, or None if it shows no data. `calls` is
        the answer for a transaction or script.
        """
        if entry.shows < 0:
            entry.shows = _scope_of(entry.spec)
        scope = entry.shows
        if scope == _OWN_KEYS or (scope == _SERIES and b"latest" not in [each.lower() for each in argv[2:]]):
            return self.of_keys(entry, argv)
        if scope == _CALLS:
            return calls
        return None if scope == _NO_DATA else self._floor if scope == _LIBRARIES else self.latest

    def of_keys(self, entry: CommandEntry, argv: list[bytes]) -> Mark:
        """A request without keys, such as SCAN, may show any."""
        if not (self._keys.count or self._older_keys.count):
            return self._floor
        if 0 < entry.first_key == entry.last_key < len(argv):
            return self._of_key(argv[entry.first_key], self._floor)
        mark, keys = self._floor, entry.keys(argv)
        for key in keys:
            mark = self._of_key(key, mark)
        return mark if keys else self.latest

    def _of_key(self, key: bytes, earlier: Mark) -> Mark:
        mark: Mark | None = self._keys.get(key)
        return _later(earlier, self._older_keys.get(key) if mark is None else mark)

    def note_call(self, client: Session | None, entry: CommandEntry, argv: list[bytes]) -> None:
        """Notes a command that a client's transaction or script is about to run."""
        if not self.is_kept():
            return
        if client is not self._caller:
            self._caller, self._calls = client, None
        mark = self.latest if entry.name in KEY_LISTINGS else self.shown_by(entry, argv, None)
        if mark is not None:
            self._calls = _later(mark, self._calls)

    def take_calls(self, client: Session) -> Mark | None:
        """Returns what the calls of a client's request have seen. If none was noted, that may be anything."""
        if client is not self._caller:
            return self.latest
        self._caller = None
        return self._calls
