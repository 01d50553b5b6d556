"""The regular expressions of a filter's `=~`.

Python's own take exponential time for some patterns. pydantic-core has Rust's regex crate, which never
backtracks, is what RedisJSON uses, and comes in wheels for all our platforms.
"""

from __future__ import annotations

from collections.abc import Callable


def searcher(pattern: bytes) -> Callable[[bytes], bool]:
    """Returns a test of whether a UTF-8 string has a match. An invalid pattern matches nothing."""
    from pydantic_core import SchemaError, SchemaValidator

    try:
        schema = {"type": "str", "pattern": pattern.decode(), "regex_engine": "rust-regex"}
        return SchemaValidator(schema).isinstance_python
    except SchemaError:
        return lambda _: False
