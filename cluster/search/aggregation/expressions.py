"""Compiles an expression of APPLY or FILTER to a function of a row.

A chain of operators is evaluated in a loop, so only parentheses, calls, prefixes and powers count as nesting.
"""

from __future__ import annotations

import math
import operator
import re
from collections.abc import Callable
from functools import partial
from typing import Any, TypeAlias

from starling.cluster.search.aggregation.decimals import in_decimal
from starling.cluster.search.aggregation.functions import FUNCTIONS
from starling.cluster.search.aggregation.values import (
    LongInteger,
    Row,
    Value,
    comparable,
    computed,
    exact_of,
    printable,
    size_of,
    to_number,
)
from starling.cluster.search.budget import Budget
from starling.cluster.search.integers import exact_number
from starling.cluster.search.steps import Steps
from starling.cluster.spec.errors import CommandError

MAX_NESTING = 32

Expression: TypeAlias = Callable[[Row], Value]
_Operator: TypeAlias = Callable[[Value, Value], float]

_TOKEN = re.compile(
    rb"""\s*+(?: (?P<number> (?:\d+\.?\d*|\.\d+)(?:[eE][-+]?\d+)? | inf\b )
    | (?P<property> @(?:[\w\x80-\xff]|\\.)++ ) | (?P<symbol> [A-Za-z_]\w* )
    | (?P<string> "(?:[^"\\]|\\.)*+" | '(?:[^'\\]|\\.)*+' ) | (?P<other> [<>=!]= | && | \|\| | . | \Z ) )""",
    re.VERBOSE | re.DOTALL,
)
_ESCAPE = re.compile(rb"\\([\s!-/:-@\[-`{-~])")


class _NoValue(CommandError):
    """The row lacks a property, which only exists() tolerates."""


def _arithmetic(function: Callable[[float, float], float], left: Value, right: Value) -> float:
    first, second = to_number(left), to_number(right)
    if first is None or second is None:
        raise CommandError("Could not convert value to a number")
    try:
        if (type(first) is LongInteger or type(second) is LongInteger) and _are_integers(first, second):
            return computed(function(int(exact_of(first)), int(exact_of(second))))
        return in_decimal(function, first, second)
    except (ArithmeticError, ValueError):
        return math.nan


def _are_integers(first: float, second: float) -> bool:
    """The bound keeps a product within the range of a double."""
    return first % 1 == second % 1 == 0 and abs(first) + abs(second) < 1e150


def _remainder(left: float, right: float) -> float:
    """As in C, it has the sign of the dividend. That of two doubles is a double."""
    remainder = abs(int(left)) % abs(int(right)) * (-1 if left < 0 else 1)
    return remainder if type(left) is int else float(remainder)


def _power(base: float, exponent: float) -> float:
    try:
        return math.pow(base, exponent)
    except (OverflowError, ValueError):
        if base < 0 and not float(exponent).is_integer():
            return math.nan
        return math.copysign(math.inf, base if exponent % 2 == 1 else 1)


def _comparison(test: Callable[[Any, Any], bool], left: Value, right: Value) -> float:
    if type(left) is not type(right) or type(left) not in (float, bytes):
        left, right = comparable(left, right, is_strict=test not in (operator.eq, operator.ne))
    return 1.0 if test(left, right) else 0.0


_COMPARISON, _SUM, _PRODUCT = range(3)
_OPERATORS: dict[bytes, tuple[int, _Operator]] = {
    b"==": (_COMPARISON, partial(_comparison, operator.eq)),
    b"!=": (_COMPARISON, partial(_comparison, operator.ne)),
    b"<": (_COMPARISON, partial(_comparison, operator.lt)),
    b"<=": (_COMPARISON, partial(_comparison, operator.le)),
    b">": (_COMPARISON, partial(_comparison, operator.gt)),
    b">=": (_COMPARISON, partial(_comparison, operator.ge)),
    b"+": (_SUM, partial(_arithmetic, operator.add)),
    b"-": (_SUM, partial(_arithmetic, operator.sub)),
    b"*": (_PRODUCT, partial(_arithmetic, operator.mul)),
    b"/": (_PRODUCT, partial(_arithmetic, operator.truediv)),
    b"%": (_PRODUCT, partial(_arithmetic, _remainder)),
    b"^": (_PRODUCT, partial(_arithmetic, _power)),
}


def _number(token: bytes) -> float:
    return computed(exact_number(float(token), token))


def _chain(first: Expression, rest: list[tuple[_Operator, Expression]], row: Row) -> Value:
    value = first(row)
    for combine, operand in rest:
        value = combine(value, operand(row))
    return value


def _logical_chain(first: Expression, rest: list[tuple[bool, Expression]], row: Row) -> Value:
    truth = bool(first(row))
    for is_and, operand in rest:
        if truth is is_and:
            truth = bool(operand(row))
    return float(truth)


def _property(budget: Budget, name: bytes, row: Row) -> Value:
    if name not in row:
        raise _NoValue(f"{printable(name)}: has no value, consider using EXISTS if applicable")
    value = row[name]
    if type(value) is not float:
        budget.evaluate(size_of(value))
    return value


def _exists(operand: Expression, row: Row) -> Value:
    try:
        operand(row)
    except _NoValue:
        return 0.0
    return 1.0


def _unless_failed(condition: Expression, otherwise: float, row: Row) -> Value:
    try:
        return condition(row)
    except CommandError:
        return otherwise


def _call(budget: Budget, name: bytes, operands: list[Expression], row: Row) -> Value:
    function, values = FUNCTIONS[name], [operand(row) for operand in operands]
    for at, (kind, value) in enumerate(zip(function.kinds, values, strict=False)):
        if kind != "." and not isinstance(value, bytes if kind == "s" else float):
            wanted = "string" if kind == "s" else "number"
            raise CommandError(
                f"Invalid type for argument {at} in function '{name.decode()}'. Expected {wanted}"
            )
    result = function.call(budget, *values) if function.takes_budget else function.call(*values)
    budget.evaluate(size_of(result))
    return result


class Parser:
    """After parse(), `names` has the properties that it reads, and `tokens` estimates its work.

    If it `is_lenient`, an operand of `&&`, `||` or `!` that fails is false, and a `!=` that fails is true.

    If it `is_stored`, it has the precedence of RediSearch 2.10, where `&&` binds like `||`, and `^` like `*`.
    Otherwise `parentheses` has the offsets at which to add some, so that both read the text alike.
    """

    def __init__(
        self, text: bytes, budget: Budget, *, is_lenient: bool = False, is_stored: bool = False
    ) -> None:
        self._is_lenient, self._is_stored = is_lenient, is_stored
        self.parentheses: list[tuple[int, bytes]] = []
        self._token = self._previous = b""
        self._end = self._previous_end = 0
        self.names: dict[bytes, None] = {}
        self.tokens = 0
        self._budget = budget
        self._matches = _TOKEN.finditer(text)
        self._advance()

    def parse(self) -> Steps[Expression]:
        expression = yield from self._logical(0)
        if self._token:
            raise self._syntax_error()
        return expression

    def _advance(self) -> None:
        match = next(self._matches)
        self._previous, self._previous_end, self._end = self._token, self._end, match.end()
        self._kind = match.lastgroup or ""
        self._token = match[self._kind]
        self._offset = match.start(self._kind)
        self.tokens += 1

    def _syntax_error(self) -> CommandError:
        return CommandError(f"Syntax error at offset {self._offset} near '{printable(self._token)}'")

    def _expect(self, token: bytes) -> None:
        if self._token != token:
            raise self._syntax_error()
        self._advance()

    def _condition(self, expression: Expression, otherwise: float = 0.0) -> Expression:
        return partial(_unless_failed, expression, otherwise) if self._is_lenient else expression

    def _logical(self, depth: int) -> Steps[Expression]:
        first, rest = (yield from self._conjunction(depth)), []
        while (token := self._token) in (b"&&", b"||"):
            self._advance()
            rest.append((token == b"&&", self._condition((yield from self._conjunction(depth)))))
        return partial(_logical_chain, self._condition(first), rest) if rest else first

    def _conjunction(self, depth: int) -> Steps[Expression]:
        previous, start = self._previous, self._offset
        first, rest = (yield from self._binary(_COMPARISON, depth)), []
        while self._token == b"&&" and not self._is_stored:
            self._advance()
            rest.append((True, self._condition((yield from self._binary(_COMPARISON, depth)))))
        if rest and previous == b"||":
            self.parentheses += (start, b"("), (self._previous_end, b")")
        return partial(_logical_chain, self._condition(first), rest) if rest else first

    def _factor(self, depth: int) -> Steps[Expression]:
        previous, start = self._previous, self._offset
        base = yield from self._operand(depth)
        if self._token != b"^" or self._is_stored:
            return base
        self._advance()
        exponent = yield from self._factor(depth + 1)
        if previous in (b"*", b"/", b"%", b"^", b"-", b"+"):
            self.parentheses += (start, b"("), (self._previous_end, b")")
        return partial(_chain, base, [(_OPERATORS[b"^"][1], exponent)])

    def _binary(self, lowest: int, depth: int) -> Steps[Expression]:
        first, rest = (yield from self._factor(depth)), []
        while (found := _OPERATORS.get(self._token)) and found[0] >= lowest:
            self._advance()
            rest.append((found[1], (yield from self._binary(found[0] + 1, depth))))
        if rest and rest[-1][0] is _OPERATORS[b"!="][1]:
            return self._condition(partial(_chain, first, rest), 1.0)
        return partial(_chain, first, rest) if rest else first

    def _operand(self, depth: int) -> Steps[Expression]:
        if depth > MAX_NESTING:
            raise CommandError(f"An expression may be nested at most {MAX_NESTING} levels deep")
        if self._budget.should_yield(5):
            yield
        kind, token = self._kind, self._token
        if kind == "other" and token not in (b"(", b"!", b"-", b"+"):
            raise self._syntax_error()
        self._advance()
        if kind in ("number", "string"):
            constant = _number(token) if kind == "number" else _ESCAPE.sub(rb"\1", token[1:-1])
            return lambda _: constant
        if kind == "property":
            name = _ESCAPE.sub(rb"\1", token[1:])
            self.names[name] = None
            return partial(_property, self._budget, name)
        if kind == "symbol":
            return (yield from self._symbol(token, depth + 1))
        if token == b"(":
            inner = yield from self._logical(depth + 1)
            self._expect(b")")
            return inner
        if token == b"!":
            inner = self._condition((yield from self._binary(_COMPARISON, depth + 1)))
            return lambda row: float(not inner(row))
        inner, sign = (yield from self._factor(depth + 1)), float(token + b"1")
        return lambda row: _arithmetic(operator.mul, sign, inner(row))

    def _symbol(self, symbol: bytes, depth: int) -> Steps[Expression]:
        if self._token != b"(":
            if symbol != b"NULL":
                raise CommandError(f"Unknown symbol '{printable(symbol)}'")
            return lambda _: None
        name = symbol.lower()
        if name not in FUNCTIONS and name not in (b"exists", b"case"):
            raise CommandError(f"Unknown function name '{printable(symbol)}'")
        self._advance()
        operands: list[Expression] = []
        while self._token != b")":
            if operands:
                self._expect(b",")
            operands.append((yield from self._logical(depth)))
        self._advance()
        if name == b"exists" and len(operands) == 1:
            return partial(_exists, operands[0])
        if name == b"case" and len(operands) == 3:
            return lambda row: operands[1 if operands[0](row) else 2](row)
        function = FUNCTIONS.get(name)
        if function is None or not function.required <= len(operands) <= len(function.kinds):
            raise CommandError(f"Invalid arguments for function '{name.decode()}'")
        return partial(_call, self._budget, name, operands)
