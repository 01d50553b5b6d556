"""Deletes the documents of an index, for FT.DROPINDEX DD.

Each key is propagated as a DEL of its own, so replicas and the AOF need no index to get the same result.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from typing import TYPE_CHECKING, Final

from starling.cluster.commands.search.access import catch_up
from starling.cluster.server.context import Context
from starling.cluster.server.server import Server
from starling.cluster.session.session import Kind, Session
from starling.cluster.session.waiters import Waiter
from starling.cluster.session.waits import WaitReason
from starling.cluster.spec.errors import CommandError
from starling.cluster.spec.uncertain import Uncertain
from starling.cluster.store.values.signals import handle_signals
from starling.protocol.data_state import DISCARDED
from starling.protocol.resp.types import LATER, OK, ErrorReply, Reply

if TYPE_CHECKING:
    from starling.cluster.search.indexing.index import Index

ATOMIC_KEYS_MAX: Final = 500
_INTERRUPTED: Final = Uncertain.DELETION.error(
    b"The node changed its role or reloaded its data before all documents were deleted"
)
_UNBLOCKED: Final = Uncertain.DELETION.error(b"The documents are still being deleted")

Commands = list[list[bytes]]


def delete_documents(ctx: Context, index: Index, finish: Callable[[], Commands]) -> Reply:
    """Returns OK, or LATER if the work goes on in steps. `finish` runs together with the last deletion, and
    returns the commands to propagate for its own changes. It does not run if the work is interrupted.
    """
    server = ctx.server
    count = len(ctx.db) if index.awaits_build() else len(index.contents.live)
    if count > ATOMIC_KEYS_MAX and ctx.session.kind is not Kind.PRIMARY and not server.runner.is_nested():
        return delete_in_steps(ctx, index, finish, lambda: OK)
    for _ in catch_up(ctx, index):
        pass
    snapshot = index.snapshot()
    keys = [*filter(index.may_delete, (snapshot.keys[id_] for id_ in snapshot.live))]
    ctx.propagate_instead(finish() + _delete(server, keys, ctx.session))
    return OK


def delete_in_steps(
    ctx: Context, index: Index, finish: Callable[[], Commands], result: Callable[[], Reply]
) -> Reply:
    _Deletion(ctx, index, finish, result).schedule()
    return LATER


def _delete(server: Server, keys: Iterable[bytes], by: Session | None) -> Commands:
    commands = []
    for key in keys:
        if server.databases[0].discard(key):
            server.dirty += 1
            server.key_changed(0, key, b"del", by)
            commands.append([b"DEL", key])
        handle_signals()
    server.statistics.deletions += len(commands)
    return commands


class _Deletion:
    """It goes on if its client leaves, as an atomic command would."""

    def __init__(
        self, ctx: Context, index: Index, finish: Callable[[], Commands], result: Callable[[], Reply]
    ) -> None:
        self._server = server = ctx.server
        self._index, self._finish, self._result = index, finish, result
        self._primary = server.replication.primary
        self._batches = index.keys_to_delete()
        next(self._batches)
        self._waiter = Waiter(ctx.session, 0, (), lambda: _UNBLOCKED, reason=WaitReason.QUERY)
        server.waiters.add(self._waiter)
        self._contents = index.contents
        server.queries.deletions.append(self._delete_early)

    def _delete_early(self, keys: list[bytes]) -> None:
        server, index = self._server, self._index
        if index.contents is self._contents and server.replication.primary == self._primary:
            for command in _delete(
                server, filter(index.may_delete, filter(index.awaits_deletion, keys)), None
            ):
                server.runner.propagate(0, command)

    def schedule(self) -> None:
        self._server.host.in_foreground(self._run())

    def _run(self) -> Iterator[None]:
        server, waiter = self._server, self._waiter
        while True:
            is_migrating = server.in_transfer or server.slot_state.holds_writes
            must_wait = is_migrating or server.scripting.is_suspended or server.paused(writes=True)
            if must_wait and not self._index.is_dropped:
                server.queries.postponed.append(self.schedule)
                return
            began_ns = server.clock.stopwatch_ns()
            reply = self._step()
            waiter.spent_ns += server.clock.stopwatch_ns() - began_ns
            if reply is not LATER:
                break
            yield
        self._batches.close()
        server.queries.deletions.remove(self._delete_early)
        if waiter.session.waiting is waiter:
            server.statistics.of(waiter.session.last_command).failed_calls += type(reply) is ErrorReply
            waiter.timeout_reply = lambda: reply
            server.runner.end_wait(waiter)

    def _step(self) -> Reply:
        server, replication = self._server, self._server.replication
        if server.loading or replication.data.state in DISCARDED or replication.primary != self._primary:
            return _INTERRUPTED
        try:
            keys = next(self._batches, None)
            if not self._index.is_dropped:
                doomed = filter(self._index.may_delete, keys or ())
                for command in self._finish() if keys is None else _delete(server, doomed, None):
                    server.runner.propagate(0, command)
        except CommandError as error:
            return error.reply
        except Exception:
            return server.internal_error(self._waiter.argv[0])
        self._waiter.session.write_offset = replication.offset  # For WAIT and write acks.
        return self._result() if keys is None else LATER
