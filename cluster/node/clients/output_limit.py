"""The rules of client-output-buffer-limit, with output counted as Redis counts it."""

from __future__ import annotations

from starling.cluster.session.session import Kind, Session
from starling.cluster.spec.options import ServerOptions

NO_LIMIT = 1 << 62
UNCOUNTED_BYTES = 16 << 10
"""This much of a client's pending output counts toward no output buffer limit, because Redis keeps it in a
fixed-size buffer.
"""
BLOCK_BYTES = 20504
"""Redis keeps the rest in blocks of this size, and counts each in full, however little of it is used."""
SENTINEL_BYTES_MAX = 256 << 10
"""The hard limit on sentinel-port, whose replies are small and whose clients may have no password."""
_COUNTED_IN_FULL = frozenset(
    (
        *("keys", "smembers", "sinter", "xrange", "xrevrange", "xread", "xreadgroup", "xpending"),
        *("zrangebyscore", "zrevrangebyscore", "zrangebylex", "zrevrangebylex"),
        *("eval", "evalsha", "eval_ro", "evalsha_ro", "fcall", "fcall_ro"),
    )
)
"""The commands whose arrays bypass Redis's fixed-size buffer, because it fills in their length last."""


class OutputLimit:
    """Checks one client's pending output against the hard and soft limits of its client class."""

    __slots__ = ("_soft_since_ms",)

    def __init__(self) -> None:
        self._soft_since_ms = 0
        """The time at which the client's pending output reached the soft limit, or 0 while it is below
        it.
        """

    def is_exceeded(self, options: ServerOptions, session: Session, pending_bytes: int, now_ms: int) -> bool:
        """Whether the output has reached the hard limit, or has stayed at the soft limit for too long."""
        if not pending_bytes:
            self._soft_since_ms = 0
            return False
        hard, soft, soft_s = options.client_output_buffer_limit[_limit_class(session)]
        if _exceeds_fixed_limit(options, session, pending_bytes):
            return True
        if hard and session.kind is Kind.REPLICA:
            # A reconnecting replica may be sent the whole backlog. With a lower limit it could never sync.
            hard = max(hard, options.repl_backlog_size)
        if not soft or pending_bytes < soft:
            self._soft_since_ms = 0
        elif not self._soft_since_ms:
            self._soft_since_ms = now_ms
        over_soft_ms = now_ms - self._soft_since_ms if self._soft_since_ms else 0
        return 0 < hard <= pending_bytes or over_soft_ms > soft_s * 1000


def counted_reply_bytes(size_bytes: int) -> int:
    """Returns how much of a client's pending replies counts toward its limits."""
    if size_bytes <= UNCOUNTED_BYTES:
        return 0
    return (size_bytes - UNCOUNTED_BYTES + BLOCK_BYTES - 1) // BLOCK_BYTES * BLOCK_BYTES


def counts_in_full(command: str, reply_type: int) -> bool:
    """Returns whether all bytes of a reply count toward the limits. `reply_type` is its first byte."""
    return command in _COUNTED_IN_FULL and reply_type in b"*~%"


def unchecked_reply_bytes(options: ServerOptions) -> int:
    """Returns the size below which replies cannot reach any hard limit, so that the check can be skipped."""
    hard_limits = [limits[0] for limits in options.client_output_buffer_limit.values()]
    return max(min(filter(None, hard_limits), default=NO_LIMIT) - BLOCK_BYTES, 1)


def _exceeds_fixed_limit(options: ServerOptions, session: Session, pending_bytes: int) -> bool:
    """As in Redis, a client that has yet to authenticate may have no more output than UNCOUNTED_BYTES."""
    if session.origin.is_sentinel and (session.authenticated or not options.sentinel_require_auth):
        return pending_bytes >= SENTINEL_BYTES_MAX
    return not session.authenticated


def _limit_class(session: Session) -> str:
    if session.kind is Kind.REPLICA:
        return "slave"
    return "pubsub" if session.kind is Kind.PUBSUB else "normal"
