"""Parses the arguments of FT.CREATE and FT.ALTER into a schema."""

from __future__ import annotations

__lazy_modules__ = ["starling.cluster.search.filters"]

import math
import re
from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from starling.cluster.search.filters import compile_filter, parenthesized
from starling.cluster.search.schema import INDEX_FLAGS, Field, Schema, VectorOptions
from starling.cluster.search.words import LANGUAGES, lowered
from starling.cluster.spec.errors import QUOTED_BYTES_MAX, CommandError
from starling.cluster.store.json.path import parse_path
from starling.protocol.search_definitions import VAMANA

FIELDS_MAX = 1024
TEXT_FIELDS_MAX = 128
LIST_MAX = 65536
"""The most prefixes or stopwords."""
DIMENSIONS_MAX = 32768
_TRAINING_THRESHOLD_MIN = 1024

_MISSING = "Expected an argument, but none provided"
_UNCONVERTED = "Could not convert argument to expected type"
_OUT_OF_BOUNDS = "Value is outside acceptable bounds"
_NUMBER = re.compile(rb"[-+]?(\d++\.?\d*+|\.\d++)([eE][-+]?\d++)?")

_UNSUPPORTED = (
    "LANGUAGE_FIELD", "SCORE_FIELD", "PAYLOAD_FIELD", "TEMPORARY", "SKIPINITIALSCAN", "INDEXALL", "ASYNC",
)  # fmt: skip
FIELD_OPTIONS = {
    "TEXT": ("NOSTEM", "WEIGHT", "PHONETIC", "WITHSUFFIXTRIE", "INDEXEMPTY", "INDEXMISSING"),
    "TAG": ("SEPARATOR", "CASESENSITIVE", "WITHSUFFIXTRIE", "INDEXEMPTY", "INDEXMISSING"),
    "NUMERIC": ("INDEXMISSING",),
    "GEO": ("INDEXMISSING",),
    "VECTOR": ("INDEXMISSING",),
}
_VECTOR_OPTIONS = {
    # The algorithms with it, if not all, its name in errors, and its attribute. Allocation hints have none.
    "TYPE": ("", "type", "element"),
    "DIM": ("", "dim", "dimensions"),
    "DISTANCE_METRIC": ("", "metric", "metric"),
    "INITIAL_CAP": ("", "initial cap", ""),
    "BLOCK_SIZE": ("FLAT", "blocksize", ""),
    "M": ("HNSW", "m", "m"),
    "EF_CONSTRUCTION": ("HNSW", "efConstruction", "ef_construction"),
    "EF_RUNTIME": ("HNSW", "efRuntime", "ef_runtime"),
    "EPSILON": (f"HNSW {VAMANA}", "epsilon", "epsilon"),
    "GRAPH_MAX_DEGREE": (VAMANA, "GRAPH_MAX_DEGREE", "graph_max_degree"),
    "CONSTRUCTION_WINDOW_SIZE": (VAMANA, "CONSTRUCTION_WINDOW_SIZE", "ef_construction"),
    "SEARCH_WINDOW_SIZE": (VAMANA, "SEARCH_WINDOW_SIZE", "ef_runtime"),
    "COMPRESSION": (VAMANA, "COMPRESSION", "compression"),
    "TRAINING_THRESHOLD": (VAMANA, "TRAINING_THRESHOLD", "training_threshold"),
    "REDUCE": (VAMANA, "REDUCE", "reduced_dimensions"),
}
_VECTOR_CHOICES = {
    "TYPE": ("FLOAT32", "FLOAT64", "FLOAT16", "BFLOAT16", "INT8", "UINT8"),
    "DISTANCE_METRIC": ("L2", "IP", "COSINE"),
    "COMPRESSION": ("LVQ8", "LVQ4", "LVQ4X4", "LVQ4X8", "LEANVEC4X8", "LEANVEC8X8"),
}


def _shown(text: bytes) -> str:
    return text[:QUOTED_BYTES_MAX].decode(errors="replace")


def _bad(what: str, why: str) -> CommandError:
    return CommandError(f"Bad arguments for {what}: {why}")


def _number(text: bytes) -> float:
    return float(text) if _NUMBER.fullmatch(text) else math.nan


class _Arguments:
    """The arguments that are still to be parsed. `what` names the expected one in errors."""

    def __init__(self, args: Sequence[bytes]) -> None:
        self._rest = list(reversed(args))

    def __len__(self) -> int:
        return len(self._rest)

    def keyword(self, *choices: str) -> str:
        """Consumes and returns the next argument if it is one of these. Otherwise returns ""."""
        found = _shown(self._rest[-1].upper()) if self else ""
        if found not in choices:
            return ""
        self._rest.pop()
        return found

    def refuse(self, *unsupported: str) -> None:
        if found := self.keyword(*unsupported):
            raise CommandError(f"{found} is not supported")

    def take(self, what: str = "") -> bytes:
        if not self:
            raise _bad(what, _MISSING)
        return self._rest.pop()

    def value_of(self, option: str) -> bytes:
        if not self:
            raise CommandError(f"{option} requires an argument")
        return self.take()

    def choice(self, what: str, choices: Sequence[str]) -> str:
        if found := self.keyword(*choices):
            return found
        raise _bad(what, "Unknown argument" if self else _MISSING)

    def number(self, what: str, low: float) -> float:
        number = _number(self.take(what))
        if not abs(number) < 1 << 63:
            raise _bad(what, _UNCONVERTED)
        if number < low:
            raise _bad(what, _OUT_OF_BOUNDS)
        return number

    def integer(self, what: str, low: int = 0) -> int:
        number = self.number(what, low)
        if not number.is_integer():
            raise _bad(what, _UNCONVERTED)
        return int(number)

    def counted(self, what: str) -> tuple[bytes, ...]:
        count = self.integer(what)
        if LIST_MAX < count <= len(self):
            raise CommandError(f"{what} is limited to {LIST_MAX} values")
        return tuple(self.take(what) for _ in range(count))


def parse_schema(name: bytes, arguments: Sequence[bytes]) -> Schema:
    """Parses what follows the name in FT.CREATE."""
    args, schema = _Arguments(arguments), Schema(name, is_json=False, fields=())
    expression = None
    while not args.keyword("SCHEMA"):
        if not args:
            raise CommandError("No schema found")
        if args.keyword("FILTER"):
            expression = args.take("FILTER")
        else:
            schema = _with_option(schema, args)
    if not args:
        raise CommandError("Fields arguments are missing")
    schema = _with_fields(schema, args)
    if expression is None:
        return schema
    return replace(schema, filter=compile_filter(expression, schema))


def stored_arguments(arguments: Sequence[bytes]) -> list[bytes]:
    """Takes what parse_schema() has accepted from a client, and gives its FILTER the form in filters.py."""
    args, stored = _Arguments(arguments), [*arguments]
    at = None
    while not args.keyword("SCHEMA"):
        if args.keyword("FILTER"):
            at = -len(args)
            args.take("FILTER")
        else:
            _with_option(Schema(b"", is_json=False, fields=()), args)
    if at is not None:
        stored[at] = parenthesized(stored[at])
    return stored


def altered_schema(schema: Schema, arguments: Sequence[bytes], *, if_new: bool = False) -> Schema:
    """Applies what follows the name in FT.ALTER. With `if_new`, it does nothing if the first field exists."""
    args = _Arguments(arguments)
    args.refuse("SKIPINITIALSCAN")
    if not args.keyword("SCHEMA"):
        raise CommandError("ALTER must be followed by SCHEMA")
    if not args.keyword("ADD"):
        raise CommandError("Unknown action passed to ALTER SCHEMA")
    if if_new and _names(_Arguments(arguments[2:]))[1] in [field.name for field in schema.fields]:
        return schema
    return _with_fields(schema, args)


def _with_option(schema: Schema, args: _Arguments) -> Schema:
    args.refuse(*_UNSUPPORTED)
    if args.keyword("ON"):
        if not (kind := args.keyword("HASH", "JSON")):
            raise CommandError(f"Invalid rule type: {_shown(args.take('ON'))}")
        return replace(schema, is_json=kind == "JSON")
    if args.keyword("PREFIX"):
        return replace(schema, prefixes=args.counted("PREFIX") or (b"",))
    if args.keyword("STOPWORDS"):
        return replace(schema, stopwords=frozenset(map(lowered, args.counted("STOPWORDS"))))
    if args.keyword("SCORE"):
        if not 0 <= (score := _number(args.take("SCORE"))) <= 1:
            raise CommandError("Invalid score")
        return replace(schema, score=score)
    if args.keyword("LANGUAGE"):
        args.refuse("CHINESE")
        if (language := _shown(args.take("LANGUAGE").lower())) not in LANGUAGES:
            raise CommandError("Invalid language")
        return replace(schema, language=language)
    if flag := args.keyword(*INDEX_FLAGS):
        implied = ["NOHL"] if flag == "NOOFFSETS" else []
        return replace(schema, flags=schema.flags | {flag, *implied})
    raise CommandError(f"Unknown argument `{_shown(args.take())}`")


def _names(args: _Arguments) -> tuple[bytes, bytes]:
    identifier = args.take("SCHEMA")
    return identifier, args.value_of("AS") if args.keyword("AS") else identifier


def _with_fields(schema: Schema, args: _Arguments) -> Schema:
    fields = {field.name: field for field in schema.fields}
    while args:
        if len(fields) == FIELDS_MAX:
            raise CommandError(f"Schema is limited to {FIELDS_MAX} fields")
        identifier, name = _names(args)
        if name in fields:
            raise CommandError(f"Duplicate field in schema - {_shown(name)}")
        fields[name] = _field(identifier, name, args, schema.is_json)
        if schema.is_json:
            try:
                parse_path(identifier)
            except CommandError:
                where = f"in attribute '{_shown(name)}' in index '{_shown(schema.name)}'"
                raise CommandError(f"Invalid JSONPath '{_shown(identifier)}' {where}") from None
    if sum(field.kind == "TEXT" for field in fields.values()) > TEXT_FIELDS_MAX:
        raise CommandError(f"Schema is limited to {TEXT_FIELDS_MAX} TEXT fields")
    return replace(schema, fields=tuple(fields.values()))


def _field(identifier: bytes, name: bytes, args: _Arguments, is_json: bool) -> Field:
    if not args:
        raise CommandError(f"Field `{_shown(name)}` does not have a type")
    args.refuse("GEOSHAPE")
    if not (kind := args.keyword(*FIELD_OPTIONS)):
        raise CommandError(f"Invalid field type for field `{_shown(name)}`")
    vector = _vector_options(args) if kind == "VECTOR" else None
    flags, weight, separator = set(), 1.0, b"," if kind == "TAG" and not is_json else b""
    while option := args.keyword(*FIELD_OPTIONS[kind]):
        if option == "PHONETIC":
            raise CommandError("PHONETIC is not supported")
        if option == "WEIGHT":
            if not args:
                raise _bad("weight", _UNCONVERTED)
            weight = args.number("weight", -math.inf)
        elif option != "SEPARATOR":
            flags.add(option)
        elif len(separator := args.value_of(option)) != 1:
            raise CommandError(f"Tag separator must be a single character. Got `{_shown(separator)}`")
    while vector is None and (option := args.keyword("SORTABLE", "NOINDEX")):
        flags.add(option)
        is_unnormalized = is_json or kind == "NUMERIC" or "CASESENSITIVE" in flags
        if option == "SORTABLE" and (args.keyword("UNF") or is_unnormalized):
            flags.add("UNF")
    if {"NOINDEX", "INDEXMISSING"} <= flags:
        raise CommandError(
            f"'Field `{_shown(name)}` cannot be defined with both `NOINDEX` and `INDEXMISSING`'"
        )
    return Field(identifier, name, kind, frozenset(flags), separator, weight, vector)


def _vector_options(args: _Arguments) -> VectorOptions:
    algorithm = args.choice("vector similarity algorithm", ("FLAT", "HNSW", VAMANA))
    count = args.integer("vector similarity number of parameters")
    if count % 2:
        raise CommandError(
            f"Bad number of arguments for vector similarity index: got {count} but expected even number as "
            "algorithm parameters (should be submitted as named arguments)"
        )
    known = [option for option, (only, _, _) in _VECTOR_OPTIONS.items() if not only or algorithm in only]
    values: dict[str, Any] = {}
    for done in range(0, count, 2):
        if not args:
            raise CommandError(f"Expected {count} parameters but got {done}")
        if not (option := args.keyword(*known)):
            raise _bad(f"algorithm {algorithm}", _shown(args.take()))
        _, label, attribute = _VECTOR_OPTIONS[option]
        what = f"vector similarity {algorithm} index {label}"
        if option in _VECTOR_CHOICES:
            values[attribute] = args.choice(what, _VECTOR_CHOICES[option])
        elif option == "EPSILON":
            values[attribute] = args.number(what, 0)
        else:
            values[attribute] = args.integer(what, 0 if option == "INITIAL_CAP" else 1)
    values.pop("", None)
    for option in ("TYPE", "DIM", "DISTANCE_METRIC"):
        if _VECTOR_OPTIONS[option][2] not in values:
            lack = f"cannot create {algorithm} index without specifying {option} argument"
            raise CommandError(f"Missing mandatory parameter: {lack}")
    if values["dimensions"] > DIMENSIONS_MAX:
        raise CommandError(f"DIM is limited to {DIMENSIONS_MAX}")
    options = VectorOptions(algorithm, **values)
    if algorithm == VAMANA:
        _check_vamana(options)
    return options


def _check_vamana(options: VectorOptions) -> None:
    if options.element not in ("FLOAT32", "FLOAT16"):
        raise CommandError("Not supported data type is given. Expected: FLOAT16, FLOAT32")
    if 0 < options.training_threshold < _TRAINING_THRESHOLD_MIN:
        raise CommandError(
            f"Invalid TRAINING_THRESHOLD: cannot be lower than DEFAULT_BLOCK_SIZE ({_TRAINING_THRESHOLD_MIN})"
        )
    if options.training_threshold and not options.compression:
        raise CommandError("TRAINING_THRESHOLD is irrelevant when compression was not requested")
    if options.reduced_dimensions and not options.compression.startswith("LEANVEC"):
        raise CommandError("REDUCE is irrelevant when compression is not of type LeanVec")
