"""Collects the strings of the data that RediSearch saves in a snapshot, without knowing its layout."""

from __future__ import annotations

from starling.protocol.search_definitions import REDIS_MODULE_TYPE

_BYTES_MAX = 16 << 20
_OVERHEAD_BYTES = 100


class IndexStrings:
    """The names of all indexes and aliases are among `found`, if it `is_complete`."""

    def __init__(self) -> None:
        self.found: set[bytes] = set()
        self.is_complete = True
        self.other_types: set[str] = set()
        """The other module data that has any strings, such as spelling dictionaries."""
        self._size_bytes = 0

    def add(self, module_type: str, string: bytes) -> None:
        """RediSearch saves a name with the zero byte that ends it."""
        if module_type != REDIS_MODULE_TYPE:
            self.other_types.add(module_type)
            return
        name = string.removesuffix(b"\0")
        if b"\0" in name or name in self.found:
            return
        if self._size_bytes + len(name) + _OVERHEAD_BYTES > _BYTES_MAX:
            self.is_complete = False
        else:
            self._size_bytes += len(name) + _OVERHEAD_BYTES
            self.found.add(name)
