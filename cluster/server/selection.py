"""Which database a client may select, and what it may run after a SELECT was refused.

Clients such as phpredis and ioredis go on after that refusal. Their FLUSHDB would then erase database 0.
"""

from __future__ import annotations

from typing import Final

from starling.cluster.server.server import Server
from starling.cluster.session.session import Session
from starling.protocol.resp.types import ErrorReply

NO_DATABASE: Final = ErrorReply(
    b"NODB This connection has no database, because its last SELECT was refused. Select one that is "
    b"available, such as 0"
)


def is_selectable(server: Server, index: bytes) -> bool:
    count = 1 if server.is_sharded else len(server.databases)
    return index.isdigit() and len(index) <= 10 and int(index) < count and index == b"%d" % int(index)


def set_has_database(session: Session, *, has_database: bool) -> None:
    """The origin holds this, because the fast path already notices a new one at no further cost."""
    if session.origin.has_database != has_database:
        session.origin = session.origin._replace(has_database=has_database)


def select_refused(session: Session, argv: list[bytes]) -> None:
    """Many clients select database 0 on connecting, even if their user may not. That does no harm."""
    set_has_database(session, has_database=argv[1:] == [b"%d" % session.database])
