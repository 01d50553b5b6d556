"""The autopilot's intervals. No failover waits for them, so they ignore cluster-node-timeout."""

from typing import Final

POLL_MS: Final = 1000
"""How often the coordinator polls each member."""
REPEAT_MS: Final = 200
"""How often an unanswered request is repeated."""
COORDINATOR_LEASE_MS: Final = 3000
"""How long an answer counts. A coordinator resigns this long after a majority last answered it, members then
look for another, and a member starts a step only this long after the report that the command refers to.
"""
