"""Random histories leave the replicas, the AOFs and the targets of migrations equal to the primary.

STARLING_PROPAGATION_COMMANDS sets the number of requests, and STARLING_PROPAGATION_SEED the first seed. A
failure shows its seed and a shortened history, in which node 0 is 10.0.0.1.
"""

from __future__ import annotations

import os
from collections import Counter
from dataclasses import replace
from random import Random

import pytest

from starling import IS_COMPILED
from starling.cluster.commands.json.update import Update
from starling.cluster.engine.executor import Executor
from starling.cluster.engine.propagate import Propagation
from starling.cluster.server.server import Server
from tests.propagation.histories import MODES, History, Step, draw_history
from tests.propagation.requests import NAMES, SPECS, NoGenerator, Requests
from tests.propagation.run import Differs, Run
from tests.propagation.shrinking import shrink
from tests.propagation.vocabulary import EXCLUDED, TEMPLATES
from tests.support.seeds import known_first

COMMANDS_DEFAULT = 90_000
COMMANDS = int(os.environ.get("STARLING_PROPAGATION_COMMANDS", COMMANDS_DEFAULT))
FIRST_SEED = int(os.environ.get("STARLING_PROPAGATION_SEED", "0"))

pytestmark = pytest.mark.slow
pure_python_only = pytest.mark.skipif(IS_COMPILED, reason="compiled classes cannot be patched")


@pytest.mark.timeout(1800 + COMMANDS // 100)
@pytest.mark.ci_cases(1)
@pytest.mark.parametrize("commands", [15_000, COMMANDS])
def test_all_copies_equal_the_primary(commands) -> None:
    seed, counts, succeeded = FIRST_SEED, Counter(), set()
    while counts["requests"] < commands:
        history = draw_history(seed)
        run = Run(history, counts)
        try:
            run.play()
        except Exception as error:
            raise AssertionError(shrink(history, error)) from error
        succeeded |= run.succeeded
        seed += 1
    print(f"Seeds {FIRST_SEED} to {seed - 1}: {dict(counts)}")
    if commands >= COMMANDS_DEFAULT:
        assert counts.keys() >= {"replica", "AOF", "migration target", "new owner", "MIGRATE target"}
        assert {name for name in NAMES if SPECS[name].key_specs} <= succeeded


def test_every_command_has_a_generator() -> None:
    assert EXCLUDED.keys() | TEMPLATES.keys() <= SPECS.keys()
    requests = Requests(Random(0), has_one_slot=False)
    for name in NAMES * 30:
        head = tuple(name.upper().encode().split(b"|"))
        assert any(each[: len(head)] == head for each in requests.named(name)), name


def test_a_command_with_an_unknown_argument_has_no_generator(monkeypatch) -> None:
    monkeypatch.setitem(SPECS, "new", replace(SPECS["set"], syntax_text="key color"))
    with pytest.raises(NoGenerator, match="color"):
        Requests(Random(0), has_one_slot=False).named("new")


@pytest.mark.parametrize("seed", range(len(MODES)))
def test_a_seed_replays_exactly(seed: int) -> None:
    def trace() -> str:
        history = draw_history(seed)
        run = Run(replace(history, steps=history.steps[:400]), Counter())
        run.play()
        return run.simulation.trace_hash()

    assert trace() == trace()


@pytest.fixture
def lost_write(monkeypatch) -> None:
    """Makes a read-only script suppress the propagation of its client's next command."""
    call, after_script = Executor.call, {}

    def faulty(executor, session, entry, argv):
        with monkeypatch.context() as patches:
            if after_script.get(session):
                patches.setattr(Propagation, "add_call", lambda *_: None)
            after_script[session] = entry.name in ("eval_ro", "evalsha_ro", "fcall_ro")
            return call(executor, session, entry, argv)

    monkeypatch.setattr(Executor, "call", faulty)


@pytest.fixture
def late_expiry(monkeypatch) -> None:
    """Makes writes resume when a pause ends, but expiry only at the next tick."""

    def paused(server, *, writes):
        return any(
            end_ms > server.clock.now_ms and (writes or all_) for all_, end_ms in server.pauses.values()
        )

    monkeypatch.setattr(Server, "paused", paused)


@pytest.fixture
def reordered_json_effects(monkeypatch) -> None:
    """Propagates the changes of a JSON write in reverse, which matters only if they affect each other."""
    effects = Update.effects
    monkeypatch.setattr(Update, "effects", lambda update: effects(update)[::-1])


@pure_python_only
@pytest.mark.both_builds
@pytest.mark.parametrize("fault", ["lost_write", "late_expiry", "reordered_json_effects"])
def test_a_fault_is_found(request, fault: str) -> None:
    request.getfixturevalue(fault)
    with pytest.raises(Differs):
        for seed in known_first(range(15)):
            Run(draw_history(seed), Counter()).play()


@pure_python_only
@pytest.mark.both_builds
def test_a_failing_history_is_shortened(lost_write) -> None:
    requests = ((b"PING",), (b"EVAL_RO", b"return", b"0"), (b"SET", b"k", b"1"), (b"GET", b"k"))
    history = History(0, "standalone", [Step("wait", 5), Step("send", 0, requests), Step("wait", 5)])
    assert shrink(history, Differs()).splitlines()[1:] == ["send 0  EVAL_RO return 0", "send 0  SET k 1"]
