"""The functions of REDUCE. One object serves all groups, and each group has only a small state for it."""

from __future__ import annotations

import math
from collections.abc import Iterable
from heapq import heappop, heappush
from operator import itemgetter, truediv
from random import Random
from typing import Any, Generic, TypeAlias, TypeVar

from starling.cluster.search.aggregation.decimals import Spread, Total, in_decimal
from starling.cluster.search.aggregation.ordering import sort_key
from starling.cluster.search.aggregation.request import Reduce, unsigned
from starling.cluster.search.aggregation.values import (
    RANK,
    LongInteger,
    Row,
    Value,
    computed,
    identity,
    items_of,
    printable,
    size_of,
    to_number,
)
from starling.cluster.search.budget import BYTES_PER_WORK, Budget
from starling.cluster.search.steps import Steps, sorted_in_steps
from starling.cluster.spec.errors import CommandError

_S = TypeVar("_S")

MAX_SAMPLE = 1000
_DRAW_BYTES = 128
_TOTAL_BYTES, _SPREAD_BYTES = 128, 256


class Reducer(Generic[_S]):
    """A group's state is None at first. `names` has the properties that add() reads."""

    arguments = range(1, 2)
    empty: Value = 0.0
    """The result for a state that is still None."""

    def __init__(self, args: list[bytes], budget: Budget, rng: Random) -> None:
        self.names = args[:1]
        self._budget = budget
        self._rng = rng
        self._configure(args[1:])

    def _configure(self, args: list[bytes]) -> None:
        """Takes the arguments after the property."""

    def add(self, state: _S | None, row: Row, /) -> _S | None:
        """Returns the next state. Most reducers skip whatever is not a number. That includes NaN, which an
        earlier GROUPBY gives for a group without numbers.
        """
        number = to_number(row.get(self.names[0]))
        return state if number is None or number != number else self._add_number(state, computed(number))

    def _add_number(self, state: _S | None, number: float) -> _S:
        raise NotImplementedError

    def pieces(self, state: _S) -> Iterable[Any]:
        """Splits a shard's state, which is not None, into small values for merge()."""
        return (state,)

    def merge(self, state: _S | None, piece: Any) -> _S:
        """Returns the next state, like add()."""
        return self._add_number(state, computed(piece))

    def finish(self, state: _S) -> Steps[Value]:
        yield from ()
        result: Value = self._result(state)
        return result

    def _result(self, state: _S) -> Any:
        return state


AnyReducer: TypeAlias = Reducer[Any]


class _Sum(Reducer[Total]):
    def _add_number(self, state: Total | None, number: float) -> Total:
        if state is None:
            self._budget.hold(_TOTAL_BYTES)
            state = Total()
        state.add(number)
        return state

    def pieces(self, state: Total) -> Iterable[Any]:
        return (state.value(),)

    def _result(self, state: Total) -> float:
        return state.value()


class _Count(Reducer[float]):
    arguments = range(1)

    def _add_number(self, state: float | None, number: float) -> float:
        return (state or 0.0) + number

    def add(self, state: float | None, _row: Row) -> float:
        return (state or 0.0) + 1


class _Min(Reducer[float]):
    empty = math.nan

    def _add_number(self, state: float | None, number: float) -> float:
        return state if state is not None and state < number else number


class _Max(Reducer[float]):
    empty = math.nan

    def _add_number(self, state: float | None, number: float) -> float:
        return state if state is not None and state > number else number


class _Average(Reducer[tuple[Total, float]]):
    empty = math.nan

    def _add_number(self, state: tuple[Total, float] | None, number: float) -> tuple[Total, float]:
        return self.merge(state, (number, 1))

    def pieces(self, state: tuple[Total, float]) -> Iterable[Any]:
        return ((state[0].value(), state[1]),)

    def merge(self, state: tuple[Total, float] | None, piece: Any) -> tuple[Total, float]:
        if state is None:
            self._budget.hold(_TOTAL_BYTES)
            state = Total(), 0
        state[0].add(piece[0])
        return state[0], state[1] + piece[1]

    def _result(self, state: tuple[Total, float]) -> float:
        total, count = state[0].value(), int(state[1])
        if type(total) is LongInteger and not total.exact % count:
            return computed(total.exact // count)
        return in_decimal(truediv, total, float(count))


class _Deviation(Reducer[Spread]):
    def _add_number(self, state: Spread | None, number: float) -> Spread:
        state = state or self._new_state()
        state.add(number)
        return state

    def _new_state(self) -> Spread:
        self._budget.hold(_SPREAD_BYTES)
        return Spread()

    def pieces(self, state: Spread) -> Iterable[Any]:
        return (state.piece(),)

    def merge(self, state: Spread | None, piece: Any) -> Spread:
        state = state or self._new_state()
        state.merge(piece)
        return state

    def _result(self, state: Spread) -> float:
        return state.deviation()


class _Quantile(Reducer[list[float]]):
    """It is exact, so it has no use for the third argument, a resolution."""

    arguments = range(2, 4)
    empty = math.nan

    def _configure(self, args: list[bytes]) -> None:
        fraction = to_number(args[0])
        if fraction is None or not 0 <= fraction <= 1:
            raise CommandError("Percentage must be between 0.0 and 1.0")
        self._fraction = fraction

    def _add_number(self, state: list[float] | None, number: float) -> list[float]:
        self._budget.hold(size_of(number))
        state = state or []
        state.append(number)
        return state

    def pieces(self, state: list[float]) -> list[float]:
        return state

    def finish(self, state: list[float]) -> Steps[Value]:
        self._budget.work += len(state)
        numbers = yield from sorted_in_steps(state)
        return computed(numbers[max(0, math.ceil(self._fraction * len(numbers)) - 1)])


class _Distinct(Reducer[Any]):
    """The state has the RANK of each value's first row."""

    def add(self, state: Any, row: Row) -> Any:
        state, value = state or {}, identity(row.get(self.names[0]))
        size_bytes = size_of(value)
        self._budget.work += size_bytes // BYTES_PER_WORK
        if value is not None and value not in state:
            self._budget.hold(size_bytes)
            state[value] = row.get(RANK)
        return state

    def pieces(self, state: Any) -> Any:
        return state

    def merge(self, state: Any, piece: Any) -> Any:
        return self.add(state, {self.names[0]: piece})

    def _result(self, state: Any) -> Any:
        return float(len(state))


class _List(_Distinct):
    empty = items_of(())

    def pieces(self, state: Any) -> Any:
        return state.items()

    def merge(self, state: Any, piece: Any) -> Any:
        state, value, rank = state or {}, identity(piece[0]), piece[1]
        if value not in state:
            self._budget.hold(size_of(piece))
        if value not in state or rank < state[value][0]:
            state[value] = rank, value  # An equal value can be shown differently.
        return state

    def finish(self, state: Any) -> Steps[Value]:
        values, size_bytes = state, 0
        if next(iter(state.values()), None):  # It was merged.
            ranked = yield from sorted_in_steps([*state.values()])
            values = map(itemgetter(1), ranked)
        items = []
        for value in values:
            items.append(value)
            size_bytes += size_of(value)
            if self._budget.should_yield(1):
                yield
        return items_of(items, size_bytes)


class _First(Reducer[Any]):
    arguments = range(1, 5)
    empty = None

    def _configure(self, args: list[bytes]) -> None:
        if args and (len(args) < 2 or args[0].upper() != b"BY"):
            raise _unknown(args[0], 1, "FIRST_VALUE")
        direction = args[2].upper() if args[2:] else b"ASC"
        if direction not in (b"ASC", b"DESC"):
            raise _unknown(args[2], 3, "FIRST_VALUE")
        self.names += args[1:2]
        self._is_descending = direction == b"DESC"

    def add(self, state: Any, row: Row) -> Any:
        if self.names[1:] and self.names[0] not in row:
            return state
        key: tuple[Any, ...] = sort_key(row, self.names[1], self._is_descending) if self.names[1:] else ()
        key += (row.get(RANK),)
        if state and not key < state[1]:
            return state
        value, by = row.get(self.names[0]), row.get(self.names[1], math.nan) if self.names[1:] else None
        size_bytes = size_of(value) + size_of(by)
        self._budget.hold(size_bytes - (state[2] if state else 0))
        return value, key, size_bytes, by

    def pieces(self, state: Any) -> Any:
        return [(state[1][-1], state[0], state[3])]

    def merge(self, state: Any, piece: Any) -> Any:
        return self.add(state, dict(zip([RANK, *self.names], piece, strict=False)))

    def _result(self, state: Any) -> Any:
        return state[0]


class _Sample(Reducer[Any]):
    """Keeps a heap of the values that drew the highest random numbers, so that samples can be merged."""

    arguments = range(2, 3)
    empty = items_of(())

    def _configure(self, args: list[bytes]) -> None:
        size = unsigned(args[0])
        if size is None:
            raise CommandError("Bad arguments for <sample size>: Could not convert argument to expected type")
        if size > MAX_SAMPLE:
            raise CommandError("Sample size too large")
        self._size, self._seen = size, 0

    def add(self, state: Any, row: Row) -> Any:
        value = row.get(self.names[0])
        return state if value is None else self.merge(state, (self._rng.random(), row.get(RANK), value))

    def pieces(self, state: Any) -> Any:
        return [(draw, rank, value) for draw, rank, _, value in state]

    def merge(self, state: Any, piece: Any) -> Any:
        state, (draw, rank, value) = state or [], piece
        self._seen += 1
        heappush(state, (draw, rank, self._seen, value))
        if len(state) > self._size:
            self._budget.free(_DRAW_BYTES + size_of(heappop(state)[3]))
        self._budget.hold(_DRAW_BYTES + size_of(value))
        return state

    def _result(self, state: Any) -> Any:
        self._budget.work += len(state)
        return items_of([each[3] for each in sorted(state, key=itemgetter(1, 2))])


_REDUCERS: dict[str, type[AnyReducer]] = {
    "COUNT": _Count,
    "COUNT_DISTINCT": _Distinct,
    "COUNT_DISTINCTISH": _Distinct,
    "SUM": _Sum,
    "MIN": _Min,
    "MAX": _Max,
    "AVG": _Average,
    "STDDEV": _Deviation,
    "QUANTILE": _Quantile,
    "TOLIST": _List,
    "FIRST_VALUE": _First,
    "RANDOM_SAMPLE": _Sample,
}


def _unknown(argument: bytes, position: int, function: str) -> CommandError:
    return CommandError(f"Unknown argument `{printable(argument)}` at position {position} for {function}")


def make_reducer(reduce: Reduce, budget: Budget, rng: Random) -> AnyReducer:
    function, args = printable(reduce.function), reduce.args
    kind = _REDUCERS.get(function.upper())
    if kind is None:
        raise CommandError(f"No such reducer: {function}")
    if len(args) < kind.arguments[0]:
        raise CommandError(f"Missing arguments for {function}")
    if len(args) > (most := kind.arguments[-1]):
        raise _unknown(args[most], most, function) if most else CommandError("Count accepts 0 values only")
    return kind(args, budget, rng)
