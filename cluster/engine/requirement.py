"""What a held reply waits for, and the errors that replace it if that does not happen."""

from __future__ import annotations

from typing import Final

from starling.cluster.engine.resends import Request
from starling.cluster.spec.uncertain import Uncertain

WRITE_TIMEOUT_ERROR: Final = b"-%b\r\n" % Uncertain.NOT_ACKNOWLEDGED.error()
READ_TIMEOUT_ERROR: Final = (
    b"-NOREPLICAS What this node holds could not be confirmed by the others in time. Nothing was changed.\r\n"
)
NEVER: Final = (1 << 63) - 1


class Requirement:
    """The AOF must be stored up to `aof_bytes`, and the in-sync replicas must have acknowledged the
    replication stream up to `offset`, unless that is -1.

    - `writes`: the reply acknowledges a write. Otherwise it must be certain that this node was still the
      primary at `request_ms`.
    - `may_have_written`: it waits like a read, but an error must not say that nothing was changed.
    - `redirects`: the reply sends the client to another shard, as ASK does. Like a write, it waits for the
      configured number of replicas.
    - `ends_connection`: an error would not do for this write, so the connection closes instead.
    - `requests`: the requests that clients will resend if that happens (resends.py), or None. It is empty
      once they have been noted.
    - `is_lenient`: no error may take its place, so it is sent even if the disk fails.
    - `deadline_ms`: when the wait for replicas ends with an error. A slow disk alone causes none.
    """

    def __init__(self, aof_bytes: int) -> None:
        self.aof_bytes = aof_bytes
        self.offset, self.request_ms, self.deadline_ms = -1, 0, NEVER
        self.writes = self.may_have_written = self.redirects = self.ends_connection = self.is_lenient = False
        self.requests: list[Request] | None = None

    def timeout_error(self) -> bytes:
        return WRITE_TIMEOUT_ERROR if self.writes or self.may_have_written else READ_TIMEOUT_ERROR

    def disk_error(self, reason: str) -> bytes:
        if self.writes or self.may_have_written:
            return b"-%b\r\n" % Uncertain.NOT_STORED.error(reason.encode())
        return f"-MISCONF The reply could show a write that is not stored ({reason}).\r\n".encode()
