"""Differential fuzzer: sends the same random commands to Starling and to a real redis-server.

That is Redis 7.4 if `make peers` has installed it, followed by a short run against Redis 7.0.

Each test fuzzes one `Family`, a group of related commands that a module of families/ defines:

    FAMILY = Family("GET SET ...", mixes=(st.one_of(a_get, a_set),), keys=KEYS)

    def test_strings(drive: Drive) -> None:
        drive(FAMILY)

A "mix" is a random generator of single commands, and a test case is about a hundred commands from one mix.
The fuzzer compares replies and keyspace events. After each case it compares the hit, miss and change
counters, and each key's type, expiry, encoding, digest and DUMP payload. It also restores each server's
payloads on the other. It leaves out the cases in tests.parity.corrections.

STARLING_PARITY_COMMANDS sets the number of commands per family, and STARLING_PARITY_SEED the first seed.
"""

from __future__ import annotations

import os
import re
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import nullcontext
from dataclasses import dataclass, field, replace
from functools import cache
from random import Random
from typing import Any, Protocol

import starling.cluster.commands  # noqa: F401 - fills the table
from starling.cluster.spec.command import COMMANDS, CommandSpec
from starling.cluster.spec.syntax import Argument
from starling.cluster.store.values.list import List
from starling.cluster.store.values.set import Set
from tests.parity import corrections
from tests.parity import draws as st
from tests.parity.compare import Command, Same, difference, same, some
from tests.parity.event_listener import EventListener
from tests.support.frames import Frame, frames, parse_frame, parse_reply
from tests.support.local import Local
from tests.support.oracle import Oracle

COMMANDS_WANTED = int(os.environ.get("STARLING_PARITY_COMMANDS", "2000"))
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
"""The number of times a failing test case is played. A mismatch with redis-server counts only if it shows
every time, because some mismatches are due to timing. For example, after `EXPIRE k 100`, the reply to `EXPIRE
k 100 GT` depends on whether a millisecond has passed.
"""

LONGER_MAX = 10
"""If some command options are still untested after the requested number of commands, the fuzzer continues up
to this multiple of that number.
"""

SOON = b"@SOON"
"""A marker in a fuzzed command sequence: (SOON, key) is sent as a PEXPIREAT that gives the key a short
TTL.
"""
SOON_MS = 15
LATER = b"@LATER"
"""A marker in a fuzzed command sequence: at (LATER,) the fuzzer sleeps until the short TTLs set by SOON
markers have passed. Active expiry is off, so those keys are then expired but not yet deleted.
"""

QUESTIONS = ("TYPE KEY", "PEXPIRETIME KEY", "OBJECT ENCODING KEY", "DEBUG DIGEST-VALUE KEY", "DUMP KEY")

LOOKS_IN_ANY_ORDER = frozenset([b"SORT", b"SORT_RO", b"SCAN"])
"""Commands that look up keys in hash table order. Starling and redis-server order keys differently, so they
may count different misses and delete expired keys in a different order.
"""

HITS, MISSES, EXPIRED = b"keyspace_hits", b"keyspace_misses", b"expired_keys"
CHANGES = b"rdb_changes_since_last_save"

NO_OPTIONS: st.Draws[list[Command]] = st.just([])


@dataclass(frozen=True)
class Case:
    """One fuzz test case: the RESP version, the setup commands (`options`), and the random commands to send
    (`script`).
    """

    protocol: int
    options: Sequence[Any]
    script: Sequence[Any]


class Driven(Protocol):
    """The interface through which the fuzzer generates and executes test cases. `Family` implements it for
    one client, and `MultiClientFamily` for several.
    """

    @property
    def covers(self) -> str: ...

    @property
    def untaken(self) -> frozenset[tuple[str, str]]: ...

    def cases(self) -> st.Draws[Case]:
        """Returns a random generator of test cases, each a sequence of commands."""

    def play(self, oracle: Oracle, case: Case, soon_ms: int, coverage: Coverage | None) -> None:
        """Sends a test case's commands to Starling and to redis-server. Raises Differs if they disagree, or
        TooSlow if keys with a short TTL expired too early.
        """


@dataclass(frozen=True)
class Family:
    """A group of related commands to fuzz together, such as the string commands.

    - `covers` names the commands (a subcommand as "xgroup|create"). Each must fail at least once, and succeed
      with every option. `untaken` lists the (command, option) pairs that are exempt.
    - `options` generates the setup commands of a test case.
    - `mixes` holds random command generators. The fuzzer adds malformed commands to their output.
    - `careful` holds generators to which it adds none, because that could make Redis's replies
      nondeterministic.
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
        """Returns a random generator of test cases, each a sequence of commands. In one case out of 15, some
        keys expire halfway through.
        """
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
        """Sends a test case's commands to Starling and to redis-server. Raises Differs if they disagree, or
        TooSlow if keys with a short TTL expired too early.
        """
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
        """Returns one message for each coverage gap so far: a command that has never succeeded or never
        failed, or an option that no successful command has used.
        """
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
    """Yields the declaration of every command, with a container such as CONFIG replaced by its
    subcommands.
    """
    for spec in COMMANDS.values():
        yield from spec.subcommands.values() if spec.handler is None else [spec]


def names_of_data_commands() -> set[str]:
    """Returns the names of the data type, key, Pub/Sub and transaction commands, spelled as in INFO
    commandstats (such as "xgroup|create").
    """
    return {spec.name for spec in specs() if spec.group in DATA_GROUPS}


NEWER_THAN_THE_SERVER = (7, 2)
"""The first Redis version whose commands and options the families need not cover, because they must also run
against Redis 7.0.
"""


def is_newer(version: str) -> bool:
    """Returns whether a Redis version, such as "7.2.0", is newer than the redis-server 7.0 that the tests
    compare with.
    """
    return tuple(int(part) for part in version.split(".")[:2]) >= NEWER_THAN_THE_SERVER


def newer_tokens(spec: CommandSpec) -> frozenset[str]:
    """Returns the command's option keywords that were added after Redis 7.0, according to its COMMAND DOCS
    history.
    """
    history = " ".join(text for version, text in spec.history if is_newer(version))
    return frozenset(_tokens(spec.arguments)).intersection(re.findall(r"[\w-]+", history))


@cache
def tokens(name: str) -> frozenset[str]:
    """Returns the option keywords of the named command, such as NX and EX for SET, without those added after
    Redis 7.0.
    """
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
    """Returns a request's command name in lowercase, including any subcommand, such as "get" or
    "xgroup|create".
    """
    name = command[0].lower()
    if len(command) > 1 and _is_container(name):
        name += b"|" + command[1].lower()
    return name.decode("latin-1")


STRAY = (b"0", b"1", b"2", b"-1", b"x", b"", b"1.5", b"9223372036854775808")
WAITS = ("BLOCK", "*")
"""Keywords that randomly assembled commands must not use: BLOCK would block the client, and XADD's "*"
generates a time-based ID.
"""


def careless(names: Sequence[str], keys: Sequence[bytes]) -> st.Draws[Command]:
    """Generates a command with random arguments, which are usually wrong in number or value."""

    def made(name: str) -> st.Draws[Command]:
        args = [arg.encode() for arg in sorted(tokens(name)) if arg not in WAITS]
        tail = st.lists(st.sampled_from([*keys, *keys, *STRAY, *args, *args]), max_size=6)
        return tail.map(lambda rest: (*name.upper().encode().split(b"|"), *rest))

    return st.sampled_from(sorted(names)).flatmap(made)


Drive = Callable[..., None]
"""The type of the `drive` pytest fixture: a function that fuzzes a group of commands against redis-server. An
optional second group replaces the first for Redis 7.0.
"""


def config(**values: Sequence[str]) -> st.Draws[list[Command]]:
    """Returns a random generator of CONFIG SET commands. Each keyword argument names a directive and lists
    the values to choose from.

    Every directive is set each time, so that no test case inherits another's settings.
    """
    names = [name.replace("_", "-").encode() for name in values]
    chosen = st.tuples(*(st.sampled_from(each) for each in values.values()))
    return chosen.map(
        lambda picked: [
            (b"CONFIG", b"SET", name, value.encode()) for name, value in zip(names, picked, strict=True)
        ]
    )


def ask(question: str, key: bytes) -> Command:
    """Builds a command from a template such as "LRANGE KEY 0 -1", replacing KEY with `key`."""
    return tuple(key if arg == "KEY" else arg.encode() for arg in question.split())


class TooSlow(Exception):
    """Raised when keys with a short TTL expire before the test case has reached the point where it waits for
    them. The fuzzer then repeats the case with a longer TTL.
    """


class Corrected(Exception):
    """Raised when Starling refuses a request that Redis should have refused. The test case ends there."""


class Differs(Exception):
    """Raised when Starling and redis-server disagree. The message shows the commands sent and both
    replies.
    """


def drive(
    oracle: Oracle, family: Driven, commands: int = COMMANDS_WANTED, *, needs_coverage: bool = True
) -> Coverage:
    """Sends random command sequences to Starling and redis-server, in RESP2 and RESP3, until at least
    `commands` commands have been sent and, with `needs_coverage`, every command option has been used.

    Raises AssertionError with a minimized sequence at the first mismatch, or with the options that were never
    used.
    """
    coverage = Coverage()
    oracle.raw("DEBUG", "SET-ACTIVE-EXPIRE", "0")
    cases, number = family.cases(), FIRST_SEED
    commands_max = commands * LONGER_MAX if needs_coverage else commands
    while coverage.sent < commands or (coverage.sent < commands_max and coverage.gaps(family)):
        case = cases.draw(Random(number))
        if differs(oracle, family, case, coverage):
            raise AssertionError(f"seed {number}: {shortest(oracle, family, case)}")
        number += 1
    oracle.raw("DEBUG", "SET-ACTIVE-EXPIRE", "1")
    assert not (needs_coverage and coverage.gaps(family)), f"seed {FIRST_SEED}: {coverage.gaps(family)}"
    return coverage


def differs(oracle: Oracle, family: Driven, case: Case, coverage: Coverage | None = None) -> str:
    """Plays a test case on Starling and redis-server. Returns a description of the mismatch if it recurs in
    every retry, and otherwise "".
    """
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
    """Minimizes a failing test case by removing commands for as long as it still fails, and returns the
    description of the mismatch.
    """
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
    """One execution of a fuzz test case on Starling and on redis-server, both starting from an empty
    database.
    """

    def __init__(
        self, oracle: Oracle, family: Family, case: Case, soon_ms: int, coverage: Coverage | None
    ) -> None:
        self._connection = oracle.connection(case.protocol)
        self._family = family
        self._case = case
        self._local = Local(protocol=case.protocol)
        self._local.options.enable_debug_command = "yes"
        self._is_redis_7_0 = oracle.is_redis_7_0
        self._local.options.rdb_format = "auto" if oracle.is_redis_7_0 else "redis-7.4"
        self._has_split_errors = False
        self._events = EventListener(oracle, self._local)
        self._coverage = coverage
        self._soon_ms = soon_ms
        self._end_ms = 0
        self._changes_before = 0
        self._done: list[Command] = []

    def play(self) -> None:
        """Sends the test case's commands to Starling and to redis-server. Raises Differs if they disagree, or
        TooSlow if keys with a short TTL expired too early.
        """
        try:
            with corrections.digests_of_redis_7_0() if self._is_redis_7_0 else nullcontext():
                self._play()
        except Corrected:
            pass
        finally:
            self._events.close()

    def _play(self) -> None:
        select = corrections.for_redis7 if self._is_redis_7_0 else corrections.for_redis_7_4
        script = list(select(self._case.script))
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
        """Sends the commands to Starling and to redis-server, and returns Starling's replies. Raises Differs
        if the replies or keyspace events differ.
        """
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
                if not self._is_redis_7_0 and _is_split_error(mine, theirs[end : end + len(mine)]):
                    self._has_split_errors, end = True, end + len(mine)
                    continue
                frame, stop = parse_frame(theirs, end)
                if mine.startswith(corrections.NO_DATABASE):
                    raise Corrected
                if self._is_redis_7_0 and mine.startswith(corrections.CORRECTED_ERRORS):
                    raise Corrected
                if mine != theirs[end:stop] and not self._same(command, parse_reply(mine), frame):
                    history = [*self._done, *commands[: at + 1]]
                    raise Differs(difference(history, self._case.protocol, mine, theirs[end:stop]))
                end = stop
        self._compare_events(commands)
        return ours

    def _same(self, command: Command, ours: Frame, theirs: Frame) -> bool:
        args = tuple(map(bytes.upper, command))
        if args[:2] == (b"OBJECT", b"ENCODING") and b"listpack" in (ours.text, theirs.text):
            # Redis 7.0 has no such lists and sets, and in Redis 7.4 their history counts too.
            entry = self._local.server.databases[self._local.session.database].peek(command[2])
            if entry is not None and isinstance(entry.value, List | Set):
                return {ours.text, theirs.text} <= {b"listpack", b"quicklist", b"hashtable", b"intset"}
        if self._is_redis_7_0:
            ours, theirs = (corrections.as_in_redis_7_0(command, each) for each in (ours, theirs))
        elif args == (b"INFO", b"ERRORSTATS") and self._has_split_errors:
            return True
        else:
            theirs = corrections.with_kept_wording(theirs)
        return self._family.same(command, ours, theirs)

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
        names = {command[0].upper() for command in self._done}
        if self._is_redis_7_0 and b"XREADGROUP" in names:  # It counts a read of pending entries as a change.
            del ours[CHANGES], theirs[CHANGES]
        if names & LOOKS_IN_ANY_ORDER:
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
        """Runs a command with a random effect on `key`, such as SPOP, on both servers. Then it overwrites the
        key on both with redis-server's result, so that their data stays identical.
        """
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
        """Checks that Starling and redis-server hold the same keys and values at the end of a test case, and
        that each can RESTORE the other's DUMP payloads.
        """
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
    """Returns the key to which a command writes a nondeterministic result, or None. Examples are SPOP's key
    and the destination of a SORT BY whose weights may tie.
    """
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


def _is_split_error(ours: bytes, theirs: bytes) -> bool:
    """Whether `theirs` is our error with line breaks in it, as Redis 7.4 sends for a script's own error."""
    return ours[:1] == b"-" and ours != theirs and ours[:-2] == re.sub(rb"[\r\n]", b" ", theirs[:-2])


def _beside_misses(events: bytes) -> list[Frame]:
    return sorted(frame for frame in frames(events) if not frame.children[2].text.endswith(b":keymiss"))


def _now_ms() -> int:
    return time.time_ns() // 1_000_000
