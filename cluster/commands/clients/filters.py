"""The filters with which CLIENT LIST and CLIENT KILL select connections.

Source: https://valkey.io/commands/client-kill/
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import field
from itertools import filterfalse
from typing import Final

from starling.cluster.commands.arguments import integer, integer_between
from starling.cluster.server.client_info import flag_letters, is_duplicate
from starling.cluster.server.context import Context
from starling.cluster.session.session import Kind, Session
from starling.cluster.spec.errors import SYNTAX, CommandError, c_string
from starling.cluster.store.values.integers import parse_integer
from starling.cluster.store.values.string import INT64_MAX
from starling.protocol.values import mutable

Predicate = Callable[[Session], bool]

BAD_ID: Final = "ERR client-id should be greater than 0"

_KINDS: Final = {
    b"normal": Kind.NORMAL,
    b"master": Kind.PRIMARY,
    b"primary": Kind.PRIMARY,
    b"slave": Kind.REPLICA,
    b"replica": Kind.REPLICA,
    b"pubsub": Kind.PUBSUB,
}
_TEXTS: Final[dict[bytes, Callable[[Session], bytes]]] = {
    b"ADDR": lambda session: session.address.encode(),
    b"LADDR": lambda session: session.local_address.encode(),
    b"IP": lambda session: session.address.rpartition(":")[0].strip("[]").encode(),
    b"NAME": lambda session: session.name,
    b"LIB-NAME": lambda session: session.lib_name,
    b"LIB-VER": lambda session: session.lib_version,
}
"""The filters that compare their value with a property of the client."""

_FLAG_LETTERS: Final = frozenset(b"OSMPxbtRBdcuAUreTIiEN")
"""The flags that Valkey accepts in a filter. Starling's clients never have some of them."""
_SPECIFIC: Final = frozenset((b"ADDR", b"IP", b"USER", b"FLAGS"))
"""Without one of these filters or an ID, CLIENT KILL spares slot migrations, which could not reconnect."""


@mutable
class ClientFilter:
    """Parsed filters. A client must satisfy all `predicates` and, unless `ids` is empty, have one of those
    IDs.
    """

    skips_me: bool
    ids: list[int] = field(default_factory=list)
    predicates: dict[bytes, Predicate] = field(default_factory=dict)

    def select(self, ctx: Context) -> list[Session]:
        """Returns the matching clients, in the order of `ids` if there are any."""
        sessions = ctx.server.sessions
        found: Iterable[Session] = sessions.values()
        if self.ids:
            found = filter(None, map(sessions.get, self.ids))
        if ctx.session.origin.is_sentinel:
            found = (session for session in found if session.origin.is_sentinel)
        elif ctx.session.origin.stream is not None:
            # All nodes get this request, so each covers the clients that have connected to it.
            found = (each for each in found if each.origin.stream is None)
            if self.skips_me:
                found = (each for each in found if not _is_same(each, ctx.session))
        for predicate in self.predicates.values():
            found = filter(predicate, found)
        skipped = ctx.session if self.skips_me else None
        return [session for session in filterfalse(is_duplicate, found) if session is not skipped]


def _is_same(one: Session, other: Session) -> bool:
    return (one.address, one.local_address) == (other.address, other.local_address)


def parse_filter(ctx: Context, args: Sequence[bytes], *, kills: bool) -> ClientFilter:
    """Parses the filters of CLIENT KILL, or of CLIENT LIST if `kills` is false. Raises CommandError.

    If a filter is repeated, the last one counts, except that IDs add up.
    """
    found = ClientFilter(skips_me=kills)
    excluded: set[int] = set()
    pos = 0
    while pos < len(args):
        if pos + 1 == len(args):
            raise CommandError(SYNTAX)
        option, value = args[pos].upper(), args[pos + 1]
        size = 1
        if option in (b"ID", b"NOT-ID"):
            ids = _ids(args, pos + 1, is_strict=kills or option == b"NOT-ID")
            size = len(ids)
            if option == b"ID":
                found.ids += ids
            else:
                excluded.update(ids)
                found.predicates[option] = lambda session: session.id not in excluded
        elif option == b"SKIPME":
            if value.lower() not in (b"yes", b"no"):
                raise CommandError(SYNTAX)
            found.skips_me = value.lower() == b"yes"
        elif option in (b"MAXAGE", b"IDLE"):
            found.predicates[option] = _at_least(ctx, option, value)
        else:
            predicate = _matches(ctx, option, value)
            found.predicates[option] = _negated(predicate) if option.startswith(b"NOT-") else predicate
        pos += 1 + size
    if kills and not found.ids and _SPECIFIC.isdisjoint(found.predicates):
        found.predicates[b""] = lambda session: session.kind is not Kind.MIGRATION
    return found


def _ids(args: Sequence[bytes], start: int, *, is_strict: bool) -> list[int]:
    """Parses the client IDs from index `start` up to the next argument that is not a number."""
    ids = [integer(args[start], BAD_ID if is_strict else "ERR Invalid client ID")]
    for pos in range(start + 1, len(args)):
        try:
            ids.append(parse_integer(args[pos]))
        except ValueError:
            break
    if is_strict and min(ids) < 1:
        raise CommandError(BAD_ID)
    return ids


def _at_least(ctx: Context, option: bytes, value: bytes) -> Predicate:
    """Returns the predicate for MAXAGE or IDLE, which select clients that are at least that old or idle."""
    name = option.decode().lower()
    seconds = integer(value, f"ERR {name} is not an integer or out of range")
    integer_between(value, 1, INT64_MAX, f"ERR {name} should be greater than 0")
    latest_ms = ctx.clock.monotonic_ms() - seconds * 1000
    if option == b"MAXAGE":
        return lambda session: session.created_ms <= latest_ms
    return lambda session: session.last_interaction_ms <= latest_ms


def _negated(predicate: Predicate) -> Predicate:
    return lambda session: not predicate(session)


def _matches(ctx: Context, option: bytes, value: bytes) -> Predicate:
    """Returns the predicate for a filter that has a NOT- form, ignoring that prefix."""
    name = option.removeprefix(b"NOT-")
    if name in _TEXTS:
        # An empty name means that the client has none, so it equals nothing.
        return lambda session: bool(value) and _TEXTS[name](session) == value
    if name == b"TYPE":
        kind = _KINDS.get(value.lower())
        if kind is None:
            raise CommandError(b"ERR Unknown client type '%b'" % c_string(value))
        return lambda session: session.kind is kind
    if name == b"USER":
        if ctx.server.users.get(value) is None:
            raise CommandError(b"ERR No such user '%b'" % value)
        return lambda session: session.user.encode(errors="surrogateescape") == value
    if name == b"DB":
        label, last = option.decode(), max(ctx.server.options.databases, len(ctx.server.databases)) - 1
        index = integer(value, f"ERR {label} is not an integer or out of range")
        integer_between(value, 0, last, f"ERR {label} number should be between 0 and {last}")
        return lambda session: session.database == index
    if name not in (b"FLAGS", b"CAPA"):
        raise CommandError(SYNTAX)
    letters = frozenset(value)
    if not letters <= (_FLAG_LETTERS if name == b"FLAGS" else frozenset(b"r")):
        which = b"provided" if name == option else option
        raise CommandError(
            b"ERR Unknown %b found in the %b filter: %b" % (name.lower(), which, c_string(value))
        )
    if name == b"FLAGS":
        return lambda session: letters.issubset(flag_letters(session).encode())
    return lambda session: session.follows_redirects or not letters
