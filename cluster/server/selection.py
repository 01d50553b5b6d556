"""Which databases a client may use, and what it may run after a SELECT was refused.

Clients such as phpredis and ioredis go on after that refusal. Their FLUSHDB would then erase database 0.
"""

from __future__ import annotations

from typing import Final

from starling.cluster.server.context import Context
from starling.cluster.server.server import Server
from starling.cluster.session.session import Kind, Session
from starling.cluster.spec.errors import NOT_AN_INTEGER, CommandError
from starling.cluster.spec.shard_limits import TWO_DATABASES
from starling.cluster.store.keyspace import Keyspace
from starling.cluster.store.values.integers import parse_integer
from starling.protocol.resp.types import ErrorReply

NO_DATABASE: Final = ErrorReply(
    b"NODB This connection has no database, because its last SELECT was refused. Select one that is "
    b"available, such as 0"
)
ONLY_DATABASE_0: Final = (
    "ERR Only database 0 is available until every member has been upgraded, and has cluster-databases above 1"
)
_BEYOND_32_BITS: Final = "ERR value is out of range, value must between -2147483648 and 2147483647"


def database_index(text: bytes, message: str = "") -> int:
    """Parses a database index without checking that the database exists.

    Raises CommandError(message). Without `message`, it uses Redis's errors for a non-integer and for a value
    beyond 32 bits.
    """
    try:
        index = parse_integer(text)
    except ValueError:
        raise CommandError(message or NOT_AN_INTEGER) from None
    if not -(1 << 31) <= index < 1 << 31:
        raise CommandError(message or _BEYOND_32_BITS)
    return index


def database(ctx: Context, index: int) -> Keyspace:
    """Returns the database with this index. Raises CommandError if there is none."""
    databases = ctx.server.databases
    if not 0 <= index < len(databases):
        raise CommandError("ERR DB index is out of range")
    return databases[index]


def missing_database(server: Server, index: int) -> ErrorReply:
    """Returns the error for a database that another node has used, and this one lacks."""
    name = server.options.database_directive()
    return ErrorReply(f"ERR Database {index} does not exist here; raise the '{name}' directive".encode())


def use_other_database(ctx: Context, action: str) -> None:
    """Counts an action that needs a database other than 0. Raises CommandError if shards have no other."""
    _check_available(ctx, action)
    if ctx.session.kind is not Kind.PRIMARY:
        ctx.server.statistics.other_database_requests += 1


def _check_available(ctx: Context, action: str) -> None:
    server, origin = ctx.server, ctx.session.origin
    if not server.is_sharded or server.spread.has_whole:  # A cluster that has grown keeps its databases.
        return
    if len(server.databases) == 1:
        remedy = ". Use database 0 with key prefixes, or raise cluster-databases"
        raise CommandError(f"ERR {action} is not allowed in cluster mode{remedy * origin.is_standalone}")
    assert server.core is not None
    for peer in server.core.databases_wait_for if ctx.session.kind is not Kind.PRIMARY else ():
        # An entry node that is joining lets requests wait for the members' answers instead.
        if origin.router is None or peer.capabilities is not None:
            raise CommandError(ONLY_DATABASE_0)


def index_to_select(ctx: Context, text: bytes) -> int:
    """Checks the argument of SELECT, and changes nothing. Raises CommandError."""
    index = database_index(text)
    if index != 0:
        _check_available(ctx, "SELECT")
    database(ctx, index)
    if index != ctx.db.index and (ctx.session.queue is not None or ctx.server.runner.is_nested()):
        check_same_kind(ctx, index, "SELECT in a transaction or script")
    return index


def check_same_kind(ctx: Context, index: int, action: str) -> None:
    """Raises CommandError if a key of database `index` may be on another shard than in the selected one.
    If both are whole, SHARDLOG records that they must stay together.
    """
    server = ctx.server
    if server.is_spread(index) != server.is_spread(ctx.db.index) and ctx.session.kind is not Kind.PRIMARY:
        spread, whole = (index, ctx.db.index) if server.is_spread(index) else (ctx.db.index, index)
        raise CommandError(
            f"ERR {action} cannot combine database {spread}, which is spread over the shards, with database "
            f"{whole}, which is whole"
        )
    if index != ctx.db.index and not server.is_spread(index):
        pair = b"%d %d" % (ctx.db.index, index)
        server.shard_log.add(TWO_DATABASES, ctx.session.last_command, ctx.client, [], pair)


def set_has_database(session: Session, *, has_database: bool) -> None:
    """The origin holds this, because the fast path already notices a new one at no further cost."""
    if session.origin.has_database != has_database:
        session.origin = session.origin._replace(has_database=has_database)


def note_error(session: Session, name: str, argv: list[bytes]) -> None:
    """Records the failure of a request if it is a SELECT, which `rename-command` may have renamed or removed.

    Many clients select database 0 on connecting, even if their user may not. That does no harm.
    """
    if name == "select" or argv[0].lower() == b"select":
        set_has_database(session, has_database=argv[1:] == [b"%d" % session.database])
