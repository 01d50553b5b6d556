"""Connection commands: PING, ECHO, SELECT, AUTH, HELLO, QUIT and RESET."""

from __future__ import annotations

from typing import Final

from starling.cluster.commands.arguments import integer
from starling.cluster.commands.clients.management import validate_printable
from starling.cluster.server.acl_errors import log_denial
from starling.cluster.server.context import Context
from starling.cluster.server.selection import index_to_select, set_has_database, use_other_database
from starling.cluster.session.session import Kind, Session
from starling.cluster.spec.command import command
from starling.cluster.spec.errors import SYNTAX, CommandError
from starling.cluster.spec.modules import MODULE_LIST
from starling.cluster.spec.version import REDIS_VERSIONS
from starling.protocol.resp.types import OK, PONG, Reply, Status

_SUBSCRIBED: Final = Kind.PUBSUB
"""The client type of a connection in Pub/Sub mode. It is a module constant because looking up an enum member
takes as long as the rest of a PING.
"""
WRONG_PASSWORD = "WRONGPASS invalid username-password pair or user is disabled."


@command(
    "PING",
    "[message]",
    group="connection",
    since="1.0.0",
    flags="FAST",
    tips=("request_policy:all_shards", "response_policy:all_succeeded"),
)
def ping(ctx: Context, *message: bytes) -> Reply:
    """Replies with PONG, or with the message if one is given."""
    return _ping(ctx, message)


def _ping(ctx: Context, message: tuple[bytes, ...]) -> Reply:
    if len(message) > 1:
        raise CommandError("ERR wrong number of arguments for 'ping' command")
    if ctx.session.kind is _SUBSCRIBED and ctx.session.protocol == 2:
        return [b"pong", message[0] if message else b""]
    return message[0] if message else PONG


@command("ECHO", "message", group="connection", since="1.0.0", flags="LOADING STALE FAST")
def echo(_ctx: Context, message: bytes) -> Reply:
    """Replies with the given message."""
    return message


@command("SELECT", "index:integer", group="connection", since="1.0.0", flags="LOADING STALE FAST ALLOW_BUSY")
def select(ctx: Context, index: bytes) -> Reply:
    """Switches the connection to another database."""
    number = index_to_select(ctx, index)
    if number != 0:
        use_other_database(ctx, "SELECT")
    ctx.select(number)
    set_has_database(ctx.session, has_database=True)
    return OK


@command(
    "AUTH",
    "[username] password",
    group="connection",
    since="1.0.0",
    flags="NOSCRIPT LOADING STALE FAST NO_AUTH ALLOW_BUSY",
    complexity="O(N) where N is the number of the user's passwords.",
    history=(("6.0.0", "Accepts a username."),),
)
def auth(ctx: Context, *args: bytes) -> Reply:
    """Authenticates the connection."""
    if len(args) > 2:
        raise CommandError(SYNTAX)
    if len(args) == 1 and not ctx.server.users.default.needs_password:
        raise CommandError(
            "ERR AUTH <password> called without any password configured for the default user. Are you sure "
            "your configuration is correct?"
        )
    authenticate(ctx, args[0] if len(args) == 2 else b"default", args[-1])
    return OK


def authenticate(ctx: Context, username: bytes, password: bytes) -> None:
    """Logs the client in as `username`. Raises CommandError(WRONG_PASSWORD) on failure."""
    user = ctx.server.users.log_in(username, password)
    if user is None:
        name = username.decode(errors="surrogateescape")
        log_denial(ctx.server, ctx.session, "auth", "toplevel", ctx.argv[0], name)
        raise CommandError(WRONG_PASSWORD)
    ctx.server.authenticate(ctx.session, user)


@command(
    "HELLO",
    "arguments=[{protover:integer [username_password=AUTH {username password}] [SETNAME clientname]}]",
    group="connection",
    since="6.0.0",
    flags="NOSCRIPT LOADING STALE FAST NO_AUTH ALLOW_BUSY",
    history=(("6.2.0", "The protocol version became optional."),),
)
def hello(ctx: Context, *args: bytes) -> Reply:
    """Selects the RESP version and returns server and connection details."""
    return greet(ctx, args, needs_login=True)


def greet(ctx: Context, args: tuple[bytes, ...], *, needs_login: bool) -> dict[bytes, Reply]:
    """Applies the arguments of HELLO, and returns its reply."""
    protocol = _hello_protocol(args[0]) if args else 0
    login, name = _hello_options(list(args[1:]))
    if login is not None:
        authenticate(ctx, *login)
    session = ctx.session
    if needs_login and not session.authenticated:
        raise CommandError(
            "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO AUTH "
            "<user> <pass> option can be used to authenticate the client and select the RESP protocol "
            "version at the same time"
        )
    if name is not None:
        session.name = name
    if protocol:
        session.protocol = protocol
    zone = ctx.server.options.availability_zone
    return {
        b"server": b"redis",
        b"version": REDIS_VERSIONS[ctx.server.options.reported_redis_version].encode(),
        b"proto": session.protocol,
        b"id": session.id,
        b"mode": b"cluster" if ctx.shows_cluster() else b"standalone",
        b"role": b"master" if ctx.server.replication.primary is None or session.origin.router else b"replica",
        b"modules": [] if session.origin.is_sentinel else MODULE_LIST,
        **({b"availability_zone": zone.encode(errors="surrogateescape")} if zone else {}),
    }


def _hello_protocol(arg: bytes) -> int:
    number = integer(arg, "ERR Protocol version is not an integer or out of range")
    if number not in (2, 3):
        raise CommandError("NOPROTO unsupported protocol version")
    return number


def _hello_options(args: list[bytes]) -> tuple[tuple[bytes, bytes] | None, bytes | None]:
    """Parses HELLO's options into AUTH's (user, password) and SETNAME's name, each None if absent."""
    login = name = None
    while args:
        option = args.pop(0)
        if option.upper() == b"AUTH" and len(args) >= 2:
            login = args.pop(0), args.pop(0)
        elif option.upper() == b"SETNAME" and args:
            name = validate_printable(args.pop(0), "Client names")
        else:
            raise CommandError(f"ERR Syntax error in HELLO option '{option.decode(errors='replace')}'")
    return login, name


@command(
    "QUIT",
    group="connection",
    since="1.0.0",
    arity=-1,
    flags="NOSCRIPT LOADING STALE FAST NO_AUTH ALLOW_BUSY",
    doc_flags=("deprecated",),
    deprecated_since="7.2.0",
    replaced_by="just closing the connection",
)
def quit_(ctx: Context, *_args: bytes) -> Reply:
    """Closes the connection."""
    ctx.session.close_after_reply = True
    return OK


@command("RESET", group="connection", since="6.2.0", flags="NOSCRIPT LOADING STALE FAST NO_AUTH ALLOW_BUSY")
def reset(ctx: Context) -> Reply:
    """Restores the connection to its initial state."""
    session, server = ctx.session, ctx.server
    if session.kind is Kind.REPLICA:
        raise CommandError("ERR can only reset normal client connections")
    server.watches.forget(session)
    server.pubsub.forget(session)
    server.monitors.forget(session)
    server.maintenance.forget(session)
    server.tracking.stop(session)
    ctx.select(0)
    set_has_database(session, has_database=True)
    _reset_session(session)
    server.authenticate_as_default(session)
    return Status(b"RESET")


def _reset_session(session: Session) -> None:
    session.queue = None
    session.queued_bytes = 0
    session.queue_failed = False
    session.asking = False
    session.readonly = session.origin.by_replica_port
    session.replies_on = True
    session.skips = session.skips_next = False
    session.no_evict = session.no_touch = False
    session.name = b""
    session.protocol = 2
