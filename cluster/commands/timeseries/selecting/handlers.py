"""TS.MRANGE, TS.MREVRANGE, TS.MGET and TS.QUERYINDEX."""

from __future__ import annotations

__lazy_modules__ = ["starling.cluster.commands.timeseries.selecting.shards"]

from functools import partial
from typing import Final

from starling.cluster.commands.querying.share import take_question
from starling.cluster.commands.querying.slices import INTERRUPTED, POSTPONE, Calls, run_calls, run_steps
from starling.cluster.commands.timeseries.selecting.answering import Writer
from starling.cluster.commands.timeseries.selecting.collecting import Collector
from starling.cluster.commands.timeseries.selecting.request import (
    Request,
    parse_keys,
    parse_last,
    parse_ranges,
)
from starling.cluster.commands.timeseries.selecting.shards import LabelFanOut, answer_share
from starling.cluster.search.budget import Budget
from starling.cluster.search.steps import Steps
from starling.cluster.server.context import Context
from starling.cluster.spec.errors import CommandError
from starling.protocol.resp.types import Reply
from starling.protocol.spread import HOME_SLOT

_NO_TIMEOUT: Final = 0
_NESTED: Final = "ERR In a spread database, a query by labels cannot run in a transaction or script"
_NOT_HOME: Final = "ERR The series of this database are on the shard that has slot 0"


def ts_mrange(ctx: Context, *args: bytes) -> Reply:
    return _answer(ctx, parse_ranges(ctx, args, reverse=False))


def ts_mrevrange(ctx: Context, *args: bytes) -> Reply:
    return _answer(ctx, parse_ranges(ctx, args, reverse=True))


def ts_mget(ctx: Context, *args: bytes) -> Reply:
    return _answer(ctx, parse_last(ctx, args))


def ts_queryindex(ctx: Context, *args: bytes) -> Reply:
    return _answer(ctx, parse_keys(args))


def _answer(ctx: Context, request: Request) -> Reply:
    server = ctx.server
    if not server.is_spread(ctx.db.index):
        if server.core is not None and server.runner.is_nested():
            _check_home(ctx)
        return _answer_here(ctx, request, Budget(server.queries.memory))
    if server.runner.is_nested():
        raise CommandError(_NESTED)
    stream = ctx.session.origin.stream
    if stream is not None and not stream.note:  # The entry node has taken the database for a whole one.
        return INTERRUPTED
    if (question := take_question(ctx)) is not None:
        budget = Budget(server.queries.memory)
        return _run(ctx, answer_share(ctx, question, Collector(ctx, request, budget), budget), budget)
    shards = LabelFanOut(ctx, _NO_TIMEOUT, ctx.argv)
    return run_calls(ctx, shards.run(shards.answer(request, ctx.reply())))


def _check_home(ctx: Context) -> None:
    """No check has redirected a script, or a transaction that selects another database."""
    core = ctx.server.core
    assert core is not None
    owner = core.owners[HOME_SLOT]
    if owner is None or owner.node_id not in (core.me.node_id, core.me.primary_id):
        raise CommandError(_NOT_HOME)


def _answer_here(ctx: Context, request: Request, budget: Budget) -> Reply:
    """Most queries end in their first step, and so need neither generators nor time slices."""
    collector, out = Collector(ctx, request, budget), ctx.reply()
    writer = Writer(request, collector.found, out, budget)
    try:
        is_collected = collector.step()
        is_written = is_collected and writer.try_at_once()
    except BaseException:
        budget.close()
        raise
    if not is_written:
        return _run(ctx, writer.run() if is_collected else _collect_and_write(ctx, collector, writer), budget)
    budget.close()
    return out.finish()


def _collect_and_write(ctx: Context, collector: Collector, writer: Writer) -> Steps[Reply]:
    yield from collector.run()
    if ctx.server.is_spread(ctx.db.index):  # The cluster has grown meanwhile, so series may have left.
        return INTERRUPTED
    return (yield from writer.run())


def _run(ctx: Context, steps: Steps[Reply], budget: Budget) -> Reply:
    before_pause = partial(budget.memory.running.setdefault, budget)
    return run_steps(ctx, _in_turns(steps, budget), _NO_TIMEOUT, before_pause)


def _in_turns(steps: Steps[Reply], budget: Budget) -> Calls[Reply]:
    """Waits for older large queries while the memory for queries is short."""
    try:
        while True:
            yield POSTPONE if budget.must_wait() else next(steps)
    except StopIteration as end:
        reply: Reply = end.value
        return reply
    finally:
        steps.close()
        budget.memory.running.pop(budget, None)
        budget.close()
