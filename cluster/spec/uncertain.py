"""Every error that can follow an applied write.

Clients take Redis's codes, such as NOREPLICAS, to mean that nothing ran, and resend the request. Some look
for them anywhere in the text. So these errors have the code UNCERTAIN, which clients raise, and no other.
"""

from __future__ import annotations

import re
from enum import Enum
from typing import Final

from starling.protocol.resp.types import ErrorReply

_CODE: Final = b"UNCERTAIN "
_RESENT_ANYWHERE: Final = rb"READONLY|NOREPLICAS|UNBLOCKED"
_RESENT_FIRST: Final = rb"MOVED|ASK|TRYAGAIN|CLUSTERDOWN|MASTERDOWN|LOADING|BUSY|WAIT|MISCONF"
_RESENT: Final = re.compile(rb"^(%b) |%b" % (_RESENT_FIRST, _RESENT_ANYWHERE))
_CODES: Final = re.compile(
    rb"[A-Z]*(%b|%b|ERR|OOM|NOPERM|ABORT|UNCERTAIN)[A-Z]* ?" % (_RESENT_FIRST, _RESENT_ANYWHERE)
)

ENDING_COMMANDS: Final = frozenset(
    ("exec", "blpop", "brpop", "blmpop", "blmove", "blmovem", "brpoplpush", "bzpopmin", "bzpopmax", "bzmpop",
     "xreadgroup")
)  # fmt: skip


class Uncertain(Enum):
    """The texts after the code. `{}` stands for the cause."""

    NOT_ACKNOWLEDGED = (
        b"Not enough replicas have acknowledged the write in time. It may have been applied, and may still "
        b"be lost."
    )
    RESENT = b"The same request has just timed out and may have been applied, so this one did not run."
    NOT_STORED = b"The write could not be stored ({}). It may have been applied, and may still be lost."
    BEFORE_WRITE = b"The read could not be confirmed. A later write of its pipeline may have been applied."
    OUT_OF_MEMORY = b"out of memory: the node could not allocate what the command needs"
    INTERRUPTED = b"{} (earlier writes of the request may have been applied)"
    REPLACED = b"This primary was replaced while the script ran, so its writes may be lost"

    NODE_LOST = b"The connection to the key's node was lost during the request. It may have been applied."
    IN_PART = b"{} (it may have been applied on other slots)"
    CLIENTS_KILLED = b"Killed {}"

    SLOT_STATE = (
        b"The slot's new state was not confirmed by the replicas and the other primaries in time. It may "
        b"still take effect."
    )
    KEYS_MIGRATED = b"The target instance may have stored keys: {}"

    UNCONFIRMED_CHANGE = b"The change may still take effect: {}"
    DELETION = b"The index may have lost documents: {}"
    UNSTORED_CHANGE = b"The change is in force, but a restart may undo it: {}"
    UNSHARED_CHANGE = b"{} (the request has run on this node)"

    def error(self, cause: bytes = b"") -> ErrorReply:
        """`cause` may be another error, whose codes are left out."""
        return ErrorReply(_CODE + self.value.replace(b"{}", _CODES.sub(b"", cause)))

    def matches(self, error: bytes) -> bool:
        head, _, tail = self.value.partition(b"{}")
        return error.startswith(_CODE + head) and error.endswith(tail)


def is_uncertain(error: bytes) -> bool:
    return error.startswith(_CODE)


def invites_resend(error: bytes) -> bool:
    """Returns whether clients take an error to mean that the request has changed nothing, and may recur."""
    return _RESENT.search(error) is not None


def ends_connection(name: str, argv: list[bytes]) -> bool:
    """Returns whether a request closes its connection instead of getting such an error, as a dying Redis
    does. phpredis would report the error to EXEC or a blocking pop as an empty result.
    """
    return name in ENDING_COMMANDS and (name != "xreadgroup" or b"block" in map(bytes.lower, argv[4:]))
