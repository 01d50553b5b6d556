"""DEBUG's subcommands that upset a node or end it: with them tests of clusters see how the others get on."""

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
"""Exit codes of a process that a signal has ended."""

_leaked: Final[list[bytes]] = []


def is_on(word: bytes) -> bool:
    """A switch as C's atoi() reads it."""
    return word.strip() not in (b"0", b"") and word.strip()[:1].isdigit()


def panic(ctx: Context, _words: Sequence[bytes]) -> Reply:
    """PANIC, ASSERT and OOM: what is in memory only is lost."""
    return _crash(ctx, _ABORTED)


def segfault(ctx: Context, _words: Sequence[bytes]) -> Reply:
    """SEGFAULT."""
    return _crash(ctx, _SEGFAULT)


def _crash(ctx: Context, exit_code: int) -> Reply:
    ctx.server.host.log("warning", f"Crashed by DEBUG {ctx.argv[1].decode(errors='replace').upper()}")
    ctx.server.host.crash(1 if ctx.server.options.use_exit_on_panic else exit_code)
    return OK


def restart(ctx: Context, words: Sequence[bytes]) -> Reply:
    """RESTART [milliseconds]: saves the configuration and the data before."""
    return _restart(ctx, words, gracefully=True)


def crash_and_recover(ctx: Context, words: Sequence[bytes]) -> Reply:
    """CRASH-AND-RECOVER [milliseconds]: as a crash, and a start after so long."""
    return _restart(ctx, words, gracefully=False)


def _restart(ctx: Context, words: Sequence[bytes], *, gracefully: bool) -> Reply:
    delay_ms = max(0, integer(words[0])) if words else 0
    if not ctx.server.host.restart(delay_ms, gracefully=gracefully):
        raise CommandError("ERR failed to restart the server. Check server logs.")
    return OK


def pause_cron(ctx: Context, words: Sequence[bytes]) -> Reply:
    """PAUSE-CRON 0 or 1: whether what is done ten times a second rests."""
    ctx.server.faults.pauses_cron = is_on(words[0])
    return OK


def aof_flush_sleep(ctx: Context, words: Sequence[bytes]) -> Reply:
    """AOF-FLUSH-SLEEP microseconds."""
    ctx.server.faults.aof_flush_delay_us = int(words[0]) if words[0].isdigit() else 0
    return OK


def skip_checksums(ctx: Context, words: Sequence[bytes]) -> Reply:
    """SET-SKIP-CHECKSUM-VALIDATION 0 or 1: of RDB files and of RESTORE's payloads."""
    ctx.server.faults.skips_checksums = is_on(words[0])
    return OK


def drop_packets(ctx: Context, words: Sequence[bytes]) -> Reply:
    """DROP-CLUSTER-PACKET-FILTER type: passes over what comes of this kind; -1 for none."""
    ctx.server.faults.dropped_packets = integer(words[0])
    return OK


def kill_links(ctx: Context, words: Sequence[bytes]) -> Reply:
    """CLUSTERLINK KILL to, from or all, and a node's id."""
    if words[0].upper() != b"KILL":
        raise wrong_subcommand(ctx)
    if ctx.server.core is None:
        raise CommandError("ERR Debug option only available for cluster mode enabled setup!")
    direction, node_id = words[1].lower(), words[2].decode(errors="replace")
    peer = core_of(ctx).peers.get(node_id)
    if peer is None:
        raise CommandError(f"ERR Unknown node {node_id}")
    if direction not in (b"to", b"from", b"all"):
        raise CommandError(f"ERR Unknown direction {words[1].decode(errors='replace')}")
    ctx.server.host.close_bus_links(
        peer.host, peer.bus_port, to=direction != b"from", from_=direction != b"to"
    )
    return OK


def replicate(ctx: Context, words: Sequence[bytes]) -> Reply:
    """REPLICATE command: to the replicas only, whose data differ from ours then."""
    ctx.server.replication.feed(encode_command(list(words)), ctx.db.index)
    return OK


def leak(_ctx: Context, words: Sequence[bytes]) -> Reply:
    """LEAK string."""
    _leaked.append(words[0])
    return OK


def rewrite_config(ctx: Context, _words: Sequence[bytes]) -> Reply:
    """CONFIG-REWRITE-FORCE-ALL: directives with their defaults as well."""
    reason = ctx.server.host.rewrite_config(has_defaults=True)
    if reason:
        raise CommandError(f"ERR CONFIG-REWRITE-FORCE-ALL failed: {reason}")
    return OK
