"""Runs a long read in time slices, so that only its own client waits for it."""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterator
from typing import Final, TypeAlias, TypeVar

from starling.cluster.server.context import Context
from starling.cluster.server.node_calls import NodeCalls
from starling.cluster.session.session import Kind
from starling.cluster.session.waiters import Waiter
from starling.cluster.session.waits import WaitReason
from starling.cluster.spec.errors import CommandError
from starling.cluster.spec.search_directives import SearchDirectives
from starling.protocol.data_state import DISCARDED
from starling.protocol.resp.types import LATER, ErrorReply, Reply

_T = TypeVar("_T")
Calls: TypeAlias = Generator[NodeCalls | None, None, _T]
"""Like `Steps`, but it can also yield calls to other nodes, and continues when those have ended."""

DEFAULT_TIMEOUT_MS: Final = SearchDirectives.search_timeout.default
FIRST_SLICE_NS: Final = 2_000_000

POSTPONE: Final = NodeCalls((), 0)
"""Steps yield this to rest until the next tick, or the end of another long query."""

TIMED_OUT: Final = ErrorReply(b"Timeout limit was reached")
INTERRUPTED: Final = ErrorReply(b"TRYAGAIN The node changed its role or reloaded its data during the query")


def run_steps(
    ctx: Context,
    steps: Calls[Reply],
    timeout_ms: int | None = None,
    before_pause: Callable[[], None] = lambda: None,
) -> Reply:
    """Returns the result of `steps`, or LATER if they go on between other requests. They must not write.

    A timeout of 0 means none. `before_pause` is called whenever other clients may run before the next step.
    This module stays uncompiled, so that the node answers pings between the steps of a transaction too.
    """
    stopwatch_ns = ctx.clock.stopwatch_ns
    began_ns = stopwatch_ns()
    limit_ms = DEFAULT_TIMEOUT_MS if timeout_ms is None else timeout_ms
    deadline_ns = began_ns + limit_ms * 1_000_000 if limit_ms else float("inf")
    try:
        while True:
            step = next(steps)
            now_ns = stopwatch_ns()
            if now_ns > deadline_ns:
                steps.close()
                return TIMED_OUT
            if step is not None or (now_ns - began_ns > FIRST_SLICE_NS and can_wait(ctx)):
                before_pause()
                _LongRead(ctx, steps, deadline_ns, before_pause).continue_after(step)
                return LATER
    except StopIteration as end:
        reply: Reply = end.value
        return reply


def run_calls(ctx: Context, steps: Calls[Reply]) -> Reply:
    """Like run_steps(), for work that does not depend on this node's data or role."""
    first = next(steps)
    _RemoteRead(ctx, steps, float("inf"), lambda: None).continue_after(first)
    return LATER


def can_wait(ctx: Context) -> bool:
    return ctx.session.kind is not Kind.PRIMARY and not ctx.server.runner.is_nested()


class _LongRead:
    """Blocks a client until its steps have ended. Its reply then waits for write acks, like any other."""

    def __init__(
        self, ctx: Context, steps: Calls[Reply], deadline_ns: float, before_pause: Callable[[], None]
    ) -> None:
        self._server = server = ctx.server
        self._steps, self._deadline_ns, self._before_pause = steps, deadline_ns, before_pause
        self._primary = server.replication.primary
        self._waiter = Waiter(ctx.session, ctx.db.index, (), lambda: TIMED_OUT, reason=WaitReason.QUERY)
        server.waiters.add(self._waiter)

    def schedule(self) -> None:
        self._server.host.in_foreground(self._run())

    def continue_after(self, calls: NodeCalls | None) -> None:
        if calls is None:
            self.schedule()
        elif calls is POSTPONE:
            self._server.queries.postponed.append(self.schedule)
        else:
            self._server.host.call_nodes(self._waiter.session, calls, self.schedule)

    def _run(self) -> Iterator[None]:
        server, waiter = self._server, self._waiter
        while waiter.session.waiting is waiter:
            if server.scripting.is_suspended:  # The data has half of that script's writes.
                server.runner.when_idle(self.schedule)
                return
            began_ns = server.clock.stopwatch_ns()
            reply = TIMED_OUT if began_ns > self._deadline_ns else self._step()
            waiter.spent_ns += server.clock.stopwatch_ns() - began_ns
            if isinstance(reply, NodeCalls):
                self.continue_after(reply)
                return
            if reply is LATER:
                yield
            else:
                self._finish(reply)
        self._steps.close()
        server.queries.resume()

    def _is_interrupted(self) -> bool:
        server = self._server
        has_no_data = (
            server.loading and not server.async_loading
        ) or server.replication.data.state in DISCARDED
        return has_no_data or server.replication.primary != self._primary

    def _step(self) -> Reply | NodeCalls:
        if self._is_interrupted():
            return INTERRUPTED
        reply: Reply | NodeCalls
        try:
            reply = next(self._steps) or LATER
            self._before_pause()
        except StopIteration as end:
            reply = end.value
        except CommandError as error:
            reply = error.reply
        except Exception:
            reply = self._server.internal_error(self._waiter.argv[0])
        return reply

    def _finish(self, reply: Reply) -> None:
        if type(reply) is ErrorReply:
            self._server.statistics.of(self._waiter.session.last_command).failed_calls += 1
        self._waiter.timeout_reply = lambda: reply
        self._server.runner.end_wait(self._waiter)


class _RemoteRead(_LongRead):
    def _is_interrupted(self) -> bool:
        return False
