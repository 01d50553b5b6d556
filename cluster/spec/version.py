"""Starling's version, and the Redis version that it reports to clients."""

from __future__ import annotations

STARLING_VERSION = "1.3.0"
"""`make docs` copies it to pyproject.toml, the Dockerfile and the Helm chart."""
REDIS_VERSION = "7.4.7"
REDIS_VERSION_NUMBER = 0x00070407
"""REDIS_VERSION as scripts see it in redis.REDIS_VERSION_NUM, with one byte for each part."""
