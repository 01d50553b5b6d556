"""CLUSTER subcommands for membership, replication roles and epochs.

The handlers parse the arguments and pass the request to the node's cluster state machine (`Core`), which
applies or rejects it.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager

from starling.cluster.commands.arguments import integer
from starling.cluster.commands.helptext import help_of, wrong_subcommand
from starling.cluster.commands.sharing import await_agreement
from starling.cluster.core.admin_commands import (
    AdminCommand,
    BumpEpoch,
    CommandRefused,
    FailoverCommand,
    Forget,
    Meet,
    Replicate,
    Reset,
    SaveConfig,
    SetConfigEpoch,
)
from starling.cluster.core.core import Core
from starling.cluster.server.context import Context
from starling.cluster.server.index_definitions import forget_definitions
from starling.cluster.spec.command import command, container
from starling.cluster.spec.errors import SYNTAX, CommandError
from starling.cluster.spec.options import BUS_PORT_OFFSET
from starling.cluster.spec.uncertain import Uncertain
from starling.protocol.resp.types import ErrorReply, Reply, Status

ADMIN = "ADMIN STALE NO_ASYNC_LOADING"

container("CLUSTER", "Inspects and manages the cluster", group="cluster", since="3.0.0")


def core_of(ctx: Context) -> Core:
    """Returns this node's `Core`, the state machine that tracks cluster membership and slot ownership. Raises
    CommandError if cluster mode is disabled.
    """
    if ctx.server.core is None or not ctx.shows_cluster():
        raise CommandError("ERR This instance has cluster support disabled")
    return ctx.server.core


@contextmanager
def refusal_as_error() -> Iterator[None]:
    """Turns a refusal by the cluster state machine into an error reply."""
    try:
        yield
    except CommandRefused as refusal:
        raise CommandError(str(refusal)) from None


def run_admin_command(ctx: Context, admin_command: AdminCommand) -> Reply:
    """Passes a parsed CLUSTER subcommand, such as MEET or ADDSLOTS, to the node's cluster state machine, and
    returns its status reply. Raises CommandError if it is rejected.
    """
    core = core_of(ctx)
    with refusal_as_error():
        # Pass the core's monotonic time as of its last tick. The wall clock that commands use may jump.
        return Status(core.execute(core.now_ms, admin_command).encode())


def text(arg: bytes) -> str:
    """Decodes an argument losslessly, so that error replies can echo invalid UTF-8 unchanged."""
    return arg.decode("utf-8", "surrogateescape")


def key_count(ctx: Context) -> int:
    """Counts the keys in all databases, including expired keys that have not been deleted yet."""
    return sum(len(database) for database in ctx.server.databases)


@command("CLUSTER HELP", group="cluster", since="5.0.0", flags="LOADING STALE")
def cluster_help(ctx: Context) -> Reply:
    """Lists the CLUSTER subcommands."""
    core_of(ctx)
    return help_of("cluster")


@command(
    "CLUSTER MEET",
    "ip port:integer [cluster_bus_port:integer]",
    group="cluster",
    since="3.0.0",
    flags=ADMIN,
    history=(("4.0.0", "Accepts `cluster_bus_port`."),),
)
def cluster_meet(ctx: Context, host: bytes, port_text: bytes, *more: bytes) -> Reply:
    """Introduces another node to this one, and through gossip to the whole cluster."""
    core_of(ctx)
    if len(more) > 1:
        raise wrong_subcommand(ctx)
    port = integer(port_text, f"ERR Invalid TCP base port specified: {text(port_text)}")
    bus_port = port + BUS_PORT_OFFSET
    if more:
        bus_port = integer(more[0], f"ERR Invalid TCP bus port specified: {text(more[0])}")
    return run_admin_command(ctx, Meet(text(host), port, bus_port))


@command("CLUSTER FORGET", "node-id", group="cluster", since="3.0.0", flags=ADMIN)
def cluster_forget(ctx: Context, node_id: bytes) -> Reply:
    """Removes a node from the cluster, until CLUSTER MEET adds it again."""
    return _once_saved(ctx, run_admin_command(ctx, Forget(text(node_id))), Uncertain.NOT_STORED.error)


@command("CLUSTER REPLICATE", "node-id", group="cluster", since="3.0.0", flags=ADMIN)
def cluster_replicate(ctx: Context, node_id: bytes) -> Reply:
    """Makes this node a replica of a primary."""
    return run_admin_command(ctx, Replicate(text(node_id), key_count(ctx)))


@command(
    "CLUSTER FAILOVER",
    "[options={FORCE | TAKEOVER}]",
    group="cluster",
    since="3.0.0",
    flags=ADMIN,
)
def cluster_failover(ctx: Context, *args: bytes) -> Reply:
    """Starts a manual failover in which this replica replaces its primary."""
    core_of(ctx)
    if len(args) > 1:
        raise wrong_subcommand(ctx)
    mode = text(args[0]).upper() if args else ""
    if mode not in ("", "FORCE", "TAKEOVER"):
        raise CommandError(SYNTAX)
    return run_admin_command(ctx, FailoverCommand(mode))


@command(
    "CLUSTER RESET",
    "[hard_soft={HARD | SOFT}]",
    group="cluster",
    since="3.0.0",
    flags="ADMIN NOSCRIPT STALE",
    complexity="O(N) where N is the number of known nodes. It may delete all keys as a side effect.",
)
def cluster_reset(ctx: Context, *args: bytes) -> Reply:
    """Makes this node forget all other nodes and release its slots."""
    core = core_of(ctx)
    if len(args) > 1:
        raise wrong_subcommand(ctx)
    mode = args[0].lower() if args else b"soft"
    if mode not in (b"hard", b"soft"):
        raise CommandError(SYNTAX)
    was_replica = core.me.is_replica
    # The hidden keys of a slot migration are dropped, unless they may be the only copy.
    keys = ctx.server.stored_count() if core.slot_map.undecided_slots else key_count(ctx)
    reply = run_admin_command(ctx, Reset(mode == b"hard", keys))
    if was_replica:
        # The keys were a copy of the former primary's data, so drop them.
        ctx.server.drop_all_keys()
    elif ctx.server.is_sharded:
        forget_definitions(ctx.server)
    return reply


@command(
    "CLUSTER BUMPEPOCH",
    group="cluster",
    since="3.0.0",
    flags=ADMIN,
    tips=("nondeterministic_output",),
)
def cluster_bumpepoch(ctx: Context) -> Reply:
    """Ensures that this node has the highest config epoch in the cluster."""
    return run_admin_command(ctx, BumpEpoch())


@command("CLUSTER SET-CONFIG-EPOCH", "config-epoch:integer", group="cluster", since="3.0.0", flags=ADMIN)
def cluster_set_config_epoch(ctx: Context, epoch: bytes) -> Reply:
    """Sets the initial config epoch of a node that has not joined a cluster yet."""
    core_of(ctx)
    return run_admin_command(ctx, SetConfigEpoch(integer(epoch)))


@command("CLUSTER SAVECONFIG", group="cluster", since="3.0.0", flags=ADMIN)
def cluster_saveconfig(ctx: Context) -> Reply:
    """Writes the cluster configuration file to disk."""
    core_of(ctx)
    if ctx.server.host.info_fields("cluster").get("cluster_config_save_status") == "err":
        raise CommandError("ERR error saving the cluster node config: the last write has failed")
    reply = run_admin_command(ctx, SaveConfig())
    return _once_saved(
        ctx, reply, lambda cause: ErrorReply(b"ERR error saving the cluster node config: " + cause)
    )


def _once_saved(ctx: Context, reply: Reply, failure: Callable[[bytes], Reply]) -> Reply:
    """Holds the reply until nodes.conf is on disk. A transaction or script cannot wait for that."""

    def submit(done: Callable[[Reply], None]) -> None:
        ctx.server.host.when_config_saved(lambda error: done(failure(error.encode()) if error else reply))

    return reply if ctx.server.runner.is_nested() else await_agreement(ctx, submit)
