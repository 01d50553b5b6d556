"""Client-side caching: CLIENT TRACKING, CACHING, GETREDIR and TRACKINGINFO.

Source: https://redis.io/docs/latest/commands/client-tracking/
"""

from __future__ import annotations

from dataclasses import field

from starling.cluster.commands.arguments import integer
from starling.cluster.commands.clients.management import NON_ADMIN, SETUP
from starling.cluster.server.context import Context
from starling.cluster.session.session import TrackingMode
from starling.cluster.spec.command import command
from starling.cluster.spec.errors import SYNTAX, CommandError
from starling.protocol.resp.types import OK, Reply, SetReply
from starling.protocol.values import mutable

SWITCH_FIRST = "before disabling tracking for this client, and then re-enabling it with a different mode."


@mutable
class _Options:
    redirect: int = 0
    prefixes: list[bytes] = field(default_factory=list)
    flags: set[bytes] = field(default_factory=set)


@command(
    "CLIENT TRACKING",
    "status={ON | OFF} [REDIRECT client-id:integer] [PREFIX+ prefix] [BCAST] [OPTIN] [OPTOUT] [NOLOOP]",
    group="connection",
    since="6.0.0",
    arity=-3,
    flags=NON_ADMIN,
    complexity="O(1). Some options may introduce additional complexity.",
)
def client_tracking(ctx: Context, status: bytes, *args: bytes) -> Reply:
    """Turns invalidation messages for client-side caching on or off."""
    options = _options(ctx, args)
    arg = status.upper()
    if arg == b"ON":
        _start(ctx, options)
    elif arg == b"OFF":
        ctx.server.tracking.stop(ctx.session)
    else:
        raise CommandError(SYNTAX)
    return OK


def _options(ctx: Context, args: tuple[bytes, ...]) -> _Options:
    options = _Options()
    pos = 0
    while pos < len(args):
        arg = args[pos].upper()
        if arg in (b"REDIRECT", b"PREFIX") and pos + 1 < len(args):
            pos += 1
            if arg == b"PREFIX":
                options.prefixes.append(args[pos])
            else:
                options.redirect = _redirect(ctx, options, args[pos])
        elif arg in (b"BCAST", b"OPTIN", b"OPTOUT", b"NOLOOP"):
            options.flags.add(arg)
        else:
            raise CommandError(SYNTAX)
        pos += 1
    return options


def _redirect(ctx: Context, options: _Options, text: bytes) -> int:
    if options.redirect:
        raise CommandError("ERR A client can only redirect to a single other client")
    number = integer(text)
    if number not in ctx.server.sessions:
        raise CommandError("ERR The client ID you want redirect to does not exist")
    return number


def _start(ctx: Context, options: _Options) -> None:
    broadcasts, optin, optout = (arg in options.flags for arg in (b"BCAST", b"OPTIN", b"OPTOUT"))
    old = ctx.session.tracking
    if options.prefixes and not broadcasts:
        raise CommandError("ERR PREFIX option requires BCAST mode to be enabled")
    if old is not None and old.broadcasts != broadcasts:
        raise CommandError(f"ERR You can't switch BCAST mode on/off {SWITCH_FIRST}")
    if broadcasts and (optin or optout):
        raise CommandError("ERR OPTIN and OPTOUT are not compatible with BCAST")
    if optin and optout:
        raise CommandError("ERR You can't specify both OPTIN mode and OPTOUT mode")
    if old is not None and ((optin and old.opts == "out") or (optout and old.opts == "in")):
        raise CommandError(f"ERR You can't switch OPTIN/OPTOUT mode {SWITCH_FIRST}")
    existing = old.prefixes if old is not None else ()
    _check_prefixes(sorted(existing), options.prefixes)
    every_key = broadcasts and not options.prefixes and b"" not in existing
    prefixes = (*existing, *options.prefixes, *((b"",) if every_key else ()))
    mode = TrackingMode(
        redirect=options.redirect,
        broadcasts=broadcasts,
        prefixes=prefixes,
        opts="in" if optin else "out" if optout else "",
        ignores_own=b"NOLOOP" in options.flags,
    )
    ctx.server.tracking.start(ctx.session, mode)


def _check_prefixes(existing: list[bytes], added: list[bytes]) -> None:
    """Raises CommandError if two prefixes overlap, because a key would then be invalidated twice."""
    for pos, prefix in enumerate(added):
        for others, what in ((existing, "an existing"), (added[pos + 1 :], "another provided")):
            for other in others:
                if prefix.startswith(other) or other.startswith(prefix):
                    raise CommandError(
                        b"ERR Prefix '%b' overlaps with %b prefix '%b'. Prefixes for a single client must "
                        b"not overlap." % (prefix, what.encode(), other)
                    )


@command("CLIENT CACHING", "mode={YES | NO}", group="connection", since="6.0.0", flags=SETUP)
def client_caching(ctx: Context, mode: bytes) -> Reply:
    """Decides whether the next command's keys are tracked, in OPTIN or OPTOUT mode."""
    tracking = ctx.session.tracking
    if tracking is None:
        raise CommandError(
            "ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT "
            "mode enabled"
        )
    arg = mode.upper()
    if arg not in (b"YES", b"NO"):
        raise CommandError(SYNTAX)
    needed = "in" if arg == b"YES" else "out"
    if tracking.opts != needed:
        raise CommandError(
            f"ERR CLIENT CACHING {arg.decode()} is only valid when tracking is enabled in "
            f"OPT{needed.upper()} mode."
        )
    tracking.caching_override = True
    return OK


@command("CLIENT GETREDIR", group="connection", since="6.0.0", flags=SETUP)
def client_getredir(ctx: Context) -> Reply:
    """Returns the client ID that invalidations are redirected to: 0 if none, -1 if tracking is off."""
    return -1 if ctx.session.tracking is None else ctx.session.tracking.redirect


@command("CLIENT TRACKINGINFO", group="connection", since="6.2.0", flags=NON_ADMIN)
def client_trackinginfo(ctx: Context) -> Reply:
    """Returns this connection's tracking flags, redirect target and prefixes."""
    mode = ctx.session.tracking
    if mode is None:
        return {b"flags": SetReply([b"off"]), b"redirect": -1, b"prefixes": []}
    flags = [b"on"]
    if mode.broadcasts:
        flags.append(b"bcast")
    if mode.opts:
        flags.append(b"opt" + mode.opts.encode())
        if mode.caching_override:
            flags.append(b"caching-yes" if mode.opts == "in" else b"caching-no")
    if mode.ignores_own:
        flags.append(b"noloop")
    if mode.is_broken:
        flags.append(b"broken_redirect")
    return {b"flags": SetReply(flags), b"redirect": mode.redirect, b"prefixes": [*sorted(mode.prefixes)]}
