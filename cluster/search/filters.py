"""Compiles the FILTER of an index, which decides which keys are its documents.

A stored FILTER has the precedence of RediSearch 2.10 and of earlier releases. So an old index keeps its
documents, which FT.DROPINDEX DD would delete, and every replica agrees. A client's FILTER has the usual
precedence, and is stored with the parentheses that this needs.
"""

from __future__ import annotations

from contextlib import suppress
from typing import Any

from starling.cluster.search.aggregation.expressions import Expression, Parser
from starling.cluster.search.aggregation.values import Row, json_value
from starling.cluster.search.budget import Budget, QueryMemory
from starling.cluster.search.schema import Filter, Schema
from starling.cluster.spec.errors import CommandError

FILTER_BYTES_MAX = 16384


def compile_filter(text: bytes, schema: Schema) -> Filter:
    """A name stands for a field of this schema, the key, or another field of a hash."""
    if len(text) > FILTER_BYTES_MAX:
        raise CommandError(f"FILTER is limited to {FILTER_BYTES_MAX} bytes")
    budget = Budget(QueryMemory(lambda: 0))  # It only limits the work for one document.
    parser = Parser(text, budget, is_stored=True)
    strict, lenient = _parsed(parser), _parsed(Parser(text, budget, is_lenient=True, is_stored=True))
    fields, is_json = schema.by_name, schema.is_json
    names = [name for name in parser.names if name in fields or not (is_json or name == b"__key")]

    def accepts(key: bytes, values: list[Any]) -> bool | None:
        row: Row = {b"__key": key}
        for name, value in zip(names, values, strict=True):
            if value is not None:
                row[name] = json_value(value[0]) if is_json else value
        with suppress(CommandError):  # As for a missing field.
            budget.work = 0
            return bool(strict(row))
        with suppress(CommandError):
            budget.work = 0
            return None if lenient(row) else False
        return False

    return Filter(text, tuple(fields[name].identifier if name in fields else name for name in names), accepts)


def parenthesized(text: bytes) -> bytes:
    """Returns the form in which to store a client's FILTER."""
    _parsed(parser := Parser(text, Budget(QueryMemory(lambda: 0))))
    stored = bytearray(text)
    for offset, parenthesis in sorted(parser.parentheses, reverse=True):
        stored[offset:offset] = parenthesis
    return bytes(stored)


def _parsed(parser: Parser) -> Expression:
    steps = parser.parse()
    try:
        while True:
            next(steps)
    except StopIteration as end:
        expression: Expression = end.value
        return expression
