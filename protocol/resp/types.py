"""The Python values that a command can return as its reply.

`bytes` is a bulk string, `int` an integer, `None` a null, `list` an array, `dict` a map, `float` a double and
`bool` a boolean. The classes here cover the reply types that Python has no value for. RESP3 types are
downgraded for RESP2 as in Redis: a map to a flat array, a set to an array, a double to a bulk string and a
boolean to 1 or 0.

Source: https://redis.io/docs/latest/develop/reference/protocol-spec/
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, TypeAlias

if TYPE_CHECKING:
    from starling.protocol.resp.builder import ReplyBuilder


class Status(bytes):
    """A RESP simple string reply, such as +OK, without the plus sign."""

    __slots__ = ()


class ErrorReply(bytes):
    """An error reply, starting with its code and without the leading minus: b"ERR no such key"."""

    __slots__ = ()


class DoubleText(bytes):
    """A double that the command has formatted, to control its digits. It is a bulk string in RESP2."""

    __slots__ = ()


class BigNumber(bytes):
    """The digits of a big number reply, sent as that type in RESP3 and as a bulk string in RESP2.

    The text is not validated, because a Lua script may return anything as a big number.
    """

    __slots__ = ()


class Encoded(bytes):
    """A reply that is already in the client's RESP version. Only for a context that `encodes_replies`."""

    __slots__ = ()


class SetReply(list["Reply"]):
    """A RESP3 set; an array in RESP2."""

    __slots__ = ()


class MapReply(list["Reply"]):
    """A map given as alternating keys and values, so that a key may repeat. It is a flat array in RESP2."""

    __slots__ = ()


class Repeated(list["Reply"]):
    """An array that occurs many times in one reply. It is encoded once and then copied."""

    __slots__ = ("written",)

    def __init__(self, values: list[Reply]) -> None:
        super().__init__(values)
        self.written: dict[int, bytearray] = {}
        """The array's encoded bytes, cached by RESP version (2 or 3)."""


class Push(list["Reply"]):
    """Out-of-band data: a RESP3 push; an array in RESP2."""

    __slots__ = ()


class Batch(list["Reply"]):
    """An EXEC reply in which push messages for the same client are mixed in with the commands' replies.

    `replies` is the number of command replies. The array header uses that number, so it excludes the pushes.
    """

    __slots__ = ("replies",)

    def __init__(self, values: list[Reply], replies: int) -> None:
        super().__init__(values)
        self.replies = replies


class Verbatim:
    """A RESP3 verbatim string, with a three-letter format such as "txt". It is a bulk string in RESP2."""

    __slots__ = ("kind", "text")

    def __init__(self, text: bytes, kind: bytes = b"txt") -> None:
        self.text = text
        self.kind = kind


class Attributed:
    """A reply with RESP3 attributes, which are omitted in RESP2."""

    __slots__ = ("attributes", "reply")

    def __init__(self, attributes: MapReply, reply: Reply) -> None:
        self.attributes = attributes
        self.reply = reply


class _Sentinel:
    __slots__ = ("name",)

    def __init__(self, name: str) -> None:
        self.name = name

    def __repr__(self) -> str:
        return self.name


NULL_ARRAY: Final = _Sentinel("NULL_ARRAY")
"""A null that RESP2 writes as *-1 and not as $-1."""

NO_REPLY: Final = _Sentinel("NO_REPLY")
"""Returned by a command that sends no reply."""

LATER: Final = _Sentinel("LATER")
"""Returned by a command handler that will send its reply later, as a blocking command does.

The client's next request is not executed until then.
"""

OK: Final = Status(b"OK")
PONG: Final = Status(b"PONG")
QUEUED: Final = Status(b"QUEUED")

Reply: TypeAlias = (
    "bytes | int | float | list[Reply] | dict[bytes, Reply] | Verbatim | Attributed | _Sentinel"
    " | ReplyBuilder | None"
)
"""The type of any reply. It also covers subclasses, such as Status (bytes), bool (int) and Push (list)."""
