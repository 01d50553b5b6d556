"""Checks client histories of registers, counters, locks and append-only lists for linearizability.

This is the search of Wing and Gong with Lowe's memoization, key by key. An operation takes effect at one
moment between its call and its return; the search looks for an order of such moments that explains every
reply. An operation whose outcome is unknown (no reply, or an error that says so) may take effect at any time
after its call, or never.

Sources: Wing and Gong, Testing and verifying concurrent objects (1993); Lowe, Testing for linearizability.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum
from typing import Final


class Kind(StrEnum):
    WRITE = "write"
    READ = "read"
    DELETE = "delete"
    INCREMENT = "increment"
    ACQUIRE = "acquire"
    """Acquires a lock with SET NX."""
    RELEASE = "release"
    """Releases a lock: it deletes the key only if it still holds the client's value."""
    APPEND = "append"
    READ_LIST = "read-list"


READS: Final = (Kind.READ, Kind.READ_LIST)
NEVER_US: Final = 1 << 62

_IMPOSSIBLE: Final = "\0impossible"
_UNOBSERVED: Final = "\0unobserved"


@dataclass(slots=True)
class Operation:
    """One client operation in a history. Failed operations that certainly changed nothing are not recorded.

    - `value` is the value written, compared or read, or None for a missing key. Written values are unique.
    - For a Redis list that was read, `value` has the elements joined by spaces.
    - `result` is the integer reply. For ACQUIRE, it is 1 if the client got the lock.
    - `returned_us` is NEVER_US if the outcome is unknown.
    - `node` is the last node that the operation was sent to.
    """

    client: int
    kind: Kind
    key: str
    value: str | None
    called_us: int
    returned_us: int = NEVER_US
    result: int | None = None
    node: str = ""

    @property
    def summary(self) -> str:
        """The operation formatted without its timestamps."""
        value = "" if self.value is None and self.kind not in READS else f" {self.value}"
        result = "" if self.result is None else f" -> {self.result}"
        return f"{self.kind} {self.key}{value}{result}" + (f" at {self.node}" if self.node else "")

    def __str__(self) -> str:
        ends = "?" if self.returned_us == NEVER_US else str(self.returned_us)
        return f"{self.called_us}..{ends} client {self.client}: {self.summary}"


class PipelinedOperation(Operation):
    """Although a client's pipelined operations overlap in time, those that succeed must take effect in the
    order in which the history lists them.
    """

    __slots__ = ()


def by_key(operations: Iterable[Operation]) -> dict[str, list[Operation]]:
    """Groups the operations by key, each group sorted by call time."""
    found: dict[str, list[Operation]] = {}
    for operation in sorted(operations, key=lambda each: each.called_us):
        found.setdefault(operation.key, []).append(operation)
    return found


def is_linearizable(operations: Sequence[Operation]) -> bool:
    """Returns whether the operations on one key are linearizable. The key does not exist initially."""
    return first_violation(operations) is None


def first_violation(operations: Sequence[Operation]) -> Operation | None:
    """Returns None if the operations on one key are linearizable.

    Otherwise returns the earliest operation whose reply no valid ordering of the operations can explain.
    """
    return _Search(operations).run()


def wrong_keys(operations: Iterable[Operation]) -> dict[str, list[Operation]]:
    """Returns the history of each key that is not linearizable."""
    return {key: each for key, each in by_key(operations).items() if not is_linearizable(each)}


class _Search:
    """A depth-first search for an order of one key's operations that explains all their replies.

    A search state consists of the key's value and two bit sets that mark the operations applied so far. One
    set is for operations that got a reply, the other for those with an unknown outcome.

    For a Redis list, the state stores only the length. The clients only append, so the content at any moment
    must be a prefix of the longest LRANGE reply.
    """

    def __init__(self, operations: Sequence[Operation]) -> None:
        ordered = sorted(operations, key=lambda each: each.called_us)
        self._known = [each for each in ordered if each.returned_us != NEVER_US]
        reads = ((each.value or "").split() for each in self._known if each.kind == Kind.READ_LIST)
        self._longest: list[str] = max(reads, key=len, default=[])
        observed = {each.value for each in ordered if each.kind in (Kind.READ, Kind.RELEASE)}
        observed |= {None, *self._longest}
        # Values that no client read are interchangeable. Merging them keeps the search small.
        self._unknown = [
            each if each.value in observed else replace(each, value=_UNOBSERVED)
            for each in ordered
            if each.returned_us == NEVER_US and each.kind not in READS
        ]

    def run(self) -> Operation | None:
        everything = (1 << len(self._known)) - 1
        seen: dict[tuple[int, str | None], list[int]] = {}
        # Explore states that used fewer unknown operations first: they can reach every state the others can.
        states: list[tuple[int, int, str | None]] = [(0, 0, None)]
        furthest = 0
        while states:
            postponed: list[tuple[int, int, str | None]] = []
            while states:
                done, used, value = states.pop()
                if done == everything:
                    return None
                before = seen.setdefault((done, value), [])
                if any(other & used == other for other in before):
                    continue
                before.append(used)
                furthest = max(furthest, _lowest_clear_bit(done))
                for state in self._successors(done, used, value):
                    (states if state[1] == used else postponed).append(state)
            states = postponed
        return self._known[furthest]

    def _successors(self, done: int, used: int, value: str | None) -> Iterator[tuple[int, int, str | None]]:
        # An operation called after the earliest pending return must take effect after that operation.
        horizon_us = NEVER_US
        pipelining: set[int] = set()
        for index in range(_lowest_clear_bit(done), len(self._known)):
            each = self._known[index]
            if each.called_us > horizon_us:
                break
            if not done >> index & 1:
                horizon_us = min(horizon_us, each.returned_us)
                if isinstance(each, PipelinedOperation):
                    if each.client in pipelining:
                        continue
                    pipelining.add(each.client)
                if (after := self._apply(each, value)) != _IMPOSSIBLE:
                    yield done | 1 << index, used, after
        tried: set[tuple[str, str | None]] = set()
        for index, each in enumerate(self._unknown):
            if each.called_us > horizon_us:
                break
            if not used >> index & 1 and (each.kind, each.value) not in tried:
                tried.add((each.kind, each.value))
                if (after := self._apply(each, value)) not in (_IMPOSSIBLE, value):
                    yield done, used | 1 << index, after

    def _apply(self, operation: Operation, value: str | None) -> str | None:
        """Applies an operation to a key that holds `value`, and returns the new value.

        Returns the marker _IMPOSSIBLE if the reply that the client recorded could not have come from that
        value.
        """
        kind = operation.kind
        if kind == Kind.WRITE:
            return operation.value
        if kind == Kind.READ:
            return value if operation.value == value else _IMPOSSIBLE
        if kind == Kind.READ_LIST:
            elements = (operation.value or "").split()
            fits = len(elements) == int(value or 0) and elements == self._longest[: len(elements)]
            return value if fits else _IMPOSSIBLE
        after: str | None
        if kind == Kind.DELETE:
            result, after = int(value is not None), None
        elif kind == Kind.ACQUIRE:
            result, after = (1, operation.value) if value is None else (0, value)
        elif kind == Kind.RELEASE:
            result, after = (1, None) if value == operation.value else (0, value)
        else:
            result = int(value or 0) + 1
            after = str(result)
            if kind == Kind.APPEND and self._longest[result - 1 : result] not in ([], [operation.value]):
                return _IMPOSSIBLE
        return after if operation.result in (None, result) else _IMPOSSIBLE


def _lowest_clear_bit(bits: int) -> int:
    return (~bits & (bits + 1)).bit_length() - 1


@dataclass(frozen=True, slots=True)
class Appends:
    """The result of comparing the unique values that clients pushed to Redis lists with the lists' final
    contents.

    `lost` values were acknowledged but are missing, `doubled` values appear more than once, and `invented`
    values were never pushed by any client.
    """

    acknowledged: int
    lost: tuple[str, ...]
    doubled: tuple[str, ...]
    invented: tuple[str, ...]


def check_appends(operations: Iterable[Operation], final: dict[str, list[str]]) -> Appends:
    """Returns the values that were lost, duplicated or never written, by comparing the clients' RPUSH
    operations with `final`, the last contents of each list.
    """
    appends = [each for each in operations if each.kind == Kind.APPEND]
    tried = {(each.key, each.value) for each in appends}
    acknowledged = [each for each in appends if each.returned_us != NEVER_US]
    counts = Counter((key, value) for key, values in final.items() for value in values)
    return Appends(
        len(acknowledged),
        tuple(f"{each.key} {each.value}" for each in acknowledged if not counts[each.key, each.value or ""]),
        tuple(f"{key} {value}" for (key, value), count in counts.items() if count > 1),
        tuple(f"{key} {value}" for key, value in counts if (key, value) not in tried),
    )
