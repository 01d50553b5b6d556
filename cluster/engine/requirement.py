"""What a held reply waits for, and the errors that replace it if that does not happen."""

from __future__ import annotations

from typing import Final

# A MIGRATE source recognises these errors by their first words (UNCONFIRMED in migrate.py), also across
# releases, so their text must not change.
WRITE_TIMEOUT_ERROR: Final = (
    b"-NOREPLICAS Not enough replicas have acknowledged the write in time. It may have been applied, and may "
    b"still be lost.\r\n"
)
READ_TIMEOUT_ERROR: Final = (
    b"-NOREPLICAS What this node holds could not be confirmed by the others in time. Nothing was changed.\r\n"
)
WRITE_NOT_STORED: Final = "MISCONF The write could not be stored"
NEVER: Final = (1 << 63) - 1


class Requirement:
    """The AOF must be stored up to `aof_bytes`, and the in-sync replicas must have acknowledged the
    replication stream up to `offset`, unless that is -1.

    - `writes`: the reply acknowledges a write. Otherwise it must be certain that this node was still the
      primary at `request_ms`.
    - `may_have_written`: it waits like a read, but an error must not say that nothing was changed.
    - `redirects`: the reply sends the client to another shard, as ASK does. Like a write, it waits for the
      configured number of replicas.
    - `is_lenient`: no error may take its place, so it is sent even if the disk fails.
    - `deadline_ms`: when the wait for replicas ends with an error. A slow disk alone causes none.
    """

    def __init__(self, aof_bytes: int) -> None:
        self.aof_bytes = aof_bytes
        self.offset, self.request_ms, self.deadline_ms = -1, 0, NEVER
        self.writes = self.may_have_written = self.redirects = self.is_lenient = False

    def timeout_error(self) -> bytes:
        return WRITE_TIMEOUT_ERROR if self.writes or self.may_have_written else READ_TIMEOUT_ERROR

    def disk_error(self, reason: str) -> bytes:
        if self.writes or self.may_have_written:
            text = f"{WRITE_NOT_STORED} ({reason}). It may have been applied, and may still be lost."
        else:
            text = f"MISCONF The reply could show a write that is not stored ({reason})."
        return f"-{text}\r\n".encode()
