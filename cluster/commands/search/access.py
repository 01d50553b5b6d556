"""What all FT commands share: their declaration, the access to an index, and the run of a query."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING, Final, TypeVar

from starling.cluster.commands.querying.slices import POSTPONE, Calls, run_steps
from starling.cluster.search.steps import FieldNotBuilt
from starling.cluster.server.acl_errors import log_key_denial
from starling.cluster.server.context import Context
from starling.cluster.session.acl.selector import ANY, READ
from starling.cluster.session.session import Kind
from starling.cluster.spec.command import command
from starling.cluster.spec.errors import ABORTED, CommandError
from starling.protocol.resp.types import Reply

if TYPE_CHECKING:
    from starling.cluster.search.indexing.index import Index
    from starling.cluster.search.indexing.snapshot import Snapshot
    from starling.cluster.search.schema import Schema
    from starling.cluster.search.steps import Steps

_T = TypeVar("_T")

NO_PERMISSION: Final = "NOPERM User does not have the required permissions to query the index"
DROPPED: Final = ABORTED + b"The index was dropped or replaced while the query ran"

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
        log_key_denial(ctx, schema.name)
        raise CommandError(NO_PERMISSION)


def find_index(ctx: Context, name: bytes, missing: bytes) -> Index:
    """Returns the index with this name or alias, if the client may read it. `missing` is the whole error."""
    index = ctx.server.search.find(name)
    if index is None:
        raise CommandError(missing)
    if ctx.client.restricted_user is not None:
        check_access(ctx, index.schema)
    return index


def run_query(
    ctx: Context, index: Index, work: Callable[[Snapshot], Steps[Reply]], timeout_ms: int | None
) -> Reply:
    """Runs `work` on a snapshot that has every earlier write. See run_steps() for the rest."""
    reader = IndexReader(ctx, index)
    return run_steps(ctx, reader.run(work), timeout_ms, reader.hold)


def catch_up(ctx: Context, index: Index, *, new_fields: bool = False) -> Steps[None]:
    """Like Index.catch_up(), but a transaction or script gets an error instead of a long wait for a build."""
    blocks_others = ctx.server.runner.is_nested() and ctx.session.kind is not Kind.PRIMARY
    stopwatch_ns = ctx.clock.stopwatch_ns
    last_ns = stopwatch_ns() if blocks_others else 0
    for _ in index.catch_up(new_fields=new_fields):
        if blocks_others and index.awaits_build(new_fields=new_fields):
            began_ns, last_ns = last_ns, stopwatch_ns()
            ctx.server.search.builds.count_blocking(index, last_ns - began_ns)
        yield
        if index.is_dropped:
            raise CommandError(DROPPED)


class IndexReader:
    """Runs work on snapshots of an index. Its hold() must be called before other clients may run."""

    __slots__ = ("_ctx", "_is_admitted", "_unheld", "index")

    def __init__(self, ctx: Context, index: Index) -> None:
        self._ctx, self.index, self._is_admitted = ctx, index, False
        self._unheld: tuple[Snapshot, Steps[object]] | None = None

    def hold(self) -> None:
        """If the account is full, it drops the work, which starts again in its turn."""
        if self._unheld is not None:
            (snapshot, steps), self._unheld, queries = self._unheld, None, self._ctx.server.queries
            if self._is_admitted or not (queries.waiting or queries.memory.is_full()):
                snapshot.hold()
            else:
                queries.waiting[self] = None
                steps.close()
                snapshot.release()

    def run(self, work: Callable[[Snapshot], Steps[_T]]) -> Calls[_T]:
        new_fields, queries = False, self._ctx.server.queries
        while True:
            if not self.index.is_current():
                yield from catch_up(self._ctx, self.index, new_fields=new_fields)
            snapshot = self.index.snapshot()
            try:
                self._unheld = snapshot, (steps := work(snapshot))
                while self not in queries.waiting:
                    if snapshot.budget.must_wait():
                        yield POSTPONE
                    else:
                        next(steps)
                        yield None
                    snapshot.check()
                while next(iter(queries.waiting)) is not self or queries.memory.is_full():
                    yield POSTPONE
                self._is_admitted = True
                queries.resume()
            except StopIteration as end:
                result: _T = end.value
                return result
            except FieldNotBuilt:
                new_fields = True
            finally:
                self._unheld = None
                queries.waiting.pop(self, None)
                snapshot.release()
