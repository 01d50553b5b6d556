"""Blocks a client until its change of users, directives or libraries is stored, or holds on all members."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from starling.cluster.server.acl_errors import denied
from starling.cluster.server.context import Context
from starling.cluster.server.shared.draft import Draft, Plan
from starling.cluster.session.waiters import Waiter
from starling.cluster.session.waits import WaitReason
from starling.cluster.spec.errors import CommandError
from starling.cluster.spec.uncertain import Uncertain
from starling.protocol.resp.types import LATER, ErrorReply, Reply

NESTED: Final = (
    "ERR The change must wait for the other nodes, which is not possible in a transaction or script"
)
_UNBLOCKED: Final = Uncertain.UNCONFIRMED_CHANGE.error(b"The client was unblocked before it was agreed")


def require_command(ctx: Context, name: str, instead: str) -> None:
    """Raises CommandError unless the client could run the command `name`, whose work `instead` does."""
    argv = name.encode().split(b"|")
    spec = ctx.server.runner.lookup(argv)
    if spec is None or spec.name != name:
        raise CommandError(f"ERR The '{name}' command is renamed or disabled, so {instead} refuses it too")
    if error := denied(ctx.server, ctx.session, spec, argv):
        raise CommandError(bytes(error))


def await_agreement(ctx: Context, submit: Callable[[Callable[[Reply], None]], None]) -> Reply:
    """Blocks the client until `submit` calls its argument with the reply. A client that disconnects meanwhile
    does not withdraw its change.
    """
    server, session = ctx.server, ctx.session
    answers: list[Reply] = []
    waiter = Waiter(
        session, ctx.db.index, (), lambda: answers[0] if answers else _UNBLOCKED, reason=WaitReason.PEERS
    )

    def done(reply: Reply) -> None:
        answers.append(reply)
        if session.waiting is waiter:
            server.runner.end_wait(waiter)

    submit(done)
    if answers:
        return answers[0]
    server.waiters.add(waiter)
    return LATER


def shares_access(ctx: Context) -> bool:
    """Whether a change of a user, password or library is for the whole cluster, on whichever port. A node
    that has yet to join keeps it for itself, since it may need that password to get in.
    """
    core = ctx.server.core
    return core is not None and not core.shared.why_unavailable and bool(core.members.primary_ids)


def is_one_server(ctx: Context) -> bool:
    """Whether the client sees the cluster as one server, so that its other directives are shared too."""
    origin = ctx.session.origin
    return origin.is_standalone and not origin.by_replica_port and shares_access(ctx)


def share(ctx: Context, plan: Plan) -> Reply:
    sharing = ctx.server.sharing
    assert sharing is not None
    return await_agreement(ctx, lambda done: sharing.submit(ctx.session, plan, done))


def share_or_run(ctx: Context, plan: Plan, run: Callable[[], Reply]) -> Reply:
    """Changes access in the whole cluster if that shares such changes, and otherwise on this node."""
    if not shares_access(ctx):
        return share_afterwards(ctx, [store_here], run())
    # The rest of a transaction must see the change, and cannot wait for it.
    return share_afterwards(ctx, [plan], run()) if ctx.server.runner.is_nested() else share(ctx, plan)


def store_here(_draft: Draft) -> None:
    """The plan of a change that is not shared. Its reply waits for this node's disk instead."""


def share_afterwards(ctx: Context, plans: list[Plan], reply: Reply) -> Reply:
    """Shares or stores what a request has already done on this node, and then sends its `reply`."""
    server, session = ctx.server, ctx.session
    if not plans:
        return reply
    if server.runner.is_nested():
        if session.queue is not None:
            session.unshared_changes = [*(session.unshared_changes or ()), *plans]
        return reply

    def plan_all(draft: Draft) -> None:
        for plan in plans:
            plan(draft)

    def submit(done: Callable[[Reply], None]) -> None:
        def stored(reason: str) -> None:
            done(Uncertain.UNSTORED_CHANGE.error(reason.encode(errors="replace")) if reason else reply)

        def shared(error: Reply) -> None:
            if server.sharing is not None:
                server.sharing.release_libraries(session)
            if type(error) is ErrorReply:
                done(error if error.startswith(b"PARTIAL ") else Uncertain.UNSHARED_CHANGE.error(error))
            elif store_here in plans:
                server.host.local_changes.when_stored(stored)
            else:
                done(reply)

        if server.sharing is None or set(plans) == {store_here}:
            shared(None)
        else:
            server.sharing.submit(session, plan_all, shared)

    return await_agreement(ctx, submit)
