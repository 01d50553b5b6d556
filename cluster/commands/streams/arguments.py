"""What the commands of streams are given: ids, intervals, groups."""

from __future__ import annotations

from typing import Final

from starling.cluster.commands.arguments import integer, integer_between
from starling.cluster.spec.errors import SYNTAX, CommandError, c_string
from starling.cluster.store.values.stream import Stream
from starling.cluster.store.values.stream_groups import Group
from starling.cluster.store.values.string import INT64_MAX
from starling.protocol.stream_id import HALF_MAX, ID_MAX, parse_id

BAD_ID: Final = "ERR Invalid stream ID specified as stream command argument"


def stream_id(text: bytes, missing_seq: int = 0) -> int:
    """An id, written out. Raises CommandError."""
    try:
        return parse_id(text, missing_seq)
    except ValueError:
        raise CommandError(BAD_ID) from None


def loose_id(text: bytes, missing_seq: int = 0) -> int:
    """An id, or "-" or "+" for the lowest and the highest. Raises CommandError."""
    try:
        return parse_id(text, missing_seq, False)
    except ValueError:
        raise CommandError(BAD_ID) from None


def first_id(text: bytes) -> int:
    """The beginning of an interval: "5", "(5-1", "-". Raises CommandError."""
    if len(text) > 1 and text[:1] == b"(":
        id_ = stream_id(text[1:])
        if id_ == ID_MAX:
            raise CommandError("ERR invalid start ID for the interval")
        return id_ + 1
    return loose_id(text)


def last_id(text: bytes) -> int:
    """The end of an interval: "5" (all of that millisecond), "(5-1", "+". Raises CommandError."""
    if len(text) > 1 and text[:1] == b"(":
        id_ = stream_id(text[1:], HALF_MAX)
        if id_ == 0:
            raise CommandError("ERR invalid end ID for the interval")
        return id_ - 1
    return loose_id(text, HALF_MAX)


def is_word(text: bytes, word: bytes) -> bool:
    """Whether a text is that one, as C compares strings: up to its first NUL."""
    return text == word or text.startswith(word + b"\0")


def count_option(words: tuple[bytes, ...]) -> int | None:
    """[COUNT n], any number of times; None where it is not given. Raises CommandError."""
    count = None
    for at in range(0, len(words), 2):
        if words[at].lower() != b"count" or at + 1 == len(words):
            raise CommandError(SYNTAX)
        count = max(0, integer(words[at + 1]))
    return count


def counted_ids(
    words: tuple[bytes, ...], at: int, not_positive: str, too_few: str
) -> tuple[tuple[bytes, ...], int]:
    """Ids behind their number, which stands at `at`; and where the words go on. Raises CommandError."""
    count = integer_between(words[at], 1, INT64_MAX, not_positive)
    if at + count >= len(words):
        raise CommandError(too_few)
    return words[at + 1 : at + 1 + count], at + 1 + count


class Named:
    """A group of a stream, with the key and the name that it was asked for by."""

    __slots__ = ("group", "key", "name", "stream")

    def __init__(self, key: bytes, name: bytes, stream: Stream, group: Group) -> None:
        self.key = key
        self.name = name
        self.stream = stream
        self.group = group


def group_of(stream: Stream | None, key: bytes, name: bytes, where: str = "") -> Named:
    """The group of that name. Raises CommandError."""
    group = None if stream is None else stream.groups.get(name)
    if stream is None or group is None:
        raise CommandError(
            b"NOGROUP No such key '%b' or consumer group '%b'%b"
            % (c_string(key), c_string(name), where.encode())
        )
    return Named(key, name, stream, group)
