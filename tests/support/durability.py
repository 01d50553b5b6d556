"""The durability settings that the harnesses pass where a test states none.

They are the defaults of Redis, so that a test pays for an AOF or for write acks only if it asks for them, and
so that both servers behave alike. With `real_defaults=True`, a harness passes none of them, and no `save ""`.
"""

from __future__ import annotations

from collections.abc import Sequence

from starling.cluster.spec.options import ServerOptions

LIKE_REDIS = {"appendonly": "no", "appendfsync": "everysec", "cluster-write-acks": "0"}


def like_redis(command: Sequence[str]) -> dict[str, str]:
    """Returns LIKE_REDIS, or nothing if `command` runs Redis or Valkey, which reject one directive."""
    return {} if any(str(arg).endswith("-server") for arg in command) else dict(LIKE_REDIS)


def options_like_redis() -> ServerOptions:
    options = ServerOptions()
    for name, value in LIKE_REDIS.items():
        options.set(name, [value])
    return options
