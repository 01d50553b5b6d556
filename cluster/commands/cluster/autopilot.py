"""The CLUSTER subcommands of a self-managing cluster: SHAPE, DRAIN, UNDRAIN and AUTOPILOT.

Any member accepts a change and forwards it to the coordinator. The client is blocked until the primaries have
agreed on it. Redis has none of these commands, so `since` is a Starling version.
"""

from __future__ import annotations

__lazy_modules__ = ["starling.cluster.core.autopilot.planning.refusals"]

from collections.abc import Callable, Sequence

from starling.cluster.commands.arguments import integer_between
from starling.cluster.commands.cluster.autopilot_status import shape_reply, status_reply
from starling.cluster.commands.cluster.members import core_of, refusal_as_error, text
from starling.cluster.commands.cluster.nodes import NONDETERMINISTIC
from starling.cluster.commands.helptext import wrong_subcommand
from starling.cluster.commands.sharing import NESTED, await_agreement
from starling.cluster.core.autopilot.planning.refusals import needs_upgrade
from starling.cluster.core.core import Core
from starling.cluster.server.context import Context
from starling.cluster.spec.command import command
from starling.cluster.spec.errors import QUOTED_BYTES_MAX, SYNTAX, CommandError
from starling.protocol.gossip.autopilot_state import KEEP, REPLICAS_MAX, Change, ChangeKind, Shape
from starling.protocol.gossip.capabilities import GROWTH
from starling.protocol.keyslot import SLOTS
from starling.protocol.resp.types import OK, ErrorReply, Reply
from starling.protocol.spread import parse_spread

_FLAGS = "ADMIN LOADING STALE"
_UNMANAGED = (
    "ERR This cluster does not manage itself. To turn that on, set cluster-shards and cluster-replicas on "
    "every node."
)
_NODES_MAX = 2**31 - 1
_SHAPE_FIELDS = {b"SHARDS": (1, SLOTS), b"REPLICAS": (0, REPLICAS_MAX), b"NODES": (0, _NODES_MAX)}
"""The range of each numeric option of CLUSTER SHAPE SET."""


@command(
    "CLUSTER SHAPE",
    "subcommand={GET | set={SET [SHARDS shards:integer] [REPLICAS replicas:integer] [NODES nodes:integer] "
    "[SPREAD databases]}}",
    arity=-3,
    group="cluster",
    since="0.1.0",
    flags=_FLAGS,
)
def cluster_shape(ctx: Context, action: bytes, *args: bytes) -> Reply:
    """Returns or changes the shards, replicas and spread databases of a self-managing cluster."""
    core, action = core_of(ctx), action.upper()
    if action == b"GET" and not args:
        return shape_reply(_managed(core))
    if action != b"SET" or not args:
        raise wrong_subcommand(ctx)
    change = _parse_change(args)
    if change.spread not in (None, core.management.spread):
        # A coordinator of release 2.0 would ignore the option.
        for peer in core.members.others:
            if peer.capabilities is not None and not peer.supports(GROWTH):
                raise CommandError(f"ERR {needs_upgrade(peer.client_address)}")
    return _change(ctx, change)


def _parse_change(args: Sequence[bytes]) -> Change:
    """The coordinator fills in the options that are left out, because our copy of the shape may be stale."""
    given = {name.upper(): value for name, value in zip(args[::2], args[1::2], strict=False)}
    if 2 * len(given) != len(args) or not given.keys() <= {*_SHAPE_FIELDS, b"SPREAD"}:
        raise CommandError(SYNTAX)
    values = [
        integer_between(given[name], least, most, f"ERR {text(name)} must be from {least} to {most}")
        if name in given
        else KEEP
        for name, (least, most) in _SHAPE_FIELDS.items()
    ]
    try:
        spread = parse_spread(text(given[b"SPREAD"])) if b"SPREAD" in given else None
    except ValueError as error:
        raise CommandError(f"ERR Invalid SPREAD: {error}") from error
    return Change(ChangeKind.SHAPE, Shape(*values), spread=spread)


@command("CLUSTER DRAIN", "node-id", group="cluster", since="0.1.0", flags=_FLAGS)
def cluster_drain(ctx: Context, node_id: bytes) -> Reply:
    """Makes a self-managing cluster take a node out of its shard, and remove it once it has stopped."""
    return _change(ctx, Change(ChangeKind.DRAIN, node_id=_known_id(ctx, node_id)))


@command("CLUSTER UNDRAIN", "node-id", group="cluster", since="0.1.0", flags=_FLAGS)
def cluster_undrain(ctx: Context, node_id: bytes) -> Reply:
    """Lets a self-managing cluster use a drained node again."""
    return _change(ctx, Change(ChangeKind.UNDRAIN, node_id=_known_id(ctx, node_id)))


def _known_id(ctx: Context, arg: bytes) -> str:
    core, node_id = _joined(core_of(ctx)), text(arg)
    if core.members.get(node_id) is None and node_id not in (
        core.me.node_id,
        *core.management.config.drained,
    ):
        raise CommandError(f"ERR Unknown node {text(arg[:QUOTED_BYTES_MAX])}")
    return node_id


@command(
    "CLUSTER AUTOPILOT",
    "subcommand={status={STATUS [MEMBERS]} | PAUSE | RESUME}",
    arity=-3,
    group="cluster",
    since="0.1.0",
    flags=_FLAGS,
    complexity="O(N) where N is the total number of Cluster nodes",
    tips=NONDETERMINISTIC,
)
def cluster_autopilot(ctx: Context, *args: bytes) -> Reply:
    """Shows what a self-managing cluster is doing and why, or pauses or resumes its automatic changes."""
    core = core_of(ctx)
    match [arg.upper() for arg in args]:
        case [b"STATUS"]:
            return status_reply(core)
        case [b"STATUS", b"MEMBERS"]:
            return status_reply(core, ctx.session.origin)
        case [b"PAUSE"]:
            return _change(ctx, Change(ChangeKind.PAUSE))
        case [b"RESUME"]:
            return _change(ctx, Change(ChangeKind.RESUME))
    raise wrong_subcommand(ctx)


def _managed(core: Core) -> Core:
    if not core.management.is_managed:
        raise CommandError(_UNMANAGED)
    return core


def _joined(core: Core) -> Core:
    if core.autopilot.state == "founding":
        raise CommandError(f"TRYAGAIN This node is not in a founded cluster yet: {core.autopilot.reason}")
    return _managed(core)


def _change(ctx: Context, change: Change) -> Reply:
    """Sends a change to the coordinator, and blocks the client until the answer."""
    core, host = _joined(core_of(ctx)), ctx.server.host
    if ctx.server.runner.is_nested():
        raise CommandError(NESTED)

    def submit(done: Callable[[Reply], None]) -> None:
        def reply(error: str) -> None:
            done(ErrorReply(error.encode(errors="replace")) if error else OK)

        def answered(error: str, _revision: int) -> None:
            if error or len(core.voters.ids) > 1:
                reply(error)
            else:
                # A single voter agrees before its own fsync. Only its bus messages wait for that.
                host.when_config_saved(lambda failure: reply(failure and f"ERR {failure}"))

        host.change_cluster_config(change, answered)

    with refusal_as_error():
        return await_agreement(ctx, submit)
