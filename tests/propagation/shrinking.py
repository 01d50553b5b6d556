"""Shortens a failing history until it can be read."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from dataclasses import replace
from time import process_time

from tests.propagation.histories import History, Step
from tests.propagation.run import Run


def shrink(history: History, error: Exception, budget_s: float = 60) -> str:
    """Leaves out steps and requests while the history fails in the same way, and describes what remains."""
    end_s, steps = process_time() + budget_s, history.steps

    def fails(candidate: list[Step]) -> bool:
        nonlocal steps, error
        if process_time() > end_s:
            return False
        run = Run(replace(history, steps=candidate), Counter())
        try:
            run.play()
        except Exception as found:
            if type(found) is type(error):
                steps, error = candidate[: run.steps_done], found
                return True
        return False

    fails(steps)
    for splits_pipelines in (False, True):
        if splits_pipelines:
            fails(list(_single_requests(steps)))
        size = len(steps)
        while size := size // 2:
            at = 0
            while at < len(steps):
                if not fails(steps[:at] + steps[at + size :]):
                    at += size
    return "\n".join([f"Seed {history.seed}, {history.mode}: {error!r}", *map(str, steps)])


def _single_requests(steps: list[Step]) -> Iterator[Step]:
    for step in steps:
        yield from [step._replace(requests=(each,)) for each in step.requests] or [step]
