"""Generates histories: the requests of several clients, mixed with waits, faults and comparisons."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field
from random import Random
from typing import NamedTuple

from tests.parity.compare import Command
from tests.propagation.requests import NAMES, SCRIPT_CALLS, Requests
from tests.propagation.vocabulary import FILLS, SETTINGS

MODES = {"standalone": 3, "sharded": 4, "unsharded": 3}
"""The kinds of deployment, each with its number of nodes."""
CLIENTS = 5
PHASES, PHASE_STEPS = 18, 80


class Step(NamedTuple):
    """A call of the Run method `action`. `number` is a client, a replica or milliseconds."""

    action: str
    number: int = 0
    requests: tuple[Command, ...] = ()

    def __str__(self) -> str:
        requests = (" ".join(repr(arg[:400])[2:-1] or "''" for arg in each) for each in self.requests)
        return f"{self.action} {self.number}  {'; '.join(requests)}"


@dataclass(frozen=True)
class History:
    seed: int
    mode: str
    steps: list[Step]
    settings: dict[str, str] = field(default_factory=dict)


def draw_history(seed: int) -> History:
    random, mode = Random(seed), list(MODES)[seed % len(MODES)]
    requests = Requests(random, has_one_slot=mode == "sharded")
    steps = [
        Step("send_to_node", node, ((b"CONFIG", b"SET", name.encode(), requests.one_of(values)),))
        for node in range(MODES[mode])
        for name, values in SETTINGS.items()
        if random.random() < 0.5
    ]
    # Taking turns lets a few histories cover the whole command table.
    names = iter(random.sample(NAMES, len(NAMES)) * PHASES)
    for group in random.sample([*FILLS, "stream", "stream", "hash", "json"] * 2, PHASES):
        requests.focus_on(group)
        limit = random.choice((0, 0, 0, 0, 2000, 5000))
        start = f"SELECT 0; CONFIG SET maxmemory {limit}; DEBUG SET-ACTIVE-EXPIRE {random.randrange(2)}"
        steps += [
            Step("send", 0, tuple(requests.expand(f"{start}; {FILLS[group]}"))),
            Step("start_migration"),
        ]
        for _ in range(PHASE_STEPS):
            steps += _steps(random, requests, names)
        steps.append(Step(random.choice(("compare_aof", "compare_aof", "migrate")), random.randrange(12)))
    return History(seed, mode, steps)


def draw_restart_history(seed: int) -> History:
    """Returns a short history in which nodes go down in every way, and miss more than the backlog holds."""
    random, mode = Random(seed), list(MODES)[seed % len(MODES)]
    requests = Requests(random, has_one_slot=mode == "sharded")
    settings = {
        "repl_backlog_size": "16kb",
        "cluster_node_timeout": "1000",
        "repl_ping_replica_period": "1",
        "appendfsync": random.choice(("always", "everysec", "everysec")),
        "aof_use_rdb_preamble": random.choice(("yes", "yes", "no")),
        "auto_aof_rewrite_min_size": random.choice(("30kb", "64mb")),
    }

    # In any database but 0, a node that forgets the stream's last SELECT goes wrong.
    select = (b"SELECT", b"0" if mode == "sharded" else b"1")

    def writes() -> Iterator[Step]:
        for _ in range(4):
            sent = [each for _ in range(3) for each in requests.on_data()]
            sent += requests.named(random.choice((*SCRIPT_CALLS, "select", "publish")))
            sent.append((b"INCR", b"{06S}count"))
            sent.append((b"PSETEX", b"{06S}pad", b"300", b"x" * random.choice((1, 500, 17_000))))
            sent = [(b"MULTI",), *sent, (b"EXEC",)] if random.random() < 0.2 else sent
            yield Step("send", random.randrange(CLIENTS), (select, *sent))
            yield Step("wait", random.choice((0, 1, 1, 30)))

    steps = [Step("wait", 1200)]
    for group in random.sample(list(FILLS), 3):
        requests.focus_on(group)
        steps += [
            Step("send", 0, (select, *requests.expand(FILLS[group]))),
            Step("start_migration"),
            *writes(),
        ]
        steps += [Step(random.choice(("fail_over", "finish_migration")), random.randrange(12)), *writes()]
        fault = random.choice(("shut_down", "kill", "cut_power"))
        down = random.sample(range(MODES[mode]), random.choice((1, 1, 2, MODES[mode])))
        steps += [*(Step(fault, node) for node in down), *writes()]
        steps.append(Step("send_to_node", random.randrange(12), ((b"BGREWRITEAOF",),)))
        steps += [Step("wait", random.choice((1, 200, 3000))), *writes(), Step("start_all"), Step("compare")]
    return History(seed, mode, steps, settings)


def _steps(random: Random, requests: Requests, names: Iterator[str]) -> Iterator[Step]:
    yield Step("send", random.randrange(CLIENTS), tuple(_pipeline(random, requests, names)))
    share, node = random.random(), random.randrange(12)
    if share < 0.2:
        yield Step("compare")
    elif share < 0.35:
        yield Step("wait", random.choice((1, 1, 2, 5, 10, 30, 100)))
    elif share < 0.37:
        yield Step("send_to_node", node, ((b"READONLY",), *requests.read()))
    elif share < 0.38:
        name = random.choice(("config|set", "config|set", "bgrewriteaof"))
        yield Step("send_to_node", node, tuple(requests.named(name)))
    elif share < 0.39:
        faults = ("suspend",) * 4 + ("restart", "resync", "fail_over", "finish_migration", "finish_migration")
        yield Step(random.choice(faults), node)


def _pipeline(random: Random, requests: Requests, names: Iterator[str]) -> list[Command]:
    if random.random() < 0.9:
        return _requests(random, requests, names)
    queued = [each for _ in range(random.randint(1, 5)) for each in _requests(random, requests, names)]
    watch = requests.named("watch") if random.random() < 0.2 else []
    return [*watch, (b"MULTI",), *queued, (requests.one_of("EXEC " * 9 + "DISCARD"),)]


def _requests(random: Random, requests: Requests, names: Iterator[str]) -> list[Command]:
    share = random.random()
    if share < 0.12:
        return requests.named(next(names))
    if share < 0.22:
        return requests.named(random.choice(SCRIPT_CALLS))
    if share < 0.25:
        return requests.named(random.choice(("config|set", "config|set", "client|pause", "select")))
    if share < 0.253:
        rewrites = ("BGREWRITEAOF", "CONFIG SET appendonly no; CONFIG SET appendonly yes")
        return [*requests.expand(random.choice(rewrites)), *requests.named("config|set")]
    if share < 0.255:
        return requests.named("debug")
    return [each for _ in range(random.randint(1, 3)) for each in requests.on_data()]
