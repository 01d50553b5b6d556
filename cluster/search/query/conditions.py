"""Parses the conditions on TAG, NUMERIC, GEO and VECTOR fields."""

from __future__ import annotations

from math import inf, isnan, nan, nextafter

from starling.cluster.search.integers import exact_number, is_long
from starling.cluster.search.query.tokens import PATTERN_KINDS, VALUE_KINDS, Tokens, error_with
from starling.cluster.search.query.tree import (
    Circle,
    FieldNode,
    Nearest,
    Node,
    Range,
    Tags,
    VectorRange,
)
from starling.cluster.spec.errors import CommandError
from starling.protocol.integers import parse_integer

METERS = {b"m": 1.0, b"km": 1000.0, b"mi": 1609.34, b"ft": 0.3048}
_SHAPE_OPERATORS = (b"WITHIN", b"CONTAINS", b"INTERSECTS", b"DISJOINT")
_TAG_KINDS = VALUE_KINDS | PATTERN_KINDS
_LONGITUDE_MAX, _LATITUDE_MAX = 180, 90


def number_of(text: bytes) -> float:
    """Returns NaN for what is not a number."""
    try:
        return nan if ord("_") in text else float(text)
    except ValueError:
        return nan


def range_of(name: bytes, low: bytes, high: bytes) -> Range:
    """An end that starts with `(` is open."""
    return Range(name, _bound(low, inf), _bound(high, -inf))


def _bound(text: bytes, inward: float) -> float:
    digits = text.lstrip(b"(")
    number = number_of(digits)
    if isnan(number):
        raise error_with(b"Bad %s range: %s", b"lower" if inward > 0 else b"upper", digits)
    if is_long(number):
        return int(exact_number(number, digits)) + (0 if digits == text else 1 if inward > 0 else -1)
    return number if digits == text else nextafter(number, inward)


def circle_of(name: bytes, numbers: list[bytes], unit: bytes) -> Circle:
    longitude, latitude, radius = map(number_of, numbers)
    if unit.lower() not in METERS:
        raise CommandError("Invalid GeoFilter unit")
    if not (abs(longitude) <= _LONGITUDE_MAX and abs(latitude) <= _LATITUDE_MAX):
        raise CommandError("Invalid GeoFilter lat/lon")
    if not radius > 0:
        raise CommandError("Invalid GeoFilter radius")
    return Circle(name, longitude, latitude, radius * METERS[unit.lower()])


def _number(tokens: Tokens) -> bytes:
    """Takes a number or a parameter, with its sign and `(`."""
    opening, is_negated = b"", False
    while tokens.kind in ("(", "-"):
        if tokens.skip("-"):
            is_negated = not is_negated
        else:
            opening = tokens.take("(")[0]
    if tokens.kind == "param":
        text = tokens.value()
    else:
        match = tokens.take("number")
        # The dot of .5 is no part of the token, because it separates words elsewhere.
        is_fraction = match.string[match.start() - 1] == ord(".") and match[0][:1].isdigit()
        text = b"." + match[0] if is_fraction else match[0]
    if is_negated:
        text = text[1:] if text.startswith(b"-") else b"-" + text.removeprefix(b"+")
    return opening + text


def parse_comparison(tokens: Tokens, name: bytes, operator: bytes) -> Range:
    """For `!=`, it returns the range to leave out."""
    if tokens.kind == "(":
        raise tokens.error()
    end = _number(tokens) if operator.endswith(b"=") else b"(" + _number(tokens)
    return _range(tokens, name, b"-inf" if b"<" in operator else end, b"inf" if b">" in operator else end)


def _range(tokens: Tokens, name: bytes, low: bytes, high: bytes) -> Range:
    node = range_of(name, low, high)
    tokens.note(node, "ends", (low, high))
    return node


def parse_brackets(tokens: Tokens, name: bytes) -> FieldNode:
    """Parses what follows `@name:[`."""
    if tokens.kind == "word" and not tokens.is_legacy:
        return _vector_range(tokens, name)
    first = _number(tokens)
    is_single = tokens.kind == "]" and not tokens.is_legacy and not first.startswith(b"(")
    second = first if is_single else _number(tokens)
    if tokens.skip("]"):
        return _range(tokens, name, first, second)
    radius, unit = _number(tokens), tokens.value()
    tokens.take("]")
    circle = circle_of(name, [first, second, radius], unit)
    tokens.note(circle, "unit", unit)
    return circle


def _vector_range(tokens: Tokens, name: bytes) -> VectorRange:
    operator = tokens.peek().upper()
    if operator in _SHAPE_OPERATORS:
        raise error_with(b"The GEOSHAPE operator %s is not supported", operator)
    start = tokens.at
    tokens.take("word")
    text, (written, vector) = _number(tokens), tokens.blob()
    tokens.take("]")
    if operator != b"VECTOR_RANGE":
        tokens.at = start
        raise tokens.error(b"Syntax error: expecting vector similarity range command")
    radius = number_of(text)
    if isnan(radius):
        raise error_with(b"Invalid numeric value (%s) for the radius", text)
    if radius < 0:
        raise CommandError(
            f"Error parsing vector similarity query: negative radius ({radius:g}) given in a range query"
        )
    node = VectorRange(name, vector, {}, b"", radius)
    tokens.note(node, "blob", written)
    return node


def parse_nearest(tokens: Tokens, child: Node) -> Nearest:
    """Parses what follows `=>[`."""
    if tokens.kind == "word" and tokens.peek().upper() != b"KNN":
        raise tokens.error(b"Syntax error: Expecting Vector Similarity command")
    tokens.take("word")
    if not (tokens.kind == "param" or (tokens.kind == "number" and tokens.peek().isdigit())):
        raise tokens.error()
    written, text = tokens.peek(), tokens.value()
    count = parse_integer(text.lstrip(b"0") or text[:1])
    if count is None or count < 0:
        raise error_with(b"Invalid numeric value (%s) for parameter `%s`", text, written.lstrip(b"$"))
    name, (written, vector) = tokens.name(), tokens.blob()
    node = Nearest(name, vector, {}, b"", count, child)
    tokens.note(node, "blob", written)
    while not tokens.skip("]"):
        option = tokens.take("word")[0]
        set_vector_option(tokens, node, option, tokens.value())
    return node


def set_vector_option(tokens: Tokens, node: Nearest | VectorRange, name: bytes, value: bytes) -> None:
    option = name.upper()
    tokens.note(node, option, name)
    if option in node.options:
        raise CommandError("Error parsing vector similarity parameters: Parameter was specified twice")
    if option not in (b"AS", b"YIELD_DISTANCE_AS"):
        node.options[option] = value
    elif node.distance_name:
        raise error_with(
            b"Distance field was specified twice for vector query: %s and %s", node.distance_name, value
        )
    else:
        node.distance_name = value


def parse_tags(tokens: Tokens, name: bytes) -> Tags:
    """Parses what follows `@name:{`."""
    patterns = []
    while True:
        patterns.append(tokens.pattern() if tokens.kind in PATTERN_KINDS else tokens.tag())
        if tokens.skip("|"):
            continue
        if not tokens.is_legacy:
            tokens.take("}")
            return Tags(name, patterns)
        # Dialect 1 takes any number of closing braces, and reads `{a} | b` as `{a | b}`.
        while tokens.skip("}"):
            pass
        if not (tokens.kind_after(1) in _TAG_KINDS and tokens.skip("|")):
            return Tags(name, patterns)
