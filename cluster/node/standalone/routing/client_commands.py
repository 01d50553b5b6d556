"""CLIENT LIST and CLIENT KILL, for which each node covers the clients that have connected to it."""

from __future__ import annotations

from collections.abc import Generator
from typing import Final

from starling.cluster.commands.clients.filters import ClientFilter, parse_filter
from starling.cluster.engine.sessions import UNIQUE_ID_MIN
from starling.cluster.node.standalone.routing.request import (
    Pieces,
    Procedure,
    Request,
    decode,
    is_error,
    to_integer,
    to_pieces,
)
from starling.cluster.node.standalone.routing.survey import Survey
from starling.cluster.node.world import REFUSED
from starling.cluster.session.session import Session
from starling.cluster.spec.errors import CommandError
from starling.cluster.spec.uncertain import Uncertain
from starling.protocol.resp.types import OK, Verbatim

_NO_USER: Final = b"ERR No such user"
_AMBIGUOUS: Final = (
    b"-ERR Nodes without standalone-port can each have a client with this ID. Use CLIENT KILL ADDR\r\n"
)


def list_clients(survey: Survey, session: Session, argv: list[bytes]) -> Procedure:
    parts = yield from survey.ask(argv)
    texts = [decode(part.reply) for part in parts if not is_error(part.reply)]
    return to_pieces(Verbatim(b"".join(texts)), session.protocol) if texts else parts[0].reply


def kill_clients(survey: Survey, session: Session, argv: list[bytes]) -> Procedure:
    is_address = len(argv) == 3
    args = [b"SKIPME", b"no", b"ADDR", argv[2]] if is_address else argv[2:]
    try:
        filters = parse_filter(session.context, args, kills=True)
    except CommandError as error:
        if not error.reply.startswith(_NO_USER):  # Another node may have the user.
            return to_pieces(error.reply)
        filters = ClientFilter(skips_me=True)
    ids = set(filters.ids)
    if ids and min(ids) < UNIQUE_ID_MIN and (yield from _are_ambiguous(survey, argv[0], ids)):
        return [_AMBIGUOUS]
    # The nodes spare the caller, which must get its reply first.
    kills_caller = not filters.skips_me and session in filters.select(session.context)
    parts = yield from survey.ask(
        [*argv[:2], *args, b"SKIPME", b"yes"], insists=True, is_enough=_has_killed if len(ids) == 1 else None
    )
    if kills_caller:
        session.close_after_reply = True
    counts = [to_integer(part.reply) for part in parts if not is_error(part.reply)]
    count = sum(counts) + kills_caller
    is_complete = count and (count == len(ids) or b"ADDR" in filters.predicates)
    if not is_complete and (failure := _failure(parts, count) if counts else parts[0].reply):
        return failure
    if not is_address:
        return to_pieces(count)
    return to_pieces(OK) if count else [b"-ERR No such client\r\n"]


def _are_ambiguous(survey: Survey, command: bytes, ids: set[int]) -> Generator[list[Request], None, bool]:
    parts = yield from survey.ask([command, b"LIST", b"ID", *(b"%d" % each for each in sorted(ids))])
    texts = [decode(part.reply) for part in parts if not is_error(part.reply)]
    found = [line.split()[0] for text in texts for line in text.splitlines()]
    return not texts or len(set(found)) < len(found)


def _has_killed(part: Request) -> bool:
    return not is_error(part.reply) and to_integer(part.reply) > 0


def _failure(parts: list[Request], count: int) -> Pieces | None:
    """Returns an error if a matching client may remain, since the command serves to revoke access."""
    for error in [decode(part.reply) for part in parts if is_error(part.reply)]:
        if not (error.startswith(_NO_USER) or error.endswith(REFUSED.encode())):
            return to_pieces(
                Uncertain.CLIENTS_KILLED.error(b"%d clients, but a node may have more: %b" % (count, error))
            )
    return None
