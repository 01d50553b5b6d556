"""The regular expressions of a filter's `=~`.

Python's own take exponential time for some patterns. pydantic-core has Rust's regex crate, which never
backtracks, is what RedisJSON uses, and comes in wheels for all our platforms.
"""

from __future__ import annotations

__lazy_modules__ = ["pydantic_core"]

import re
from collections.abc import Callable

from pydantic_core import SchemaError, SchemaValidator

_CACHED_PATTERNS = 64
"""pydantic-core keeps fewer compiled patterns than this, of up to 10 MB each, and cannot be told not to."""
_CACHED_BYTES_MAX = 1 << 20
_CLASS_BYTES = 64 << 10
"""The size of a Unicode class, such as that of letters."""
_COUNT = re.compile(rb"(?<![0-9])([0-9]++)[\s,]*+}")
_cached: dict[bytes, int] = {}
"""The estimated size of each pattern that the library may still have."""


def searcher(pattern: bytes) -> Callable[[bytes], bool]:
    """Returns a test of whether a UTF-8 string has a match. An invalid pattern matches nothing."""
    test, size_bytes = _compiled(pattern), 1024 * (1 + len(pattern)) + _CLASS_BYTES * pattern.count(b"\\")
    for count in _COUNT.findall(pattern):
        size_bytes = min(size_bytes * max(int(count[-9:]), 1), _CACHED_BYTES_MAX)
    _cached[pattern] = size_bytes
    if sum(_cached.values()) >= _CACHED_BYTES_MAX:
        _cached.clear()
        for number in range(_CACHED_PATTERNS):  # These push the others out.
            _compiled(b"%d" % number)
    return test


def _compiled(pattern: bytes) -> Callable[[bytes], bool]:
    try:
        schema = {"type": "str", "pattern": pattern.decode(), "regex_engine": "rust-regex"}
        return SchemaValidator(schema).isinstance_python
    except SchemaError:
        return refused


def refused(_text: bytes) -> bool:
    """The test of a pattern that is invalid, or too large for the library."""
    return False
