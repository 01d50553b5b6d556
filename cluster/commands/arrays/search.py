"""ARGREP, which searches a range of an array."""

from __future__ import annotations

import re
from collections.abc import Callable

from starling.cluster.commands.arrays.access import add_index, elements_at, parse_index, parse_limit
from starling.cluster.commands.arrays.expressions import compile_expressions
from starling.cluster.commands.tokens import is_option
from starling.cluster.server.context import Context
from starling.cluster.spec.errors import SYNTAX, CommandError
from starling.cluster.store.arrays.slices import Walk, integer_code
from starling.cluster.store.values.signals import handle_signals
from starling.protocol.glob import Glob, cached_glob
from starling.protocol.resp.types import Reply

_EXACT, _MATCH, _GLOB, _RE = range(4)
_KINDS = {b"exact": _EXACT, b"match": _MATCH, b"glob": _GLOB, b"re": _RE}
_SPECIAL = re.compile(rb"[*?[\\]")
_PREDICATES_MAX = 250
_CACHED_GLOB_BYTES_MAX = 1024


class _Predicate:
    __slots__ = ("code", "glob", "kind", "search", "text")

    kind: int
    text: bytes
    code: int
    glob: Glob
    search: Callable[[bytes], bool]

    def prepare(self, ignores_case: bool) -> None:
        if ignores_case and self.kind != _RE:
            self.text = self.text.lower()
        self.code = integer_code(self.text)
        if self.kind == _GLOB:
            self.glob = cached_glob(self.text) if len(self.text) < _CACHED_GLOB_BYTES_MAX else Glob(self.text)
            # Only an element with the pattern's first literal part is worth copying.
            self.text = _SPECIAL.split(self.text.lstrip(b"*?"), 1)[0]

    def holds(self, walk: Walk, ignores_case: bool) -> bool:
        if self.kind == _RE:
            text = walk.text()
            return self.search(text if text.isascii() else text.decode("latin-1").encode())
        if self.kind == _GLOB:
            if ignores_case:
                return self.glob.matches(walk.lowercase())
            return walk.contains(self.text) and self.glob.matches(walk.text())
        if walk.is_integer or not ignores_case:
            return walk.equals(self.text, self.code) if self.kind == _EXACT else walk.contains(self.text)
        spare = walk.end - walk.start - len(self.text)
        return (spare == 0 or (spare > 0 and self.kind == _MATCH)) and self.text in walk.lowercase()


class _Query:
    __slots__ = ("ignores_case", "limit", "needs_all", "predicates", "with_values")

    def parse(self, args: tuple[bytes, ...]) -> None:
        self.predicates: list[_Predicate] = []
        self.limit, at = -1, 0
        self.ignores_case = self.needs_all = self.with_values = False
        while at < len(args):
            name, at = args[at].lower(), at + 1
            if name in _KINDS and at < len(args):
                self._add(_KINDS[name], args[at])
                at += 1
            elif name == b"limit" and at < len(args):
                self.limit, at = parse_limit(args[at]), at + 1
            elif name in (b"and", b"or"):
                self.needs_all = is_option(name, b"and")
            elif name == b"withvalues":
                self.with_values = True
            elif name == b"nocase":
                self.ignores_case = True
            else:
                raise CommandError(SYNTAX)
        if not self.predicates:
            raise CommandError(SYNTAX)
        self._prepare()

    def _add(self, kind: int, text: bytes) -> None:
        if len(self.predicates) == _PREDICATES_MAX:
            raise CommandError(f"ERR too many predicates, maximum is {_PREDICATES_MAX}")
        if kind == _RE and len(text) > 2048:
            raise CommandError("ERR regular expression is too long, maximum is 2048 bytes")
        predicate = _Predicate()
        predicate.kind, predicate.text = kind, text
        self.predicates.append(predicate)

    def _prepare(self) -> None:
        patterns = []
        for predicate in self.predicates:
            predicate.prepare(self.ignores_case)
            if predicate.kind == _RE:
                patterns.append(predicate.text)
        if patterns:
            searches = compile_expressions(tuple(patterns), self.ignores_case)
            for predicate in self.predicates:
                if predicate.kind == _RE:
                    predicate.search = searches[predicate.text]

    def holds(self, walk: Walk) -> bool:
        for predicate in self.predicates:
            if predicate.holds(walk, self.ignores_case) != self.needs_all:
                return not self.needs_all
        return self.needs_all


def argrep(ctx: Context, key: bytes, start: bytes, end: bytes, *args: bytes) -> Reply:
    return _grep(ctx, key, start, end, args)


def _bound(text: bytes) -> int:
    """Returns 0 for `+`, which depends on the array."""
    return 0 if text in (b"-", b"+") else parse_index(text)


def _grep(ctx: Context, key: bytes, start_text: bytes, end_text: bytes, args: tuple[bytes, ...]) -> Reply:
    start, end, query = _bound(start_text), _bound(end_text), _Query()
    query.parse(args)
    elements = elements_at(ctx, key)
    if elements is None:
        return []
    last = elements.length() - 1
    walk = elements.walk(last if start_text == b"+" else start, last if end_text == b"+" else end)
    out, count, visited = ctx.reply(), 0, 0
    mark = out.begin_array()
    while count != query.limit and walk.advance():
        visited += 1
        if not visited & 127:  # An element may take long, and the walk itself yields rarely.
            handle_signals()
        if query.holds(walk):
            count += 1
            if query.with_values:
                out.array(2)
            add_index(out, walk.index)
            if query.with_values:
                walk.reply(out)
    out.end_array(mark, count)
    return out.finish()
