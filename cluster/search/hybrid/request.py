"""Parses the arguments of FT.HYBRID. Those after the two queries are mostly FT.AGGREGATE's."""

from __future__ import annotations

import re
from dataclasses import field
from math import isfinite
from typing import Final

from starling.cluster.search.aggregation.request import (
    Apply,
    Arrange,
    Group,
    Load,
    Request,
    RequestParser,
    bad_arguments,
    unsigned,
)
from starling.cluster.search.aggregation.values import printable
from starling.cluster.search.query.conditions import number_of
from starling.cluster.spec.errors import CommandError
from starling.protocol.values import mutable

KEY, SCORE = b"__key", b"__score"

_YIELD: Final = b"YIELD_SCORE_AS"
_ATTRIBUTES: Final = {
    b"KNN": (b"K", b"EF_RUNTIME", b"SHARD_K_RATIO", _YIELD),
    b"RANGE": (b"RADIUS", b"EPSILON", _YIELD),
    b"FILTER": (b"POLICY", b"BATCH_SIZE"),
    b"RRF": (b"CONSTANT", b"WINDOW", _YIELD),
    b"LINEAR": (b"ALPHA", b"BETA", b"WINDOW", _YIELD),
}
_UNSUPPORTED: Final = (b"ADDSCORES", b"EXPLAINSCORE")
_PARAMETER: Final = re.compile(rb"\$(\w+)")


@mutable
class Side:
    """One of the two queries. `count` of its best results are fused, and show their score under `name`."""

    query: bytes
    count: int = 20
    weight: float = 1.0
    name: bytes | None = None


@mutable
class Hybrid:
    request: Request
    text: Side
    vector: Side
    """Its query is the filter."""
    field_name: bytes = b""
    blob: bytes = b""
    radius: float | None = None
    attributes: dict[bytes, bytes] = field(default_factory=dict)
    """Those of a vector query of FT.SEARCH."""
    is_relative: bool = False
    """Whether text scores are shares of the highest."""
    constant: float | None = 60.0
    """That of RRF. None stands for LINEAR."""
    name: bytes = SCORE
    hidden: set[bytes] = field(default_factory=set)
    """The properties that the stages can use, but the reply leaves out."""
    only_counts: bool = False

    def names(self) -> set[bytes]:
        return {
            each for each in (KEY, SCORE, self.name, self.text.name, self.vector.name) if each is not None
        }


def parse_hybrid(args: list[bytes]) -> Hybrid:
    return _HybridParser(args).hybrid()


class _HybridParser(RequestParser):
    def __init__(self, args: list[bytes]) -> None:
        super().__init__(args)
        self._hybrid = Hybrid(self._request, Side(b""), Side(b"*"))
        self._given: dict[bytes, dict[bytes, bytes]] = {}
        """The attributes of each clause."""

    def hybrid(self) -> Hybrid:
        hybrid = self._hybrid
        options = self._request.options
        while self._at < len(self._args) and (end := options.take(self._args, self._at)) > self._at:
            self._at = end  # The node's settings come first.
        options.dialect = 2
        self._query_count()
        self._search()
        self._vsim()
        self.parse()
        if match := _PARAMETER.fullmatch(hybrid.blob):
            if match[1] not in options.params:
                raise CommandError(f"No such parameter `{printable(match[1])}`")
            hybrid.blob = options.params[match[1]]
        self._set_method()
        self._set_vector_query()
        self._complete_stages()
        return hybrid

    def _long(self, option: str) -> bytes:
        """Like _next(), for a query or vector, which does not count toward the size of the pipeline."""
        if self._at == len(self._args):
            self._next(option)
        self._at += 1
        return self._args[self._at - 1]

    def _expect(self, token: bytes) -> None:
        if not self._accept(token):
            found = f", not `{printable(self._args[self._at])}`" if self._at < len(self._args) else ""
            raise CommandError(f"Expected {token.decode()}{found}")

    def _query_count(self) -> None:
        """The number of queries is optional."""
        count = unsigned(self._args[self._at]) if self._at < len(self._args) else None
        if count is not None:
            if count != 2:
                raise CommandError(f"FT.HYBRID supports only two subqueries, not {count}")
            self._at += 1

    def _search(self) -> None:
        hybrid = self._hybrid
        self._expect(b"SEARCH")
        hybrid.text.query = self._long("SEARCH")
        while True:
            if self._accept(b"SCORER"):
                scorer = self._next("SCORER")
                hybrid.is_relative = scorer == b"BM25STD.NORM"
                self._request.options.take([b"SCORER", b"BM25STD" if hybrid.is_relative else scorer], 0)
            elif self._accept(_YIELD):
                hybrid.text.name = self._next("YIELD_SCORE_AS")
            else:
                return

    def _vsim(self) -> None:
        """A first FILTER belongs to it, and a later one is a stage."""
        hybrid, given = self._hybrid, self._given
        self._expect(b"VSIM")
        name, hybrid.blob = self._next("VSIM"), self._long("VSIM")
        if not name.startswith(b"@"):
            raise CommandError("Missing @ prefix for vector field name")
        hybrid.field_name = name[1:]
        while True:
            if method := next((each for each in (b"KNN", b"RANGE") if self._accept(each)), None):
                if b"KNN" in given or b"RANGE" in given:
                    raise CommandError("VSIM takes only one of KNN and RANGE")
                self._clause(method, self._counted(method.decode()))
                hybrid.vector.name = given[method].get(_YIELD, hybrid.vector.name)
            elif b"FILTER" not in given and self._accept(b"FILTER"):
                text = self._long("FILTER")
                count = unsigned(text)  # Redis 8.6 puts a count before the query.
                hybrid.vector.query = self._long("FILTER") if count else text
                self._clause(b"FILTER", [self._next("FILTER") for _ in range(1, count or 0)])
            elif self._accept(_YIELD):
                hybrid.vector.name = self._next("YIELD_SCORE_AS")
            else:
                return

    def _clause(self, clause: bytes, pairs: list[bytes]) -> None:
        attributes = self._given[clause] = {}
        if len(pairs) % 2:
            raise bad_arguments(clause.decode(), "Each attribute needs a value")
        for name, value in zip(map(bytes.upper, pairs[::2]), pairs[1::2], strict=True):
            if name not in _ATTRIBUTES[clause] or name in attributes:
                problem = "Duplicate" if name in attributes else "Unknown"
                raise CommandError(f"{problem} argument `{printable(name)}` in {clause.decode()}")
            attributes[name] = value

    def _option(self, option: bytes) -> None:
        if option.upper() == b"COMBINE":
            method = self._next("COMBINE").upper()
            if method not in (b"RRF", b"LINEAR") or self._given.keys() & {b"RRF", b"LINEAR"}:
                raise bad_arguments("COMBINE", "Expected one of RRF and LINEAR, once")
            self._clause(method, self._counted(method.decode()))
            if self._accept(_YIELD):
                self._given[method][_YIELD] = self._next("YIELD_SCORE_AS")
        elif option.upper() in _UNSUPPORTED:
            raise CommandError(f"ERR {option.upper().decode()} is not supported")
        elif option.upper() != b"NOSORT":  # It promises no order, so that of the scores will do.
            super()._option(option)

    def _set_method(self) -> None:
        hybrid = self._hybrid
        attributes = self._given.get(b"LINEAR", self._given.get(b"RRF", {}))
        if b"LINEAR" in self._given:
            if (b"ALPHA" in attributes) != (b"BETA" in attributes):
                raise bad_arguments("LINEAR", "ALPHA and BETA must be given together")
            hybrid.constant = None
            hybrid.text.weight = _decimal(attributes, b"ALPHA", 0.3, is_signed=True)
            hybrid.vector.weight = _decimal(attributes, b"BETA", 0.7, is_signed=True)
        else:
            hybrid.constant = _decimal(attributes, b"CONSTANT", 60.0)
        hybrid.text.count = hybrid.vector.count = _positive(attributes, b"WINDOW", hybrid.text.count)
        hybrid.name = attributes.get(_YIELD, SCORE)
        names = [each for each in (hybrid.text.name, hybrid.vector.name, hybrid.name) if each is not None]
        if len(hybrid.names()) != len(names) + 1 + (hybrid.name != SCORE):
            raise bad_arguments("YIELD_SCORE_AS", "The name is reserved or used twice")

    def _set_vector_query(self) -> None:
        hybrid, given = self._hybrid, self._given
        for method, name in ((b"KNN", b"K"), (b"RANGE", b"RADIUS")):
            if method in given and name not in given[method]:
                raise CommandError(f"Missing required argument {name.decode()}")
        attributes = given.get(b"KNN", {}) | given.get(b"RANGE", {}) | given.get(b"FILTER", {})
        if b"RANGE" in given:
            hybrid.radius = _decimal(attributes, b"RADIUS", 0.0)
        else:
            hybrid.vector.count = min(hybrid.vector.count, _positive(attributes, b"K", 10))
        if not 0 < _decimal(attributes, b"SHARD_K_RATIO", 1.0) <= 1:  # Each shard sends all K regardless.
            raise _invalid(b"SHARD_K_RATIO")
        names = b"EF_RUNTIME", b"EPSILON", b"BATCH_SIZE"
        hybrid.attributes = {name: attributes[name] for name in names if name in attributes}
        if policy := attributes.get(b"POLICY"):
            hybrid.attributes[b"HYBRID_POLICY"] = b"ADHOC_BF" if policy.upper() == b"ADHOC" else policy

    def _complete_stages(self) -> None:
        """The key and the score are shown unless there is a LOAD, which can name them too."""
        hybrid, request = self._hybrid, self._request
        given, request.stages = request.stages, []
        has_load = any(isinstance(each, Load) for each in given)
        hybrid.hidden = {KEY, SCORE} if has_load else {SCORE} - {hybrid.name}
        for stage in given:
            if isinstance(stage, Load) and stage.paths is not None:
                hybrid.hidden -= stage.paths.keys()
                copied = [name for name, path in stage.paths.items() if path == SCORE]
                request.stages += [Apply(b"@" + SCORE, name) for name in copied]
            elif isinstance(stage, Apply) and stage.name is not None:
                hybrid.hidden.discard(stage.name)
            elif isinstance(stage, Group):
                hybrid.hidden.clear()
            request.stages.append(stage)
        request.find_counted()
        last = self._arrange() if request.cursor_count is None else Arrange()  # Adds the default LIMIT.
        if request.only_counts and last.offset:
            raise CommandError("The `offset` of the LIMIT must be 0 when `num` is 0")
        # The total is known only after the fusion, so the rows are needed even then.
        hybrid.only_counts, request.only_counts = request.only_counts, False


def _decimal(
    attributes: dict[bytes, bytes], name: bytes, default: float, *, is_signed: bool = False
) -> float:
    number = number_of(attributes[name]) if name in attributes else default
    if not isfinite(number) or (number < 0 and not is_signed):
        raise _invalid(name)
    return number


def _positive(attributes: dict[bytes, bytes], name: bytes, default: int) -> int:
    number = unsigned(attributes[name]) if name in attributes else default
    if not number:
        raise _invalid(name)
    return number


def _invalid(name: bytes) -> CommandError:
    return CommandError(f"Invalid {name.decode()} value")
