"""What a reply waits for with `cluster-write-acks`, and the errors that replace it after a timeout."""

from __future__ import annotations

from dataclasses import dataclass

# A MIGRATE source recognises these two errors by their first words (UNCONFIRMED in migrate.py), also
# across releases, so their text must not change.
WRITE_TIMEOUT_ERROR = (
    b"-NOREPLICAS Not enough replicas have acknowledged the write in time. It may have been applied, and may "
    b"still be lost.\r\n"
)
READ_TIMEOUT_ERROR = (
    b"-NOREPLICAS What this node holds could not be confirmed by the others in time. Nothing was changed.\r\n"
)


@dataclass
class AckRequirement:
    """The condition under which a reply delayed by `cluster-write-acks` may be sent.

    The in-sync replicas (those eligible for promotion) must have acknowledged the replication stream up to
    `offset`. For a read, it must also be certain that this node was still the primary at `request_ms`, the
    time of the request. If the condition is not met by `deadline_ms`, the client gets an error instead. Times
    are on the monotonic clock.
    """

    offset: int
    request_ms: int
    deadline_ms: int
    writes: bool
    redirects: bool = False
    """True if the reply sends the client to another shard, as ASK does. Such a reply waits, like a write,
    until the configured number of replicas have acknowledged `offset`.
    """

    def is_met(self, acknowledged: int, confirmed: int, read_lease_ends_ms: int) -> bool:
        """Takes the current values of WriteAcks, which documents them."""
        if self.writes:
            return self.offset <= acknowledged
        safe = acknowledged if self.redirects else confirmed
        return self.offset <= safe and self.request_ms <= read_lease_ends_ms
