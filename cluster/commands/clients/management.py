"""CLIENT subcommands that inspect, configure, pause and close client connections."""

from __future__ import annotations

from collections.abc import Callable

from starling.cluster.commands.arguments import integer
from starling.cluster.commands.helptext import help_of
from starling.cluster.server.client_info import describe
from starling.cluster.server.context import Context
from starling.cluster.session.session import Kind, Session
from starling.cluster.spec.command import command, container
from starling.cluster.spec.errors import SYNTAX, CommandError
from starling.protocol.resp.types import NO_REPLY, OK, ErrorReply, Reply, Verbatim

UNBLOCKED = ErrorReply(b"UNBLOCKED client unblocked via CLIENT UNBLOCK")
NON_ADMIN = "NOSCRIPT LOADING STALE"
ADMIN = "ADMIN NOSCRIPT LOADING STALE"
EVERY_CLIENT = "O(N) where N is the number of clients."

KINDS = {
    b"normal": Kind.NORMAL,
    b"master": Kind.PRIMARY,
    b"slave": Kind.REPLICA,
    b"replica": Kind.REPLICA,
    b"pubsub": Kind.PUBSUB,
}

container("CLIENT", "Inspects and manages client connections", group="connection", since="2.4.0")


@command("CLIENT HELP", group="connection", since="5.0.0", flags="LOADING STALE")
def client_help(_ctx: Context) -> Reply:
    """Lists the CLIENT subcommands."""
    return help_of("CLIENT")


# The calling connection


@command("CLIENT ID", group="connection", since="5.0.0", flags=NON_ADMIN)
def client_id(ctx: Context) -> Reply:
    """Returns this connection's client ID."""
    return ctx.session.id


@command("CLIENT GETNAME", group="connection", since="2.6.9", flags=NON_ADMIN)
def client_getname(ctx: Context) -> Reply:
    """Returns this connection's name."""
    return ctx.session.name or None


@command("CLIENT SETNAME", "connection-name", group="connection", since="2.6.9", flags=NON_ADMIN)
def client_setname(ctx: Context, name: bytes) -> Reply:
    """Assigns a name to this connection."""
    ctx.session.name = validate_printable(name, "Client names")
    return OK


def validate_printable(text: bytes, label: str) -> bytes:
    """Returns `text` if it is printable ASCII without spaces, as CLIENT LIST needs. Raises CommandError."""
    if any(not 33 <= byte <= 126 for byte in text):
        raise CommandError(f"ERR {label} cannot contain spaces, newlines or special characters.")
    return text


@command(
    "CLIENT SETINFO",
    "attr={LIB-NAME libname | LIB-VER libver}",
    group="connection",
    since="7.2.0",
    flags=NON_ADMIN,
)
def client_setinfo(ctx: Context, attribute: bytes, value: bytes) -> Reply:
    """Records the name or version of the client library."""
    lowered = attribute.lower()
    if lowered == b"lib-name":
        ctx.session.lib_name = validate_printable(value, "lib-name")
    elif lowered == b"lib-ver":
        ctx.session.lib_version = validate_printable(value, "lib-ver")
    else:
        raise CommandError(f"ERR Unrecognized option '{attribute.decode(errors='replace')}'")
    return OK


@command("CLIENT REPLY", "on_off_skip={ON | OFF | SKIP}", group="connection", since="3.2.0", flags=NON_ADMIN)
def client_reply(ctx: Context, mode: bytes) -> Reply:
    """Switches replies on or off, or skips the next one."""
    session, mode = ctx.session, mode.upper()
    if mode not in (b"ON", b"OFF", b"SKIP"):
        raise CommandError(SYNTAX)
    if mode == b"SKIP":
        # SKIP has no effect while replies are off.
        session.skips_next |= session.replies_on
    else:
        session.replies_on = mode == b"ON"
        session.skips = False
    session.refresh()
    return OK if mode == b"ON" else NO_REPLY


@command("CLIENT NO-EVICT", "enabled={ON | OFF}", group="connection", since="7.0.0", flags=ADMIN)
def client_no_evict(ctx: Context, mode: bytes) -> Reply:
    """Exempts this connection from client eviction, or ends the exemption."""
    ctx.session.no_evict = _on_or_off(mode)
    return OK


@command("CLIENT NO-TOUCH", "enabled={ON | OFF}", group="connection", since="7.2.0", flags=NON_ADMIN)
def client_no_touch(ctx: Context, mode: bytes) -> Reply:
    """Stops or resumes LRU and LFU updates for the keys that this connection accesses."""
    ctx.session.no_touch = _on_or_off(mode)
    ctx.session.refresh()
    return OK


def _on_or_off(mode: bytes) -> bool:
    if mode.upper() not in (b"ON", b"OFF"):
        raise CommandError(SYNTAX)
    return mode.upper() == b"ON"


# All connections


@command("CLIENT INFO", group="connection", since="6.2.0", flags=NON_ADMIN, tips=("nondeterministic_output",))
def client_info(ctx: Context) -> Reply:
    """Returns this connection's CLIENT LIST line."""
    return Verbatim(describe(ctx, ctx.session))


@command(
    "CLIENT LIST",
    "[normal_master_replica_pubsub=TYPE {NORMAL | MASTER | REPLICA | PUBSUB}] [id=ID (client-id:integer+)]",
    group="connection",
    since="2.4.0",
    flags=ADMIN,
    tips=("nondeterministic_output",),
    complexity=EVERY_CLIENT,
    history=(
        ("2.8.12", "Adds the field id."),
        ("5.0.0", "Accepts TYPE."),
        ("6.0.0", "Adds the field user."),
        ("6.2.0", "Adds the fields argv-mem, tot-mem, laddr and redir, and the option ID."),
        ("7.0.0", "Adds the fields resp, multi-mem, rbs and rbp."),
        ("7.0.3", "Adds the field ssub."),
    ),
)
def client_list(ctx: Context, *args: bytes) -> Reply:
    """Lists the client connections, one per line."""
    sessions = list(ctx.server.sessions.values())
    if len(args) == 2 and args[0].upper() == b"TYPE":
        kind = _kind(args[1])
        sessions = [session for session in sessions if session.kind is kind]
    elif len(args) >= 2 and args[0].upper() == b"ID":
        ids = [integer(arg, "ERR Invalid client ID") for arg in args[1:]]
        sessions = [ctx.server.sessions[number] for number in ids if number in ctx.server.sessions]
    elif args:
        raise CommandError(SYNTAX)
    return Verbatim(b"".join(describe(ctx, session) for session in sessions))


def _kind(arg: bytes) -> Kind:
    kind = KINDS.get(arg.lower())
    if kind is None:
        raise CommandError(f"ERR Unknown client type '{arg.decode(errors='replace')}'")
    return kind


Predicate = Callable[[Session], bool]


@command(
    "CLIENT KILL",
    "filter={ip:port | new-format={[ID client-id:integer] | "
    "[normal_master_slave_pubsub=TYPE {NORMAL | MASTER | SLAVE | REPLICA | PUBSUB}] | [USER username] | "
    "[ADDR ip:port] | [LADDR ip:port] | [SKIPME yes/no]}+}",
    group="connection",
    since="2.4.0",
    arity=-3,
    flags=ADMIN,
    complexity=EVERY_CLIENT,
    history=(
        ("2.8.12", "Accepts filters."),
        ("2.8.12", "Accepts the filter ID."),
        ("3.2.0", "Accepts the type MASTER."),
        ("5.0.0", "Accepts the type REPLICA; SLAVE remains an alias."),
        ("6.2.0", "Accepts the filter LADDR."),
    ),
)
def client_kill(ctx: Context, *args: bytes) -> Reply:
    """Closes the connection with a given address, or all connections that match the filters."""
    if len(args) == 1:
        predicates: list[Predicate] = [lambda session: session.address.encode() == args[0]]
        skips_me = False
    elif len(args) % 2:
        raise CommandError(SYNTAX)
    else:
        predicates = []
        skips_me = True
        for option, value in zip(args[::2], args[1::2], strict=True):
            if option.upper() == b"SKIPME":
                skips_me = _yes_or_no(value)
            else:
                predicates.append(_filter(ctx, option.upper(), value))
    killed = 0
    for session in list(ctx.server.sessions.values()):
        if (session is ctx.session and skips_me) or not all(predicate(session) for predicate in predicates):
            continue
        ctx.server.runner.close_client(session)
        killed += 1
    if len(args) > 1:
        return killed
    if not killed:
        raise CommandError("ERR No such client")
    return OK


def _yes_or_no(arg: bytes) -> bool:
    if arg.lower() not in (b"yes", b"no"):
        raise CommandError(SYNTAX)
    return arg.lower() == b"yes"


def _filter(ctx: Context, option: bytes, value: bytes) -> Predicate:
    """Returns the predicate for one CLIENT KILL filter. Raises CommandError."""
    if option == b"ID":
        number = integer(value, "ERR client-id should be greater than 0")
        if number < 1:
            raise CommandError("ERR client-id should be greater than 0")
        return lambda session: session.id == number
    if option == b"TYPE":
        kind = _kind(value)
        return lambda session: session.kind is kind
    if option == b"USER":
        if ctx.server.users.get(value) is None:
            raise CommandError(b"ERR No such user '%b'" % value)
        return lambda session: session.user.encode(errors="surrogateescape") == value
    if option == b"ADDR":
        return lambda session: session.address.encode() == value
    if option == b"LADDR":
        return lambda session: session.local_address.encode() == value
    raise CommandError(SYNTAX)


@command(
    "CLIENT PAUSE",
    "timeout:integer [mode={WRITE | ALL}]",
    group="connection",
    since="2.9.50",
    flags=ADMIN,
    history=(("6.2.0", "Accepts WRITE."),),
)
def client_pause(ctx: Context, timeout: bytes, *mode: bytes) -> Reply:
    """Suspends all commands, or only writes, for a number of milliseconds."""
    arg = mode[0].upper() if len(mode) == 1 else b"ALL"
    if len(mode) > 1 or arg not in (b"WRITE", b"ALL"):
        raise CommandError("ERR CLIENT PAUSE mode must be WRITE or ALL")
    timeout_ms = integer(timeout, "ERR timeout is not an integer or out of range")
    if timeout_ms < 0:
        raise CommandError("ERR timeout is negative")
    ctx.server.extend_pause("client", ctx.now_ms + timeout_ms, everything=arg == b"ALL")
    return OK


@command(
    "CLIENT UNPAUSE",
    group="connection",
    since="6.2.0",
    flags=ADMIN,
    complexity="O(N) where N is the number of paused requests.",
)
def client_unpause(ctx: Context) -> Reply:
    """Resumes the commands suspended by CLIENT PAUSE."""
    ctx.server.unpause("client")
    ctx.server.runner.retry_soon()
    return OK


@command(
    "CLIENT UNBLOCK",
    "client-id:integer [timeout_error={TIMEOUT | ERROR}]",
    group="connection",
    since="5.0.0",
    flags=ADMIN,
)
def client_unblock(ctx: Context, client: bytes, *reason: bytes) -> Reply:
    """Unblocks a blocked client, with a timeout reply or an error."""
    arg = reason[0].upper() if len(reason) == 1 else b"TIMEOUT"
    if len(reason) > 1 or arg not in (b"TIMEOUT", b"ERROR"):
        raise CommandError("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR")
    session = ctx.server.sessions.get(integer(client))
    if session is None:
        return 0
    return int(ctx.server.runner.unblock(session, UNBLOCKED if arg == b"ERROR" else None))
