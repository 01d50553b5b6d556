"""The directives that give up the promise that no acknowledged write is lost."""

from __future__ import annotations

from collections.abc import Mapping

CACHE_SETTINGS: Mapping[str, str] = {"cluster-write-acks": "0", "appendonly": "no", "appendfsync": "everysec"}
"""They are the defaults of Redis."""
