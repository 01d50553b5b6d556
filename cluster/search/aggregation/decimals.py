"""Arithmetic whose results are those of the decimal numbers that users write.

A reply shows all digits of a double, so the error of binary fractions must not reach it: 0.1 + 0.2 is 0.3.
"""

from __future__ import annotations

import operator
from collections.abc import Callable
from decimal import Context, Decimal, localcontext
from math import ceil, isfinite, log10, ulp
from typing import Any

from starling.cluster.search.aggregation.values import LongInteger, computed
from starling.cluster.search.integers import EXACT_LIMIT

_CONTEXT = Context(prec=100, traps=[])
_OPERATIONS: dict[object, Callable[[Decimal, Decimal], Decimal]] = {
    operator.add: _CONTEXT.add,
    operator.sub: _CONTEXT.subtract,
    operator.mul: _CONTEXT.multiply,
    operator.truediv: _CONTEXT.divide,
}


def in_decimal(function: Callable[[float, float], float], first: float, second: float) -> float:
    """Applies an operator to the shortest decimals that the doubles stand for."""
    result = function(first, second)
    if first % 1 == second % 1 == 0 or function not in _OPERATIONS or not isfinite(result):
        return result
    decimal = float(_OPERATIONS[function](_decimal(first), _decimal(second)))
    # An operand such as 1/3 stands for no decimal. Its binary result may be the exact one, and so shorter.
    return result if result != decimal and len(repr(result)) < len(repr(decimal)) else decimal


def _decimal(number: float) -> Decimal:
    return Decimal(number.exact if type(number) is LongInteger else float.__repr__(number))


class Total:
    """A sum, whose order does not matter. Converting each term to a Decimal would be much slower.

    The doubles add up to `high` + `low`, and long integers to `integers`. The decimals that the doubles stand
    for are at most half of `spacing` away from that.
    """

    __slots__ = ("high", "integers", "low", "spacing")

    def __init__(self, high: float = 0.0, low: float = 0.0, spacing: float = 0.0) -> None:
        self.high, self.low, self.spacing, self.integers = high, low, spacing, 0

    def add(self, number: float) -> None:
        if type(number) is LongInteger:
            self.integers += number.exact
            return
        before = self.high
        high = self.high = before + number
        added = high - before  # This is Knuth's two-sum.
        self.low += (before - (high - added)) + (number - added)
        if number % 1 or abs(number) >= EXACT_LIMIT:
            self.spacing += ulp(number)

    def value(self) -> float:
        """Returns the shortest decimal that the terms can add up to."""
        if not isfinite(self.high + self.low):
            return self.high
        if not self.spacing:
            return self.high if self.high % 1 else computed(int(self.high) + int(self.low) + self.integers)
        total = _CONTEXT.add(_CONTEXT.add(Decimal(self.high), Decimal(self.low)), self.integers)
        short = _CONTEXT.quantize(total, Decimal(f"1e{ceil(log10(self.spacing))}"))
        is_possible = short.is_finite() and abs(float(_CONTEXT.subtract(short, total))) <= self.spacing / 2
        return float(short if is_possible else total)


class Spread:
    """The sums for a sample's standard deviation. They have enough digits to be subtracted."""

    __slots__ = ("count", "squares", "total")

    def __init__(self) -> None:
        self.count, self.total, self.squares = 0, Decimal(), Decimal()

    def add(self, number: float) -> None:
        term = _decimal(number)
        self.count += 1
        self.total, self.squares = _CONTEXT.add(self.total, term), _CONTEXT.fma(term, term, self.squares)

    def piece(self) -> tuple[float | bytes, ...]:
        """Returns the count, the mean and the squared deviations, and then what their doubles leave out."""
        with localcontext(_CONTEXT):
            exact = self.total / self.count, self._deviations()
            rests = (str(each - Decimal(float(each))).encode() for each in exact)
            return self.count, *map(float, exact), *rests

    def merge(self, piece: Any) -> None:
        with localcontext(_CONTEXT):
            count = int(piece[0])
            mean, deviations = (
                Decimal(piece[at]) + sum(Decimal(str(rest, "ascii")) for rest in piece[at + 2 : at + 3])
                for at in (1, 2)
            )
            self.count += count
            self.total += count * mean
            self.squares += deviations + count * mean * mean

    def _deviations(self) -> Decimal:
        return abs(self.squares - self.total * self.total / self.count)

    def deviation(self) -> float:
        with localcontext(_CONTEXT):
            return float((self._deviations() / (self.count - 1)).sqrt()) if self.count > 1 else 0.0
