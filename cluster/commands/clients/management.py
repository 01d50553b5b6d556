"""CLIENT subcommands that inspect, configure, pause and close client connections."""

from __future__ import annotations

from starling.cluster.commands.arguments import integer
from starling.cluster.commands.blocking import timeout_ms
from starling.cluster.commands.clients.filters import parse_filter
from starling.cluster.commands.helptext import help_of
from starling.cluster.server.client_info import describe, describe_all
from starling.cluster.server.context import Context
from starling.cluster.spec.command import ON_ALL_NODES, command, container
from starling.cluster.spec.errors import SYNTAX, CommandError
from starling.protocol.resp.types import NO_REPLY, OK, ErrorReply, Reply, Verbatim

UNBLOCKED = ErrorReply(b"UNBLOCKED client unblocked via CLIENT UNBLOCK")
NON_ADMIN = "NOSCRIPT LOADING STALE"
ADMIN = "ADMIN NOSCRIPT LOADING STALE"
SETUP = f"{NON_ADMIN} ALLOW_BUSY"
"""For commands that client libraries send when they connect, which must not keep them from SCRIPT KILL."""
EVERY_CLIENT = "O(N) where N is the number of clients."

_TYPES = "{NORMAL | MASTER | PRIMARY | SLAVE | REPLICA | PUBSUB}"
_NEWER_FILTERS = (
    "MAXAGE maxage:integer", "NAME name", "IDLE idle:integer", "FLAGS flags", "LIB-NAME lib-name",
    "LIB-VER lib-ver", "DB db:integer", "CAPA capa", "IP ip", f"not-type=NOT-TYPE {_TYPES}",
    "not-id=NOT-ID (client-id:integer+)", "NOT-USER not-username", "NOT-ADDR not-addr", "NOT-LADDR not-laddr",
    "NOT-NAME not-name", "NOT-FLAGS not-flags", "NOT-LIB-NAME not-lib-name", "NOT-LIB-VER not-lib-ver",
    "NOT-DB not-db:integer", "NOT-CAPA not-capa", "NOT-IP not-ip",
)  # fmt: skip
_FILTERS = [
    f"[{each}]"
    for each in (
        "USER username",
        "ADDR ip:port",
        "LADDR ip:port",
        "skipme=SKIPME {YES | NO}",
        *_NEWER_FILTERS,
    )
]
"""The syntax of the filters that CLIENT LIST and CLIENT KILL share, other than ID and TYPE."""
_FILTERS_ADDED = (
    "9.0.0",
    "Accepts NAME, IDLE, FLAGS, LIB-NAME, LIB-VER, DB, CAPA, IP, NOT-TYPE, NOT-ID, NOT-USER, NOT-ADDR,"
    " NOT-LADDR, NOT-NAME, NOT-FLAGS, NOT-LIB-NAME, NOT-LIB-VER, NOT-DB, NOT-CAPA and NOT-IP.",
)

container("CLIENT", "Inspects and manages client connections", group="connection", since="2.4.0")


@command("CLIENT HELP", group="connection", since="5.0.0", flags="LOADING STALE")
def client_help(_ctx: Context) -> Reply:
    """Lists the CLIENT subcommands."""
    return help_of("CLIENT")


# The calling connection


@command("CLIENT ID", group="connection", since="5.0.0", flags=SETUP)
def client_id(ctx: Context) -> Reply:
    """Returns this connection's client ID."""
    return ctx.session.id


@command("CLIENT GETNAME", group="connection", since="2.6.9", flags=SETUP)
def client_getname(ctx: Context) -> Reply:
    """Returns this connection's name."""
    return ctx.session.name or None


@command(
    "CLIENT SETNAME", "connection-name", group="connection", since="2.6.9", flags=SETUP, tips=ON_ALL_NODES
)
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
    flags=SETUP,
    tips=ON_ALL_NODES,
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


@command("CLIENT CAPA", "capability+", group="connection", since="8.0.0", flags=SETUP)
def client_capa(ctx: Context, *capabilities: bytes) -> Reply:
    """Declares what the client supports; with REDIRECT, a standalone replica redirects it to the primary."""
    if b"redirect" in map(bytes.lower, capabilities):  # Others are ignored, so that clients can add more.
        ctx.session.follows_redirects = True
    return OK


@command("CLIENT REPLY", "on_off_skip={ON | OFF | SKIP}", group="connection", since="3.2.0", flags=SETUP)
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
    return OK if mode == b"ON" else NO_REPLY


@command("CLIENT NO-EVICT", "enabled={ON | OFF}", group="connection", since="7.0.0", flags=f"ADMIN {SETUP}")
def client_no_evict(ctx: Context, mode: bytes) -> Reply:
    """Exempts this connection from client eviction, or ends the exemption."""
    ctx.session.no_evict = _on_or_off(mode)
    return OK


@command("CLIENT NO-TOUCH", "enabled={ON | OFF}", group="connection", since="7.2.0", flags=SETUP)
def client_no_touch(ctx: Context, mode: bytes) -> Reply:
    """Stops or resumes LRU and LFU updates for the keys that this connection accesses."""
    ctx.session.no_touch = _on_or_off(mode)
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
    "[normal_master_replica_pubsub=TYPE {NORMAL | MASTER | REPLICA | PUBSUB}] [id=ID (client-id:integer+)] "
    + " ".join(_FILTERS),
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
        ("8.1.0", "Accepts USER, ADDR, LADDR, SKIPME and MAXAGE."),
        _FILTERS_ADDED,
    ),
)
def client_list(ctx: Context, *args: bytes) -> Reply:
    """Lists the client connections, one per line."""
    sessions = parse_filter(ctx, args, kills=False).select(ctx)
    return Verbatim(describe_all(ctx, sessions))


@command(
    "CLIENT KILL",
    f"filter={{ip:port | new-format={{[ID client-id:integer+] | [type=TYPE {_TYPES}] | "
    + " | ".join(_FILTERS)
    + "}+}",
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
        ("7.4.0", "Accepts the filter MAXAGE."),
        ("8.1.0", "Accepts several client IDs and the type PRIMARY."),
        _FILTERS_ADDED,
    ),
)
def client_kill(ctx: Context, *args: bytes) -> Reply:
    """Closes the connection with a given address, or all connections that match the filters."""
    is_address = len(args) == 1
    found = parse_filter(ctx, (b"SKIPME", b"no", b"ADDR", args[0]) if is_address else args, kills=True)
    killed = dict.fromkeys(found.select(ctx))  # An ID may be given twice.
    for session in killed:
        ctx.server.runner.close_client(session)
    if not is_address:
        return len(killed)
    if not killed:
        raise CommandError("ERR No such client")
    return OK


@command(
    "CLIENT PAUSE",
    "timeout:integer [mode={WRITE | ALL}]",
    group="connection",
    since="3.0.0",
    flags=ADMIN,
    history=(("6.2.0", "Accepts WRITE."),),
)
def client_pause(ctx: Context, timeout: bytes, *mode: bytes) -> Reply:
    """Suspends all commands, or only writes, for a number of milliseconds."""
    arg = mode[0].upper() if len(mode) == 1 else b"ALL"
    if len(mode) > 1 or arg not in (b"WRITE", b"ALL"):
        raise CommandError("ERR CLIENT PAUSE mode must be WRITE or ALL")
    ctx.server.extend_pause(
        "client", timeout_ms(ctx, timeout) or ctx.clock.monotonic_ms(), everything=arg == b"ALL"
    )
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
