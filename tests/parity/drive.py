"""Differential fuzzer: sends random commands of one family to Starling and to a real redis-server.

    FAMILY = Family("GET SET ...", mixes=(st.one_of(a_get, a_set),), keys=KEYS)

    def test_strings(drive: Drive) -> None:
        drive(FAMILY)

A mix generates single commands, and a run is about a hundred commands from one mix. The fuzzer compares
replies and keyspace events. After each run it compares the hit, miss and change counters, and each key's
type, expiry, encoding, digest and DUMP payload. It also restores each server's payloads on the other.

STARLING_PARITY_COMMANDS sets the number of commands per family, and STARLING_PARITY_SEED the first seed.
"""

from __future__ import annotations

import os
import re
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from functools import cache
from random import Random
from typing import Any, Protocol

import starling.cluster.commands  # noqa: F401 - fills the table
from starling.cluster.spec.command import COMMANDS, CommandSpec
from starling.cluster.spec.syntax import Argument
from tests.parity import draws as st
from tests.parity.compare import Command, Same, difference, same, some
from tests.parity.event_listener import EventListener
from tests.support.frames import Frame, frames, parse_frame, parse_reply
from tests.support.local import Local
from tests.support.oracle import Oracle

COMMANDS_WANTED = int(os.environ.get("STARLING_PARITY_COMMANDS", "5000"))
FIRST_SEED = int(os.environ.get("STARLING_PARITY_SEED", "0"))
DATA_GROUPS = frozenset(
    [
        "bitmap",
        "generic",
        "geo",
        "hash",
        "hyperloglog",
        "list",
        "pubsub",
        "set",
        "sorted-set",
        "stream",
        "string",
        "transactions",
    ]
)
RUN_COMMANDS_MIN = 60
RUN_COMMANDS_MAX = 140
ATTEMPTS = 8
"""A difference counts only if it shows in every attempt, because some depend on timing: `EXPIRE k 100`
followed by `EXPIRE k 100 GT` differs when a millisecond passes between them.
"""

LONGER_MAX = 4
"""The fuzzer may send this many times the requested commands to cover every option."""

SOON = b"@SOON"
"""The pseudo-command (SOON, key) gives the key a short TTL."""
SOON_MS = 15
LATER = b"@LATER"
"""The pseudo-command (LATER,) waits until those keys have expired. They are not yet deleted."""

QUESTIONS = ("TYPE KEY", "PEXPIRETIME KEY", "OBJECT ENCODING KEY", "DEBUG DIGEST-VALUE KEY", "DUMP KEY")

LOOKS_IN_ANY_ORDER = frozenset([b"SORT", b"SORT_RO", b"SCAN"])
"""Commands that look up keys in hash table order, so their miss counts and expiry order differ by server."""

HITS, MISSES, EXPIRED = b"keyspace_hits", b"keyspace_misses", b"expired_keys"
CHANGES = b"rdb_changes_since_last_save"

NO_OPTIONS: st.Draws[list[Command]] = st.just([])


@dataclass(frozen=True)
class Case:
    """One run: the RESP version, the setup commands, and the commands or multi-client steps to send."""

    protocol: int
    options: Sequence[Any]
    script: Sequence[Any]


class Driven(Protocol):
    """A source of runs for the fuzzer: `Family` for one client, or tests.parity.drive_clients for several."""

    @property
    def covers(self) -> str: ...

    @property
    def untaken(self) -> frozenset[tuple[str, str]]: ...

    def cases(self) -> st.Draws[Case]:
        """Returns a generator of runs."""

    def play(self, oracle: Oracle, case: Case, soon_ms: int, coverage: Coverage | None) -> None:
        """Executes a run on both servers. Raises Differs or TooSlow."""


@dataclass(frozen=True)
class Family:
    """A family of commands to fuzz.

    `covers` lists the commands (a subcommand as "xgroup|create"). Each must succeed with every option and
    fail at least once, except for the pairs in `untaken`. `options` generates the setup commands of a run.
    Malformed commands are added to `mixes` but not to `careful`, where their effects could make Redis's
    replies nondeterministic.
    """

    covers: str
    mixes: tuple[st.Draws[Command], ...]
    keys: Sequence[bytes]
    options: st.Draws[list[Command]] = NO_OPTIONS
    state: Sequence[str] = ()
    same: Same = same
    untaken: frozenset[tuple[str, str]] = frozenset()
    careful: tuple[st.Draws[Command], ...] = ()

    def cases(self) -> st.Draws[Case]:
        """Returns a generator of runs. In one run of 15, some keys expire halfway."""
        names = self.covers.split()
        ends = st.lists(some(SOON, st.sampled_from(list(self.keys))), min_size=1, max_size=3)
        made = []
        strewn = [st.one_of(*[mix] * 11, careless(names, self.keys)) if names else mix for mix in self.mixes]
        for commands in (*strewn, *self.careful):
            run = st.lists(commands, min_size=RUN_COMMANDS_MIN, max_size=RUN_COMMANDS_MAX)
            half = st.lists(commands, min_size=RUN_COMMANDS_MIN // 2, max_size=RUN_COMMANDS_MAX // 2)
            ended = st.tuples(half, ends, st.just([(LATER,)]), half)
            made += [run] * 14 + [ended.map(lambda parts: [each for part in parts for each in part])]
        return st.builds(Case, st.sampled_from([2, 3]), self.options, st.one_of(*made))

    def play(self, oracle: Oracle, case: Case, soon_ms: int, coverage: Coverage | None) -> None:
        """Executes a run on both servers. Raises Differs or TooSlow."""
        Run(oracle, self, case, soon_ms, coverage).play()


@dataclass
class Coverage:
    """Records how many commands were sent, which options succeeded and which commands returned errors."""

    sent: int = 0
    taken: dict[str, set[str]] = field(default_factory=dict)
    refused: set[str] = field(default_factory=set)

    def note(self, command: Command, reply: bytes) -> None:
        self.sent += 1
        name = name_of(command)
        if reply[:1] == b"-":
            self.refused.add(name)
        else:
            self.taken.setdefault(name, set()).update(
                tokens(name).intersection(arg.decode("latin-1").upper() for arg in command)
            )

    def gaps(self, family: Driven) -> list[str]:
        """Returns the family's commands, options and error cases that no run has covered yet."""
        found = []
        for name in family.covers.split():
            if name not in self.taken:
                found.append(f"{name} never succeeds")
            if name not in self.refused and (name, "error") not in family.untaken:
                found.append(f"{name} is never refused")
            missing = tokens(name) - self.taken.get(name, set())
            found += [f"{name} {token}" for token in missing if (name, token) not in family.untaken]
        return found


def specs() -> Iterator[CommandSpec]:
    """Yields every command and subcommand that has a handler."""
    for spec in COMMANDS.values():
        yield from spec.subcommands.values() if spec.handler is None else [spec]


def names_of_data_commands() -> set[str]:
    """Returns the data commands' names in the form of INFO commandstats, such as "xgroup|create"."""
    return {spec.name for spec in specs() if spec.group in DATA_GROUPS}


NEWER_THAN_THE_SERVER = (7, 2)
"""The oracle is Redis 7.0, so it lacks everything declared as added in this version or later."""


def is_newer(version: str) -> bool:
    """Returns whether a Redis version is newer than the oracle."""
    return tuple(int(part) for part in version.split(".")[:2]) >= NEWER_THAN_THE_SERVER


def newer_tokens(spec: CommandSpec) -> frozenset[str]:
    """Returns the command's option tokens that, by its declared history, are newer than the oracle."""
    history = " ".join(text for version, text in spec.history if is_newer(version))
    return frozenset(_tokens(spec.arguments)).intersection(re.findall(r"[\w-]+", history))


@cache
def tokens(name: str) -> frozenset[str]:
    """Returns the literal tokens in a command's syntax that the oracle knows."""
    spec = _spec(name)
    return frozenset() if spec is None else frozenset(_tokens(spec.arguments)) - newer_tokens(spec)


def _spec(name: str) -> CommandSpec | None:
    parent, _, child = name.encode().partition(b"|")
    spec = COMMANDS.get(parent)
    return spec.subcommands.get(child) if spec is not None and child else spec


def _tokens(arguments: Iterable[Argument]) -> Iterator[str]:
    for argument in arguments:
        if argument.token:
            yield argument.token.upper()
        yield from _tokens(argument.children)


@cache
def _is_container(name: bytes) -> bool:
    return name in COMMANDS and bool(COMMANDS[name].subcommands)


def name_of(command: Command) -> str:
    """The declared name of a request's command."""
    name = command[0].lower()
    if len(command) > 1 and _is_container(name):
        name += b"|" + command[1].lower()
    return name.decode("latin-1")


STRAY = (b"0", b"1", b"2", b"-1", b"x", b"", b"1.5", b"9223372036854775808")
WAITS = ("BLOCK", "*")
"""Tokens to leave out of random commands, because they block or generate a time-based id."""


def careless(names: Sequence[str], keys: Sequence[bytes]) -> st.Draws[Command]:
    """Generates a command with random arguments, which are usually wrong in number or value."""

    def made(name: str) -> st.Draws[Command]:
        args = [arg.encode() for arg in sorted(tokens(name)) if arg not in WAITS]
        tail = st.lists(st.sampled_from([*keys, *keys, *STRAY, *args, *args]), max_size=6)
        return tail.map(lambda rest: (*name.upper().encode().split(b"|"), *rest))

    return st.sampled_from(sorted(names)).flatmap(made)


Drive = Callable[[Driven], None]
"""The type of the `drive` fixture."""


def config(**values: Sequence[str]) -> st.Draws[list[Command]]:
    """Generates CONFIG SET commands for all these directives, so that no run inherits another's settings."""
    names = [name.replace("_", "-").encode() for name in values]
    chosen = st.tuples(*(st.sampled_from(each) for each in values.values()))
    return chosen.map(
        lambda picked: [
            (b"CONFIG", b"SET", name, value.encode()) for name, value in zip(names, picked, strict=True)
        ]
    )


def ask(question: str, key: bytes) -> Command:
    """Builds a command from a template such as "LRANGE KEY 0 -1"."""
    return tuple(key if arg == "KEY" else arg.encode() for arg in question.split())


class TooSlow(Exception):
    """The keys with a short TTL expired too early, so the run must be repeated with a longer TTL."""


class Differs(Exception):
    """The two servers disagree. The message shows the commands and both replies."""


def drive(
    oracle: Oracle, family: Driven, commands: int = COMMANDS_WANTED, first_seed: int = FIRST_SEED
) -> Coverage:
    """Executes random runs in RESP2 and RESP3 until `commands` have been sent and every option is covered.

    Raises AssertionError with a minimal run for the first difference, or with the uncovered options.
    """
    coverage = Coverage()
    oracle.raw("DEBUG", "SET-ACTIVE-EXPIRE", "0")
    cases, number = family.cases(), first_seed
    while coverage.sent < commands or (coverage.sent < commands * LONGER_MAX and coverage.gaps(family)):
        case = cases.draw(Random(number))
        if differs(oracle, family, case, coverage):
            raise AssertionError(f"seed {number}: {shortest(oracle, family, case)}")
        number += 1
    oracle.raw("DEBUG", "SET-ACTIVE-EXPIRE", "1")
    assert not coverage.gaps(family), f"seed {first_seed}: {coverage.gaps(family)}"
    return coverage


def differs(oracle: Oracle, family: Driven, case: Case, coverage: Coverage | None = None) -> str:
    """Returns a description of the run's reproducible difference, or "" if there is none."""
    soon_ms, attempt, found = SOON_MS, 0, ""
    while attempt < ATTEMPTS:
        try:
            family.play(oracle, case, soon_ms, coverage)
        except TooSlow:
            soon_ms *= 2
            continue
        except Differs as difference:
            found = str(difference)
        else:
            return ""
        coverage = None
        attempt += 1
    return found


def shortest(oracle: Oracle, family: Driven, case: Case) -> str:
    """Shrinks a failing run by removing commands, and returns the description of its difference."""
    found = differs(oracle, family, case)
    left, size = list(case.script), len(case.script) // 2
    while size:
        at = 0
        while at < len(left):
            less = [*left[:at], *left[at + size :]]
            shown = differs(oracle, family, replace(case, script=less))
            if shown:
                left, found = less, shown
            else:
                at += size
        size //= 2
    return found


class Run:
    """Executes one run on both servers, starting from an empty database."""

    def __init__(
        self, oracle: Oracle, family: Family, case: Case, soon_ms: int, coverage: Coverage | None
    ) -> None:
        self._connection = oracle.connection(case.protocol)
        self._family = family
        self._case = case
        self._local = Local(protocol=case.protocol)
        self._local.options.enable_debug_command = "yes"
        self._events = EventListener(oracle, self._local)
        self._coverage = coverage
        self._soon_ms = soon_ms
        self._end_ms = 0
        self._changes_before = 0
        self._done: list[Command] = []

    def play(self) -> None:
        """Executes the run. Raises Differs or TooSlow."""
        try:
            self._play()
        finally:
            self._events.close()

    def _play(self) -> None:
        script = self._case.script
        self._connection.pipeline([[b"FLUSHALL"], [b"SELECT", b"0"], [b"CONFIG", b"RESETSTAT"]])
        self._changes_before = self._counts()[CHANGES]
        self._pipeline(self._case.options)
        self._done += self._case.options
        self._end_ms = _now_ms() + self._soon_ms
        start = 0
        for at, command in enumerate(script):
            key = drawn_key(command)
            if command[0] == LATER or key is not None:
                self._send(script[start:at])
                start = at + 1
                if key is None:
                    self._wait()
                else:
                    self._draw(command, key)
        self._send(script[start:])
        self._compare_counts()
        self._compare_state()

    def _send(self, commands: Sequence[Command]) -> None:
        self._pipeline(commands, self._coverage)
        self._done += commands

    def _pipeline(self, commands: Sequence[Command], coverage: Coverage | None = None) -> list[bytes]:
        """Sends the commands as a pipeline, compares replies and events, and returns Starling's replies."""
        real = [self._really(command) for command in commands]
        self._local.now_ms = _now_ms()
        theirs = self._connection.pipeline(real)
        ours = [self._local.raw(*command) for command in real]
        if coverage is not None:
            for command, reply in zip(commands, ours, strict=True):
                coverage.note(command, reply)
        if theirs != b"".join(ours):
            end = 0
            for at, (command, mine) in enumerate(zip(commands, ours, strict=True)):
                frame, stop = parse_frame(theirs, end)
                if mine != theirs[end:stop] and not self._family.same(command, parse_reply(mine), frame):
                    history = [*self._done, *commands[: at + 1]]
                    raise Differs(difference(history, self._case.protocol, mine, theirs[end:stop]))
                end = stop
        self._compare_events(commands)
        return ours

    def _counts(self) -> dict[bytes, int]:
        """Returns redis-server's hit, miss, expiry and change counters."""
        lines = [line.partition(b":") for line in self._connection.call(b"INFO", b"all").text.split(b"\r\n")]
        return {name: int(value) for name, _, value in lines if name in (HITS, MISSES, EXPIRED, CHANGES)}

    def _compare_counts(self) -> None:
        theirs, databases = self._counts(), self._local.server.databases
        ours = {
            HITS: sum(each.hits for each in databases),
            MISSES: sum(each.misses for each in databases),
            EXPIRED: sum(each.expired for each in databases),
            CHANGES: self._local.server.dirty,
        }
        theirs[CHANGES] -= self._changes_before
        if LOOKS_IN_ANY_ORDER.intersection(command[0].upper() for command in self._done):
            for counts in (ours, theirs):
                del counts[HITS], counts[MISSES]
        if ours != theirs:
            history = [repr(counts).encode() for counts in (ours, theirs)]
            raise Differs(difference(self._done, self._case.protocol, *history))

    def _compare_events(self, commands: Sequence[Command]) -> None:
        ours, theirs = self._events.take_events()
        if ours == theirs:
            return
        names = {command[0].upper() for command in commands}
        if names & LOOKS_IN_ANY_ORDER and _beside_misses(ours) == _beside_misses(theirs):
            return
        raise Differs(difference([*self._done, *commands], self._case.protocol, ours, theirs))

    def _really(self, command: Command) -> Command:
        if command[0] == SOON:
            return (b"PEXPIREAT", command[1], b"%d" % self._end_ms)
        return command

    def _wait(self) -> None:
        if _now_ms() >= self._end_ms:
            raise TooSlow
        while _now_ms() <= self._end_ms:
            time.sleep(0.001)
        self._done.append((LATER,))

    def _draw(self, command: Command, key: bytes) -> None:
        """Runs a command with a random effect, then restores redis-server's resulting key on both servers."""
        self._local.now_ms = _now_ms()
        ours, theirs = self._local.raw(*command), self._connection.raw(*command)
        if self._coverage is not None:
            self._coverage.note(command, ours)
        self._done.append(command)
        if ours != theirs:
            mine, others = parse_reply(ours), parse_reply(theirs)
            if (mine.kind, len(mine.children)) != (others.kind, len(others.children)) or mine.kind in b"-:_":
                raise Differs(difference(self._done, self._case.protocol, ours, theirs))
        self._compare_events([command])
        self._pipeline([(b"TYPE", key), (b"PEXPIRETIME", key)])
        digest = (b"DEBUG", b"DIGEST-VALUE", key)
        # The encoding depends on the remaining members.
        if self._local.raw(*digest) == self._connection.raw(*digest):
            self._pipeline([(b"OBJECT", b"ENCODING", key)])
        end_ms, payload = (self._connection.call(arg, key).text for arg in (b"PEXPIRETIME", b"DUMP"))
        self._local.raw(b"PEXPIRETIME", key), self._local.raw(b"DUMP", key)
        self._events.take_events()
        if payload not in (b"-1", b""):
            follow = (b"RESTORE", key, end_ms if int(end_ms) > 0 else b"0", payload, b"REPLACE", b"ABSTTL")
            self._pipeline([follow])

    def _compare_state(self) -> None:
        """Compares the keys after a run, and restores each server's DUMP payloads on the other."""
        keys = list(self._family.keys)
        self._pipeline([(b"SELECT", b"0"), (b"DEBUG", b"DIGEST"), (b"DBSIZE",)])
        for question in (*self._family.state, *QUESTIONS):
            self._pipeline([ask(question, key) for key in keys])
        ours = [parse_reply(reply) for reply in self._pipeline([(b"DUMP", key) for key in keys])]
        for key, mine in zip(keys, ours, strict=True):
            if mine.kind == b"$" and mine.text != b"-1":
                self._exchange(key, mine.text)

    def _exchange(self, key: bytes, mine: bytes) -> None:
        theirs = self._connection.call(b"DUMP", key).text
        copy = b"copy of " + key
        replies = (
            self._local.raw(b"RESTORE", copy, 0, theirs),
            self._connection.raw(b"RESTORE", copy, 0, mine),
        )
        if replies != (b"+OK\r\n", b"+OK\r\n"):
            history = [*self._done, (b"RESTORE", copy)]
            raise Differs(difference(history, self._case.protocol, *replies))
        for question in QUESTIONS:
            if mine == theirs or question != "DUMP KEY":
                self._pipeline([ask(question, copy)])


def drawn_key(command: Command) -> bytes | None:
    """Returns the key that a command leaves in a random or tie-dependent state, or None if there is none."""
    name = command[0].upper()
    if name == b"SPOP" and len(command) > 1:
        return command[1]
    args = [arg.upper() for arg in command]
    alike = (name.startswith(b"GEO") and b"COUNT" in args) or (name == b"SORT" and b"BY" in args)
    if not alike:
        return None
    if name == b"GEOSEARCHSTORE":
        return command[1]
    stores = [at for at, arg in enumerate(args[:-1]) if arg in (b"STORE", b"STOREDIST")]
    return command[stores[-1] + 1] if stores else None


def _beside_misses(events: bytes) -> list[Frame]:
    return sorted(frame for frame in frames(events) if not frame.children[2].text.endswith(b":keymiss"))


def _now_ms() -> int:
    return time.time_ns() // 1_000_000
