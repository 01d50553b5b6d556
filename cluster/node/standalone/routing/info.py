"""INFO, which describes one primary, except that its Keyspace section covers all shards."""

from __future__ import annotations

import re
from collections import Counter
from typing import Final

from starling.cluster.node.standalone.routing.broadcast import ask_any_primary
from starling.cluster.node.standalone.routing.request import Procedure, decode, is_error, to_pieces
from starling.cluster.node.standalone.routing.survey import Survey
from starling.cluster.session.session import Session
from starling.protocol.resp.types import Verbatim

_SECTION: Final = re.compile(rb"^# Keyspace\r\n(?:db.*\r\n)*", re.MULTILINE)
_DATABASE: Final = re.compile(rb"^db(\d+):(keys=.*)\r$", re.MULTILINE)


def info(survey: Survey, session: Session, argv: list[bytes]) -> Procedure:
    """Clients check their connections with INFO, so it does without a shard that is down, and says so."""
    if session.origin.by_replica_port:
        me = survey.tunnels.core.me
        (part,) = yield from survey.ask(argv, [me.node_id], insists=True)
        first_id, reply = me.primary_id or me.node_id, part.reply
    else:
        first_id, reply = yield from ask_any_primary(survey, argv)
    if is_error(reply) or not (section := _SECTION.search(text := decode(reply))):
        return reply
    others = [
        each for each in survey.tunnels.core.members.primaries if each.owned and each.node_id != first_id
    ]
    parts = yield from survey.ask(
        [argv[0], b"keyspace"], [each.node_id for each in others if not each.seems_down()]
    )
    texts = [decode(part.reply) for part in parts if not is_error(part.reply)]
    lines = _sum([section[0], *texts])
    if len(texts) < len(others):
        lines += b"keyspace_missing_shards:%d\r\n" % (len(others) - len(texts))
    whole = text[: section.start()] + b"# Keyspace\r\n" + lines + text[section.end() :]
    return to_pieces(Verbatim(whole), session.protocol)


def _sum(sections: list[bytes]) -> bytes:
    totals: dict[int, Counter[bytes]] = {}
    for database, line in _DATABASE.findall(b"".join(sections)):
        fields = {name: int(number) for name, number in (each.split(b"=") for each in line.split(b","))}
        fields[b"avg_ttl"] *= fields[b"expires"]
        totals.setdefault(int(database), Counter()).update(fields)
    lines = b""
    for database, total in sorted(totals.items()):
        total[b"avg_ttl"] //= total[b"expires"] or 1
        lines += b"db%d:%b\r\n" % (database, b",".join(b"%b=%d" % each for each in total.items()))
    return lines
