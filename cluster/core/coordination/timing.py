"""The autopilot's intervals. No failover waits for them, so they ignore cluster-node-timeout."""

from typing import Final

POLL_MS: Final = 1000
"""How often the coordinator polls each member."""
REPEAT_MS: Final = 200
"""How often an unanswered request is repeated."""
COORDINATOR_LEASE_MS: Final = 3000
"""How long an answer counts. It has three uses:

- A coordinator resigns if no majority has answered it for this long.
- Members look for a new coordinator if they have not been polled for this long.
- A member ignores a command to start a step if the report that it refers to is older than this.
"""
