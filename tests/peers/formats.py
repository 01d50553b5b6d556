"""The RDB format in which Starling writes for each peer."""

from __future__ import annotations

FORMATS = {"redis-7.2": "auto", "redis-7.4": "auto", "redis-8.8": "redis-8.8", "valkey-9.1": "valkey-9"}
