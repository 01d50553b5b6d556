"""Maps recently written keys to a mark of their last write. The compiled build uses key_marks.pyx instead."""

from __future__ import annotations

from typing import Any

_KEY_OVERHEAD_BYTES = 96


class KeyMarks:
    """`count` grows with the memory in use, and is 0 if there are no keys."""

    def __init__(self) -> None:
        self.count = self._size_bytes = 0
        self._marks: dict[bytes, Any] = {}

    def put(self, key: bytes, mark: object) -> None:
        """`mark` must be at least as late as all earlier ones."""
        self._marks[key] = mark
        if len(self._marks) > self.count:
            self.count += 1
            self._size_bytes += _KEY_OVERHEAD_BYTES + len(key)

    def get(self, key: bytes) -> Any:
        """Returns the key's mark, or None."""
        return self._marks.get(key)

    def clear(self) -> None:
        self._marks.clear()
        self.count = self._size_bytes = 0

    def size_bytes(self) -> int:
        return self._size_bytes
