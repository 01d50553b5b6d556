"""What all FT commands share: their declaration, the access to an index, and the run of a query."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING, Final

from starling.cluster.commands.search.slices import run_steps
from starling.cluster.server.acl_errors import log_denial
from starling.cluster.server.context import Context
from starling.cluster.server.features import record_feature, use_feature
from starling.cluster.session.acl.selector import ANY, READ
from starling.cluster.spec.command import command
from starling.cluster.spec.errors import CommandError
from starling.protocol.gossip.capabilities import Capability
from starling.protocol.resp.types import Reply

if TYPE_CHECKING:
    from starling.cluster.search.indexing.index import Index
    from starling.cluster.search.indexing.snapshot import Snapshot
    from starling.cluster.search.schema import Schema
    from starling.cluster.search.steps import Steps

__all__ = [
    "before_change",
    "check_access",
    "find_index",
    "may_access",
    "run_query",
    "run_steps",
    "search_command",
]

NO_PERMISSION: Final = "NOPERM User does not have the required permissions to query the index"
DROPPED: Final = "ERR The index was dropped or replaced while the query ran"

search_command = partial(command, group="search", since="8.0.0")


def may_access(ctx: Context, schema: Schema, *, deletes: bool = False) -> bool:
    """Returns whether one ACL selector allows both this request and every key that the index can have."""
    user = ctx.client.restricted_user
    if user is None:
        return True
    spec, access = ctx.server.runner.lookup(ctx.argv), ANY if deletes else READ
    return spec is not None and any(
        each.permits_request(spec, ctx.argv)
        and all(each.permits_prefix(prefix, access) for prefix in schema.prefixes)
        for each in user.selectors
    )


def check_access(ctx: Context, schema: Schema, *, deletes: bool = False) -> None:
    """Like may_access(), but raises CommandError and adds to ACL LOG."""
    if not may_access(ctx, schema, deletes=deletes):
        server, client = ctx.server, ctx.client
        where = "lua" if client is not ctx.session else "multi" if server.runner.is_nested() else "toplevel"
        log_denial(server, client, "key", where, schema.name, client.user)
        raise CommandError(NO_PERMISSION)


def find_index(ctx: Context, name: bytes, missing: bytes) -> Index:
    """Returns the index with this name or alias, if the client may read it. `missing` is the whole error."""
    index = ctx.server.search.find(name)
    if index is None:
        raise CommandError(missing)
    check_access(ctx, index.schema)
    return index


def before_change(ctx: Context, schema: Schema, *, drops: bool = False, deletes: bool = False) -> None:
    """Call it before a change to a definition. `drops` is for FT.DROPINDEX, and `deletes` for its DD."""
    check_access(ctx, schema, deletes=deletes)
    if drops:  # An older node must not prevent this, since it is not synced until the last index is gone.
        record_feature(ctx.server, Capability.SEARCH.value)
    else:
        use_feature(ctx, Capability.SEARCH.value)


def run_query(
    ctx: Context, index: Index, work: Callable[[Snapshot], Steps[Reply]], timeout_ms: int | None
) -> Reply:
    """Runs `work` on a snapshot that has every earlier write. See run_steps() for the rest."""
    unheld: list[Snapshot] = []

    def hold() -> None:
        if unheld:
            unheld.pop().hold()

    return run_steps(ctx, _query(index, work, unheld), timeout_ms, hold)


def _query(index: Index, work: Callable[[Snapshot], Steps[Reply]], unheld: list[Snapshot]) -> Steps[Reply]:
    for _ in index.catch_up():
        yield
        if index.is_dropped:
            raise CommandError(DROPPED)
    snapshot = index.snapshot()
    unheld.append(snapshot)
    try:
        steps = work(snapshot)
        while True:
            next(steps)
            yield
            snapshot.check()
    except StopIteration as end:
        reply: Reply = end.value
        return reply
    finally:
        snapshot.release()
