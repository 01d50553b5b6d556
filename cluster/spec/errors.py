"""Error replies that several commands share, worded as in Redis 7.0, and helpers to build them."""

from __future__ import annotations

from starling.protocol.resp.types import ErrorReply


class CommandError(Exception):
    """Raised by a handler or a pre-execution check. The engine sends `reply` to the client."""

    def __init__(self, reply: str | bytes) -> None:
        super().__init__(reply)
        self.reply = ErrorReply(reply.encode() if isinstance(reply, str) else reply)


WRONG_TYPE = "WRONGTYPE Operation against a key holding the wrong kind of value"
SYNTAX = "ERR syntax error"
NOT_AN_INTEGER = "ERR value is not an integer or out of range"
NOT_A_FLOAT = "ERR value is not a valid float"
NO_SUCH_KEY = "ERR no such key"
OUT_OF_RANGE = "ERR index out of range"
LOADING = "LOADING Redis is loading the dataset in memory"

QUOTED_BYTES_MAX = 128
"""An error reply quotes at most this many bytes of an argument or a request."""


def c_string(argument: bytes, bytes_max: int | None = None) -> bytes:
    """Cuts an argument at its first NUL or at `bytes_max`, as C's printf does in Redis's errors."""
    return argument.partition(b"\0")[0][:bytes_max]


ABORTED = b"ABORTED "
"""The code for a request that was interrupted before it changed anything. phpredis raises a code that it does
not know, but only returns false for ERR. See uncertain.py for a request that may have changed something.
"""
