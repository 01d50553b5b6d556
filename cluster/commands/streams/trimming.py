"""What XADD and XTRIM have in common: MAXLEN and MINID.

Approximate trimming depends on how entries lie in nodes, which may differ between nodes of a cluster whose
options differ. So what is propagated says exactly what was left, and a replica trims exactly to that. Where
the groups have a say (DELREF, ACKED), it says which entries have gone.
"""

from __future__ import annotations

from functools import lru_cache
from typing import Final

from starling.cluster.commands.arguments import integer
from starling.cluster.commands.streams.arguments import BAD_ID, stream_id
from starling.cluster.commands.streams.removal import BY_WORD, References, remove
from starling.cluster.server.context import Context
from starling.cluster.session.session import Kind
from starling.cluster.spec.errors import SYNTAX, CommandError
from starling.cluster.store.values.integers import integer_text
from starling.cluster.store.values.stream import Stream, Trim
from starling.protocol.stream_id import format_id, parse_id

_PRIMARY: Final = Kind.PRIMARY
"""An enum takes long to find its members."""

_NODES_MAX: Final = 100
"""How many nodes an approximate trimming without LIMIT removes at most."""
_LIMIT_WITHOUT_NODES: Final = 10_000
_LIMIT_MAX: Final = 1_000_000

_TWICE: Final = "ERR syntax error, MAXLEN and MINID options at the same time are not compatible"
_LIMIT_ALONE: Final = "ERR syntax error, LIMIT cannot be used without specifying a trimming strategy"
_NO_STRATEGY: Final = "ERR syntax error, XTRIM must be called with a trimming strategy"
_LIMIT_EXACT: Final = "ERR syntax error, LIMIT cannot be used without the special ~ option"
_MESSAGE_WORDS: Final = {b"idmpauto": 1, b"idmp": 2}
"""How many words stand behind each."""
_MESSAGE_TWICE: Final = "ERR syntax error, IDMP/IDMPAUTO specified multiple times"
_MESSAGE_WITH_ID: Final = "ERR syntax error, IDMP/IDMPAUTO can be used only with auto-generated IDs"


class Options:
    """The options of XADD and XTRIM. Places are indexes in the request; `id_at` is where XADD's id stands.

    `id_` is None for "*"; `has_seq` is False for "123-*". `message` is its producer's id and its own, None
    where that is to be worked out.
    """

    __slots__ = (
        "exact",
        "has_seq",
        "id_",
        "id_at",
        "id_min",
        "length_max",
        "limit",
        "makes_stream",
        "message",
        "references",
        "strategy_at",
        "threshold_at",
        "trim",
    )

    def __init__(self) -> None:
        self.makes_stream = self.exact = self.has_seq = True
        self.strategy_at = self.threshold_at = self.id_at = 0
        self.length_max: int | None = None
        self.id_min: int | None = None
        self.limit: int | None = None
        self.id_: int | None = None
        self.references: References | None = None
        self.message: tuple[bytes, bytes | None] | None = None
        self.trim: Trim | None = None
        """What to trim to; None for not at all."""

    def rewritten(self, argv: list[bytes], stream: Stream) -> list[bytes]:
        """What is propagated of a request, whose list is used up: an approximate trimming is the exact one
        that it has come to."""
        if not self.exact:
            by_length = self.length_max is not None
            argv[self.threshold_at - 1] = b"="
            argv[self.threshold_at] = (
                integer_text(stream.length) if by_length else format_id(stream.lowest_id())
            )
        return self._without_newer_words(argv) if self.has_newer_words() else argv

    def has_newer_words(self) -> bool:
        """Whether there are words that a redis-server 7.0 does not know."""
        return self.references is not None or self.message is not None

    def _without_newer_words(self, argv: list[bytes]) -> list[bytes]:
        """A request as a redis-server 7.0 knows it: without a trimming in which the groups have a say."""
        heeds_groups = self.references not in (None, References.KEPT)
        trimming = [] if heeds_groups else argv[self.strategy_at : self.threshold_at + 1]
        return [*argv[:2], *(trimming if self.threshold_at else []), *argv[self.id_at :]]


_NONE: Final = Options()
"""Of "XADD key * ..."; nobody changes what parse_options() has returned."""
_NONE.id_at = 2


def trim_stream(
    key: bytes, stream: Stream, trim: Trim, how: References | None
) -> tuple[int, list[list[bytes]]]:
    """Trims a stream: how many entries went, and what is to be propagated besides the request."""
    if how is None or how is References.KEPT:
        return stream.trim(trim), []
    ids = stream.trimmable_ids(trim, acknowledged=how is References.HEEDED)
    return len(ids), remove(key, stream, ids, how)[1]


def parse_options(ctx: Context, adds: bool) -> Options:
    """The options of the request being served, up to and with XADD's id. Raises CommandError."""
    argv = ctx.argv
    if adds and argv[2] == b"*":
        return _NONE
    is_primary, node_entries = ctx.session.kind is _PRIMARY, ctx.server.options.stream_node_max_entries
    if adds and len(argv) > 5 and argv[5] == b"*" and argv[3] == b"~" and argv[2] in (b"MAXLEN", b"maxlen"):
        return _capped(argv[4], is_primary, node_entries)
    return _parse(argv, adds, is_primary, node_entries)


@lru_cache(maxsize=64)
def _capped(length: bytes, is_primary: bool, node_entries: int) -> Options:
    """Of "XADD key MAXLEN ~ length * ...", which an application sends again and again."""
    return _parse([b"XADD", b"", b"MAXLEN", b"~", length, b"*"], True, is_primary, node_entries)


def _parse(argv: list[bytes], adds: bool, is_primary: bool, node_entries: int) -> Options:
    """`is_primary`: whether our primary has sent it. `node_entries` is stream-node-max-entries."""
    options = Options()
    at, end = 2, len(argv)
    while at < end:
        if adds and argv[at] == b"*":
            break
        word, has_more = argv[at].lower(), at + 1 < end
        if word in (b"maxlen", b"minid") and has_more:
            at = _threshold(options, argv, at, word == b"maxlen")
        elif word == b"limit" and has_more:
            at += 1
            options.limit = _not_negative(argv[at], "LIMIT")
        elif adds and word == b"nomkstream":
            options.makes_stream = False
        elif word in BY_WORD and options.references is None:
            options.references = BY_WORD[word]
        elif adds and word in (b"idmp", b"idmpauto") and at + _MESSAGE_WORDS[word] < end:
            at = _message(options, argv, at, word)
        elif adds:
            options.id_, options.has_seq = _new_id(argv[at])
            break
        else:
            raise CommandError(SYNTAX)
        at += 1
    options.id_at = at
    _check(options, adds, is_primary, node_entries)
    if options.threshold_at:
        options.trim = Trim(options.length_max, options.id_min or 0, options.exact, options.limit or 0)
    return options


def _threshold(options: Options, argv: list[bytes], at: int, by_length: bool) -> int:
    """Reads MAXLEN or MINID; where its threshold stands."""
    if options.threshold_at:
        raise CommandError(_TWICE)
    options.strategy_at = at
    options.exact = True
    if at + 2 < len(argv) and argv[at + 1] in (b"~", b"="):
        options.exact = argv[at + 1] == b"="
        at += 1
    at += 1
    if by_length:
        options.length_max = _not_negative(argv[at], "MAXLEN")
    else:
        options.id_min = stream_id(argv[at])
    options.threshold_at = at
    return at


def _message(options: Options, argv: list[bytes], at: int, word: bytes) -> int:
    """Reads IDMP or IDMPAUTO; where its last word stands."""
    if options.message is not None:
        raise CommandError(_MESSAGE_TWICE)
    ids = argv[at + 1 : at + 1 + _MESSAGE_WORDS[word]]
    for text, what in zip(ids, ("producer", "idempotent"), strict=False):
        if not text:
            raise CommandError(f"ERR syntax error, {word.decode().upper()} requires a non-empty {what} ID")
    options.message = ids[0], ids[1] if len(ids) > 1 else None
    return at + len(ids)


def _not_negative(text: bytes, name: str) -> int:
    value = integer(text)
    if value < 0:
        raise CommandError(f"ERR The {name} argument must be >= 0.")
    return value


def _new_id(text: bytes) -> tuple[int, bool]:
    """XADD's id, and whether it has a sequence: "5-1", "5", or "5-*", which leaves that to us."""
    shown = text.partition(b"\0")[0]
    try:
        if shown.endswith(b"-*") and len(text) < 128:
            return parse_id(shown[:-2] + b"-0"), False
        return parse_id(text), True
    except ValueError:
        raise CommandError(BAD_ID) from None


def _check(options: Options, adds: bool, is_primary: bool, node_entries: int) -> None:
    if options.message is not None and options.id_ is not None:
        raise CommandError(_MESSAGE_WITH_ID)
    if options.limit and not options.threshold_at:
        raise CommandError(_LIMIT_ALONE)
    if not adds and not options.threshold_at:
        raise CommandError(_NO_STRATEGY)
    if is_primary:
        options.limit = 0  # What the primary says is exactly what it did, whatever LIMIT came with it.
    elif options.limit is not None and options.exact:
        raise CommandError(_LIMIT_EXACT)
    elif options.limit is None and not options.exact:
        default = _NODES_MAX * node_entries or _LIMIT_WITHOUT_NODES
        options.limit = min(default, _LIMIT_MAX)
