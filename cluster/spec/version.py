"""Starling's version, and the Redis version that it reports to clients."""

from __future__ import annotations

STARLING_VERSION = "3.0.0-dev"
"""`make docs` copies it to pyproject.toml, the Dockerfile and the Helm chart."""
REDIS_VERSIONS = {"8.4": "8.4.0", "7.4": "7.4.7"}
"""The full version for each value of the directive reported-redis-version."""
REDIS_VERSION = REDIS_VERSIONS["8.4"]
"""The default, which is also shown where no configuration has been loaded."""
RDB_REDIS_VERSION = "7.4.7"
"""The redis-ver field of our RDB files. Nodes recognize each other's files by it (replication/formats.py)."""
OLDEST_RELEASE = "2.0"
"""The oldest release whose nodes may be in a cluster with this one."""
UPGRADE_ADVICE = (
    f"Bring every node to {OLDEST_RELEASE} first, including any newer one, "
    "or stop the whole cluster and start it with this release"
)
UNSUPPORTED_RELEASE = f"it runs a release before {OLDEST_RELEASE}. {UPGRADE_ADVICE}."
"""Says why a peer is refused, and what to do."""
