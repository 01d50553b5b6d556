"""DEBUG subcommands that inject faults or crash the node, for testing how a cluster copes."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from starling.cluster.commands.arguments import integer
from starling.cluster.commands.cluster.members import core_of
from starling.cluster.commands.helptext import wrong_subcommand
from starling.cluster.server.context import Context
from starling.cluster.spec.errors import CommandError
from starling.protocol.resp.primitives import encode_command
from starling.protocol.resp.types import OK, Reply

_ABORTED, _SEGFAULT = -6, -11
"""The exit codes of a process killed by SIGABRT and by SIGSEGV."""

_leaked: Final[list[bytes]] = []


def is_on(arg: bytes) -> bool:
    """Parses an on/off argument such as 0 or 1. As with C's atoi(), non-numeric text means off."""
    return arg.strip() not in (b"0", b"") and arg.strip()[:1].isdigit()


def panic(ctx: Context, _args: Sequence[bytes]) -> Reply:
    """Handles DEBUG PANIC, ASSERT and OOM: aborts the process without saving."""
    return _crash(ctx, _ABORTED)


def segfault(ctx: Context, _args: Sequence[bytes]) -> Reply:
    """Handles DEBUG SEGFAULT: ends the process as if by a segmentation fault."""
    return _crash(ctx, _SEGFAULT)


def _crash(ctx: Context, exit_code: int) -> Reply:
    ctx.server.host.log("warning", f"Crashed by DEBUG {ctx.argv[1].decode(errors='replace').upper()}")
    ctx.server.host.crash(1 if ctx.server.options.use_exit_on_panic else exit_code)
    return OK


def restart(ctx: Context, args: Sequence[bytes]) -> Reply:
    """Handles DEBUG RESTART: saves the configuration and data, then restarts after a delay."""
    return _restart(ctx, args, gracefully=True)


def crash_and_recover(ctx: Context, args: Sequence[bytes]) -> Reply:
    """Handles DEBUG CRASH-AND-RECOVER: exits without saving, then restarts after a delay."""
    return _restart(ctx, args, gracefully=False)


def _restart(ctx: Context, args: Sequence[bytes], *, gracefully: bool) -> Reply:
    delay_ms = max(0, integer(args[0])) if args else 0
    if not ctx.server.host.restart(delay_ms, gracefully=gracefully):
        raise CommandError("ERR failed to restart the server. Check server logs.")
    return OK


def pause_cron(ctx: Context, args: Sequence[bytes]) -> Reply:
    """Handles DEBUG PAUSE-CRON: pauses or resumes the periodic server cron."""
    ctx.server.faults.pauses_cron = is_on(args[0])
    return OK


def aof_flush_sleep(ctx: Context, args: Sequence[bytes]) -> Reply:
    """Handles DEBUG AOF-FLUSH-SLEEP: delays each AOF write by a number of microseconds."""
    ctx.server.faults.aof_flush_delay_us = int(args[0]) if args[0].isdigit() else 0
    return OK


def skip_checksums(ctx: Context, args: Sequence[bytes]) -> Reply:
    """Handles DEBUG SET-SKIP-CHECKSUM-VALIDATION, which applies to RDB files and RESTORE payloads."""
    ctx.server.faults.skips_checksums = is_on(args[0])
    return OK


def drop_packets(ctx: Context, args: Sequence[bytes]) -> Reply:
    """Handles DEBUG DROP-CLUSTER-PACKET-FILTER: drops incoming bus messages of one type (-1: none)."""
    ctx.server.faults.dropped_packets = integer(args[0])
    return OK


def kill_links(ctx: Context, args: Sequence[bytes]) -> Reply:
    """Handles DEBUG CLUSTERLINK KILL: closes the cluster bus links to a node, from it, or both."""
    if args[0].upper() != b"KILL":
        raise wrong_subcommand(ctx)
    if ctx.server.core is None:
        raise CommandError("ERR Debug option only available for cluster mode enabled setup!")
    direction, node_id = args[1].lower(), args[2].decode(errors="replace")
    peer = core_of(ctx).peers.get(node_id)
    if peer is None:
        raise CommandError(f"ERR Unknown node {node_id}")
    if direction not in (b"to", b"from", b"all"):
        raise CommandError(f"ERR Unknown direction {args[1].decode(errors='replace')}")
    ctx.server.host.close_bus_links(
        peer.host, peer.bus_port, to=direction != b"from", from_=direction != b"to"
    )
    return OK


def replicate(ctx: Context, args: Sequence[bytes]) -> Reply:
    """Handles DEBUG REPLICATE: sends a command to the replicas only, so that their data diverges."""
    ctx.server.replication.feed(encode_command(list(args)), ctx.db.index)
    return OK


def leak(_ctx: Context, args: Sequence[bytes]) -> Reply:
    """Handles DEBUG LEAK: keeps the argument in memory forever."""
    _leaked.append(args[0])
    return OK


def rewrite_config(ctx: Context, _args: Sequence[bytes]) -> Reply:
    """Handles DEBUG CONFIG-REWRITE-FORCE-ALL: rewrites the config file, including default values."""
    reason = ctx.server.host.rewrite_config(include_defaults=True)
    if reason:
        raise CommandError(f"ERR CONFIG-REWRITE-FORCE-ALL failed: {reason}")
    return OK
