"""The `.access` file, which holds the changes that commands have made to a node's users and passwords.

Each line is a JSON array with a key and its Change, or null for a change that has ended. The last line of a
key counts. Lines are appended, so that a command costs the same with any number of users, and the file is
replaced once most of its lines are outdated. A last line without a line break was never acknowledged.
"""

from __future__ import annotations

import json
from collections import deque
from collections.abc import Callable, Sequence
from contextlib import closing
from typing import Final, NamedTuple

from starling.cluster.core.data.shared_content import Key
from starling.cluster.node.access.merging import Change
from starling.cluster.node.runtime.errors import error_text
from starling.cluster.node.runtime.log import Log
from starling.cluster.node.world import Wait, World
from starling.cluster.session.acl.rules import as_text

_TIMEOUT_MS: Final = 5000
_RETRY_MS: Final = 1000
_SPARE_LINES: Final = 100


def _line(key: Key, change: Change | None) -> bytes:
    return json.dumps([*key, change], default=as_text).encode() + b"\n"


def _as_bytes(text: str | None) -> bytes | None:
    return None if text is None else text.encode(errors="surrogateescape")


def decode(data: bytes) -> dict[Key, Change]:
    """Raises ValueError, which names the line."""
    changes: dict[Key, Change] = {}
    for number, line in enumerate(data.split(b"\n")[:-1], 1):
        try:
            kind, name, change = json.loads(line)
            key = int(kind), _as_bytes(name) or b""
            if change is None:
                changes.pop(key, None)
            else:
                changes[key] = Change(_as_bytes(change[0]), _as_bytes(change[1]), int(change[2]))
        except (ValueError, TypeError, LookupError, AttributeError):
            raise ValueError(f"line {number} is damaged") from None
    return changes


class _Waiting(NamedTuple):
    number: int
    deadline_ms: int
    done: Callable[[str], None]


class ChangeFile:
    """Writes `changes` in the background to each of `paths()`. A node without data files has none."""

    def __init__(
        self, world: World, log: Log, changes: dict[Key, Change], paths: Callable[[], Sequence[str]]
    ) -> None:
        self._world, self._log, self._paths = world, log, paths
        self.changes = changes
        self._unsaved: list[Key] = []
        self._count = 0
        """The number of changes since the start, by which a client waits for its own."""
        self._sizes = dict.fromkeys(paths(), -1)
        """The size of each file after the last write. One with another size is replaced, not appended to."""
        self._appended_lines = self._retry_at_ms = 0
        self._waiting: deque[_Waiting] = deque()
        self._wait: Wait | None = None
        self._has_failed = False

    @property
    def is_used(self) -> bool:
        return bool(self.changes or self._count)

    def put(self, key: Key, change: Change | None) -> None:
        if change == self.changes.get(key):
            return
        if change is None:
            del self.changes[key]
        else:
            self.changes[key] = change
        self._count += 1
        if self._paths():
            self._unsaved.append(key)
        else:
            self._sizes = {}

    def when_saved(self, done: Callable[[str], None]) -> None:
        """Calls `done` with "" once the disk has all changes so far, or with the reason why it does not."""
        self._waiting.append(_Waiting(self._count, self._world.now_ms() + _TIMEOUT_MS, done))
        self.save()

    def wait(self, timeout_ms: int) -> None:
        """Blocks until the disk has all changes, for up to `timeout_ms` for each of at most two writes."""
        for _ in range(2):
            self.save()
            if self._wait is not None:
                self._wait(timeout_ms)

    def tick(self) -> None:
        now_ms = self._world.now_ms()
        while self._waiting and now_ms >= self._waiting[0].deadline_ms:
            self._waiting.popleft().done(f"the disk has not stored it within {_TIMEOUT_MS // 1000} s")
        if now_ms >= self._retry_at_ms:
            self.save()

    def save(self) -> None:
        if self._wait is not None:
            return
        paths = self._paths()
        has_moved = self.is_used and not self._sizes.keys() >= set(paths)
        if paths and (self._unsaved or has_moved):
            self._write(paths)
        else:
            self._answer(self._count, "")

    def _write(self, paths: Sequence[str]) -> None:
        world, count, changes = self._world, self._count, dict(self.changes)
        added = b"".join(_line(key, changes.get(key)) for key in self._unsaved)
        self._appended_lines += len(self._unsaved)
        self._unsaved = []
        sizes = {path: self._sizes.get(path, -1) for path in paths}
        if self._appended_lines > len(changes) + _SPARE_LINES:
            self._appended_lines, sizes = 0, dict.fromkeys(paths, -1)

        def write() -> None:
            for path, size_bytes in sizes.items():
                if world.files.size_bytes(path) == size_bytes:
                    with closing(world.open_append(path)) as file:
                        file.write(added)
                        file.sync()
                    sizes[path] += len(added)
                else:
                    data = b"".join(_line(*each) for each in changes.items())
                    world.files.write_atomically(path, data)
                    sizes[path] = len(data)

        def ended(error: Exception | None) -> None:
            reason = "" if error is None else f"{paths[-1]}: {error_text(error)}"
            if reason and not self._has_failed:
                self._log("warning", f"Could not store a change of users or passwords in {reason}")
            self._wait, self._has_failed = None, bool(reason)
            self._sizes = {} if reason else sizes
            self._retry_at_ms = world.now_ms() + _RETRY_MS if reason else 0
            self._answer(self._count if reason else count, reason)
            if not reason:
                self.save()

        self._wait = world.in_background(write, ended)

    def _answer(self, count: int, reason: str) -> None:
        while self._waiting and self._waiting[0].number <= count:
            self._waiting.popleft().done(reason)
