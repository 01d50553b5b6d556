"""Blocks a client until its change of users, directives or libraries holds on all members of the cluster."""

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


def shares_changes(ctx: Context) -> bool:
    """Whether the client sees the cluster as one server, and all members can take its changes."""
    core, origin = ctx.server.core, ctx.session.origin
    is_one_server = origin.is_standalone and not origin.by_replica_port
    return is_one_server and core is not None and not core.shared.why_unavailable


def share(ctx: Context, plan: Plan, convert: Callable[[Reply], Reply] = lambda reply: reply) -> Reply:
    sharing = ctx.server.sharing
    assert sharing is not None
    return await_agreement(
        ctx, lambda done: sharing.submit(ctx.session, plan, lambda reply: done(convert(reply)))
    )


def share_or_run(ctx: Context, plan: Plan, run: Callable[[], Reply]) -> Reply:
    """Runs a command on the whole cluster for a client of standalone-port, and otherwise on this node."""
    if not shares_changes(ctx):
        return run()
    # The rest of a transaction must see the change, and cannot wait for it.
    return share_afterwards(ctx, [plan], run()) if ctx.server.runner.is_nested() else share(ctx, plan)


def share_afterwards(ctx: Context, plans: list[Plan], reply: Reply) -> Reply:
    """Shares what a request has already done on this node, and then sends its `reply`."""
    session = ctx.session
    if ctx.server.runner.is_nested():
        if session.queue is not None:
            session.unshared_changes = [*(session.unshared_changes or ()), *plans]
        return reply

    def plan_all(draft: Draft) -> None:
        for plan in plans:
            plan(draft)

    def convert(error: Reply) -> Reply:
        if type(error) is not ErrorReply:
            return reply
        return error if error.startswith(b"PARTIAL ") else Uncertain.UNSHARED_CHANGE.error(error)

    return share(ctx, plan_all, convert)
