# cython: infer_types=True
"""The commands that change numbers, strings and booleans."""

from __future__ import annotations

import math

from starling.cluster.commands.json.access import is_limited, parse_operand, writing, wrong_type
from starling.cluster.commands.json.update import Update, begin_update
from starling.cluster.server.context import Context
from starling.cluster.spec.errors import CommandError
from starling.cluster.store.json.branch import size_of, text_of
from starling.cluster.store.json.document import Match
from starling.cluster.store.json.nodes import kind_of
from starling.cluster.store.json.scalars import fits_int64, number_of, number_text, unquoted
from starling.cluster.store.json.scanning import replaced
from starling.cluster.store.values.signals import handle_signals
from starling.protocol.resp.types import Reply


@writing("JSON.NUMINCRBY", "key path value:double", flags="WRITE", arity=-4)
def json_numincrby(ctx: Context, key: bytes, path: bytes, value: bytes, *_: bytes) -> Reply:
    """Adds to the numbers at a path."""
    return _calculate(begin_update(ctx, key, path), "+", value, b"json.numincrby")


@writing("JSON.NUMMULTBY", "key path value:double", flags="WRITE", arity=-4)
def json_nummultby(ctx: Context, key: bytes, path: bytes, value: bytes, *_: bytes) -> Reply:
    """Multiplies the numbers at a path."""
    return _calculate(begin_update(ctx, key, path), "*", value, b"json.nummultby")


@writing("JSON.NUMPOWBY", "key path value:double", flags="WRITE", arity=-4)
def json_numpowby(ctx: Context, key: bytes, path: bytes, value: bytes, *_: bytes) -> Reply:
    """Raises the numbers at a path to a power."""
    update = begin_update(ctx, key, path)
    update.is_portable, update.argv = False, []  # pow() rounds differently on different systems.
    return _calculate(update, "^", value, b"json.numpowby")


@writing("JSON.STRAPPEND", "key [path] value")
def json_strappend(ctx: Context, key: bytes, *args: bytes) -> Reply:
    """Appends a JSON string to the strings at a path."""
    path, value = args[:2] if len(args) > 1 else (b".", args[0])
    return _append(begin_update(ctx, key, path), value)


@writing("JSON.TOGGLE", "key path", arity=-3)
def json_toggle(ctx: Context, key: bytes, path: bytes, *_: bytes) -> Reply:
    """Inverts the booleans at a path."""
    return _toggle(begin_update(ctx, key, path))


def _calculate(update: Update, operator: str, text: bytes, event: bytes) -> Reply:
    is_resp3 = update.ctx.session.protocol == 3
    update.require("number", b"" if is_resp3 else b"does not contains a number")
    text = parse_operand(text) if update.targets else b"0"
    if kind_of(text) != "number":
        raise CommandError("bad input number")
    operand, wraps = number_of(text), not is_limited(update.ctx)
    numbers: list[int | float] = []
    match: Match
    latest: dict[object, float] = {}  # for a number that is matched twice
    for match in update.targets:
        place = match.location() if update.path.may_overlap else len(numbers)
        latest[place] = number = _result(
            latest.get(place, number_of(text_of(match.node))), operator, operand, wraps
        )
        numbers.append(number)
        if not len(numbers) & 0xFFF:
            handle_signals()
    results: list[Reply] = []
    for position, match in enumerate(update.targets):
        text = number_text(numbers[position])
        update.reaches(match)
        update.replace(match, text)
        results.append(numbers[position] if is_resp3 else text)
    update.finish(event)
    if is_resp3:
        return update.by_match(results)
    if update.path.is_legacy:
        return text
    texts = [each if isinstance(each, bytes) else b"null" for each in update.by_match(results)]
    return replaced(b"[]", 1, 1, b",".join(texts))


def _result(number: int | float, operator: str, operand: int | float, wraps: bool) -> int | float:
    """Two integers give an integer. RedisJSON 2.8 `wraps` one that overflows, so its replica must too."""
    if isinstance(number, float) or isinstance(operand, float):
        return _double_result(float(number), operator, float(operand))
    if operator != "^":
        result = number + operand if operator == "+" else number * operand
    elif wraps:
        result = pow(number, operand & 0xFFFF_FFFF, 1 << 64)
    else:
        has_result = abs(number) == 1 or (operand >= 0 and (operand < 64 or not number))
        result = pow(number, abs(operand)) if has_result else 1 << 64
    if fits_int64(result):
        return result
    if not wraps:
        raise CommandError("ERR numeric overflow")
    return (result + (1 << 63)) % (1 << 64) - (1 << 63)


def _double_result(number: float, operator: str, operand: float) -> float:
    if operator != "^":
        result = number + operand if operator == "+" else number * operand
    else:
        try:
            result = math.pow(number, operand)
        except (OverflowError, ValueError):
            result = math.nan
    if not math.isfinite(result):
        raise CommandError("ERR result is not a number")
    return result


def _append(update: Update, value: bytes) -> Reply:
    update.require("string", b"not a string")
    suffix = parse_operand(value) if update.targets else b'""'
    if kind_of(suffix) != "string":
        raise wrong_type("string", value.decode())
    growth = len(suffix) * len(update.targets)
    for match in update.targets if update.path.may_overlap else ():
        growth += size_of(match.node)  # Each repeat of a match copies its string again.
    update.check_growth(growth, 0)
    results: list[Reply] = []
    for match in update.targets:
        update.reaches(match)
        text = text_of(match.node)
        text = replaced(text, len(text) - 1, len(text), suffix[1:])
        update.replace(match, text)
        results.append(len(unquoted(text)))
        match.node = b'""'  # Otherwise each repeat of a match would keep its version.
        if update.is_stale:
            handle_signals()
    update.finish(b"json.strappend")
    return update.reply(results)


def _toggle(update: Update) -> Reply:
    update.require("boolean", b"not a bool")
    results: list[Reply] = []
    for match in update.targets:
        update.reaches(match)
        text, number = (b"false", 0) if match.node == b"true" else (b"true", 1)
        update.replace(match, text)
        results.append(text if update.path.is_legacy else number)
    update.finish(b"json.toggle")
    return update.reply(results)
