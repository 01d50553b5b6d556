"""AROP, which aggregates a range of an array. Its numeric operations skip elements that are no numbers."""

from __future__ import annotations

from decimal import Decimal

from starling.cluster.commands.arrays.access import elements_at, parse_index, wrong_arity
from starling.cluster.commands.arrays.numbers import EXACT, UNITS, Number, as_decimal, show, show_plain
from starling.cluster.server.context import Context
from starling.cluster.spec.errors import CommandError
from starling.cluster.store.arrays.slices import FOLDS, Walk, integer_code
from starling.protocol.resp.types import Reply

_SUM, _MIN, _MAX, _AND, _OR, _XOR, _MATCH, _USED = range(8)
_OPERATIONS = {name: code for code, name in enumerate((*FOLDS, b"match", b"used"))}
_UNITS = UNITS
_SAFE_SUM = 1 << 62
"""Adding a result of Walk.fold() to a sum below this cannot overflow 64 bits."""


def arop(ctx: Context, key: bytes, start: bytes, end: bytes, name: bytes, *args: bytes) -> Reply:
    return _aggregate(ctx, key, parse_index(start), parse_index(end), name, args)


def _aggregate(ctx: Context, key: bytes, start: int, end: int, name: bytes, args: tuple[bytes, ...]) -> Reply:
    operation = _OPERATIONS.get(name.lower(), -1)
    if operation < 0:
        raise CommandError("ERR unknown operation")
    if operation == _MATCH and len(args) != 1:
        raise CommandError("ERR MATCH requires a value argument")
    if operation != _MATCH and args:
        raise wrong_arity(ctx)
    elements = elements_at(ctx, key)
    if elements is None:
        return 0 if operation >= _MATCH else None
    if operation == _USED:
        return elements.count_between(min(start, end), max(start, end))
    walk = elements.walk(min(start, end), max(start, end))
    if operation == _MATCH:
        return _count_equal(walk, args[0])
    if operation == _SUM:
        return _sum(walk)
    return _extreme(walk, 1 if operation == _MAX else -1) if operation <= _MAX else _bits(walk, operation)


def _count_equal(walk: Walk, text: bytes) -> int:
    code, count = integer_code(text), 0
    while walk.advance():
        count += walk.equals(text, code)
    return count


def _sum(walk: Walk) -> Reply:
    number, whole, fraction, is_found = Number(), 0, 0, False
    carried = 0
    other: Decimal | None = None
    while walk.advance():
        if walk.is_integer:
            whole += walk.fold(_SUM)
        elif not number.read(walk):
            continue
        elif number.other is None:
            whole, fraction = whole + number.whole, fraction + number.fraction
            if not -_SAFE_SUM < fraction < _SAFE_SUM:
                whole, fraction = whole + fraction // _UNITS, fraction % _UNITS
        else:
            other = EXACT.add(other or 0, number.other)
        if not -_SAFE_SUM < whole < _SAFE_SUM:
            carried, whole = carried + whole, 0
        is_found = True
    if other is not None:
        return show(EXACT.add(other, as_decimal(carried + whole, fraction)))
    return show_plain(carried + whole, fraction) if is_found else None


def _extreme(walk: Walk, sign: int) -> Reply:
    """Returns the maximum, or for a `sign` of -1 the minimum."""
    number, best_whole, best_fraction = Number(), -_SAFE_SUM, 0
    other: Decimal | None = None
    choose = EXACT.max if sign > 0 else EXACT.min
    while walk.advance():
        if walk.is_integer:
            whole, fraction = sign * walk.fold(_MAX if sign > 0 else _MIN), 0
        elif not number.read(walk):
            continue
        elif number.other is None:
            whole, fraction = sign * number.whole, sign * number.fraction
        else:
            other = number.other if other is None else choose(other, number.other)
            continue
        if whole > best_whole or (whole == best_whole and fraction > best_fraction):
            best_whole, best_fraction = whole, fraction
    if best_whole == -_SAFE_SUM:
        return None if other is None else show(other)
    if other is None:
        return show_plain(sign * best_whole, sign * best_fraction)
    return show(choose(other, as_decimal(sign * best_whole, sign * best_fraction)))


def _bits(walk: Walk, operation: int) -> Reply:
    """Numbers are truncated, and skipped unless they fit 64 bits."""
    number, bits, is_found = Number(), -1 if operation == _AND else 0, False
    while walk.advance():
        if walk.is_integer:
            whole = walk.fold(operation)
        elif not number.read(walk):
            continue
        elif number.other is None:
            whole = number.whole
        elif -0x8000000000000000 <= number.other <= 0x7FFFFFFFFFFFFFFF:
            whole = int(number.other)
        else:
            continue
        bits = bits & whole if operation == _AND else bits | whole if operation == _OR else bits ^ whole
        is_found = True
    return bits if is_found else None
