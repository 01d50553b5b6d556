"""Measures the server's CPU time per request for a list of cases."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager
from typing import Any

from starling.cluster.node.os.system import pinned_to
from starling.tools.bench.harness.results import Plan, Reading, Row, Rows
from starling.tools.bench.harness.servers import LOAD_CORE, Program, cpu_s
from starling.tools.bench.workloads.cases import PIPELINE, Batch, Batches, Case
from starling.tools.bench.workloads.connections import Connection, RejectedError, exchange, pipelines
from starling.tools.bench.workloads.datasets import Dataset
from starling.tools.bench.workloads.targets import Target, encoded, fresh_targets, load
from starling.tools.lib.client.connection import info

UNIT = " us"
_MIX_FACTOR = 10
"""A mix runs this many times as long as a command, since it is a headline figure by itself."""


def run_cases(
    plan: Plan,
    cases: Sequence[Case],
    options: Callable[[Program], Sequence[str]] = lambda _: (),
    prepare: Callable[[Target, ExitStack], None] = lambda _target, _stack: None,
) -> Rows:
    """Measures the selected cases. Those with the same data set run together, and share its loading.
    `prepare` is called for each server before each case.
    """
    for standalone in (False, True):
        groups: dict[Dataset, list[Case]] = {}
        for case in cases:
            if plan.selects(case.id) and case.data.standalone == standalone:
                groups.setdefault(case.data, []).append(case)
        started = fresh_targets(plan.programs, 1 if groups else 0, standalone=standalone, options=options)
        with closing(started), ExitStack() as stack:
            for targets in started:
                for data, group in groups.items():
                    chunks = list(encoded(data))
                    for case in group:
                        for target in targets:
                            prepare(target, stack)
                        yield measure(plan, case, load(targets, data, chunks))


def measure(plan: Plan, case: Case, targets: Sequence[Target]) -> Row:
    """Measures one case on servers that hold its data. All get the same requests, in turns. A server that
    rejects them has no reading.
    """
    with ExitStack() as stack:
        stack.enter_context(pinned_to(LOAD_CORE))
        batches = batches_of(case, targets)
        first, players, errors = batches.make(PIPELINE), [], {}
        for target in targets:
            target.data = None
            try:
                player = stack.enter_context(prepared(case, target))
                player.play(first)  # This also warms the server up.
                players.append(player)
            except RejectedError as error:
                errors[target.name] = str(error)
        uses = plan.requests or _calibrate(batches, players, plan.seconds * (_MIX_FACTOR if case.mix else 1))
        rounds = []
        for number in range(plan.rounds):
            made = batches.make(uses)
            # The first server to get a batch measures a few percent slower, so each takes that place in turn.
            turn = deque(players)
            turn.rotate(-number)
            spent_s = {player.target.name: player.play(made) for player in turn}
            rounds.append({name: Reading(case.id, s * 1e6, UNIT, s) for name, s in spent_s.items()})
    for player in players:
        player.target.data = None if case.alters or case.mix else case.data
    return Row(case.id, UNIT, rounds, case.id, errors)


def batches_of(case: Case, targets: Sequence[Target]) -> Batches:
    """Returns the source of a case's requests. `$payload` is a DUMP from the first server."""
    constants: dict[str, Sequence[bytes]] = {}
    if "$payload" in case.request and targets:
        keys = map(case.data.key, range(min(case.data.keys, PIPELINE)))
        constants["payload"] = targets[0].client.call_all([("DUMP", key) for key in keys])
    return Batches(case, constants)


def _calibrate(batches: Batches, players: Sequence[Player], seconds: float) -> int:
    """Returns how many uses of the template cost the slowest server `seconds` of CPU, with untimed work."""
    uses = PIPELINE
    for goal_s in (seconds / 8, seconds):
        made, slowest_s = batches.make(uses), 1e-6 * uses
        for player in players:
            before_s = cpu_s(player.target.client)
            player.play(made)
            slowest_s = max(slowest_s, cpu_s(player.target.client) - before_s)
        if slowest_s > seconds / 2:
            return max(uses, 2 * PIPELINE)
        uses = max(round(uses * goal_s / slowest_s / PIPELINE), 2) * PIPELINE
    return uses


def _discard(replies: Iterator[list[Any]]) -> None:
    deque(replies, 0)


class Player:
    """Plays batches on one server."""

    def __init__(self, target: Target, listener: Connection | None) -> None:
        self.target = target
        self._listener = listener

    def play(self, batches: Sequence[Batch], read: Callable[[Iterator[list[Any]]], None] = _discard) -> float:
        """Returns the CPU seconds per timed request. `read` must consume each batch's timed replies. Raises
        RejectedError.
        """
        target, spent_s, total = self.target, 0.0, 0
        for batch in batches:
            requests = sum(chunk.requests for chunk in batch.timed)
            target.send(batch.before)
            before_s = cpu_s(target.client)
            read(exchange(target.timed_connections, batch.timed))
            if self._listener is not None:
                self._listener.receive(requests)
            spent_s += cpu_s(target.client) - before_s
            total += requests
            target.send(batch.undo)
        return spent_s / total


@contextmanager
def prepared(case: Case, target: Target) -> Iterator[Player]:
    """Applies a case's setup, configuration and subscription for the duration of the block."""
    with ExitStack() as stack:
        target.send(list(pipelines([[tuple(arg.encode() for arg in request) for request in case.setup]])))
        if case.policy:
            memory = info(target.client, "memory")
            limit = memory["used_memory" if case.evicts else "maxmemory"]
            target.client.call("CONFIG", "SET", "maxmemory-policy", case.policy, "maxmemory", limit)
            before = ("maxmemory", memory["maxmemory"], "maxmemory-policy", memory["maxmemory_policy"])
            stack.callback(target.client.call, "CONFIG", "SET", *before)
        listener = None
        if case.listener:
            listener = stack.enter_context(closing(Connection(target.server.port)))
            _discard(exchange([listener], list(pipelines([[tuple(case.listener.encode().split())]]))))
        yield Player(target, listener)
