"""A buffer for text that is put together from slices. The compiled build uses output.pyx instead."""

from __future__ import annotations

from typing import Any


class Output:
    """`capacity` is the size that the text is likely to reach. If it is exact, the compiled build saves a
    copy.
    """

    def __init__(self, capacity: int) -> None:  # noqa: ARG002 - only output.pyx reserves memory
        self._data = bytearray()

    @property
    def size(self) -> int:
        return len(self._data)

    def add(self, text: bytes) -> None:
        self._data += text

    def add_slice(self, text: bytes, start: int, end: int) -> None:
        self._data += text[start:end]

    def add_run(self, parts: list[Any], number: int) -> bool:
        """Adds a part without its brackets, or returns False if it is not text."""
        is_text = isinstance(parts[number], bytes)
        if is_text:
            self._data += parts[number][1:-1]
        return is_text

    def add_character(self, code_point: int) -> None:
        """Adds a character in UTF-8."""
        self._data += chr(code_point).encode()

    def take(self, start: int) -> bytes:
        """Removes and returns the text from an offset on."""
        text = bytes(self._data[start:])
        del self._data[start:]
        return text
