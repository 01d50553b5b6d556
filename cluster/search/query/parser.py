"""Parses a query by precedence climbing. Dialects 3 and 4 have the syntax of dialect 2.

A part that has only stopwords is None, and its parent leaves it out.
"""

from __future__ import annotations

from collections.abc import Collection
from math import inf, isnan

from starling.cluster.search.query.conditions import (
    number_of,
    parse_brackets,
    parse_comparison,
    parse_nearest,
    parse_tags,
    set_vector_option,
)
from starling.cluster.search.query.options import QueryOptions
from starling.cluster.search.query.tokens import PATTERN_KINDS, VALUE_KINDS, Tokens, error_with, unescaped
from starling.cluster.search.query.tree import (
    VAMANA_ATTRIBUTES,
    And,
    Circle,
    Everything,
    FieldNode,
    Missing,
    Nearest,
    Node,
    Not,
    Optional,
    Or,
    Pattern,
    Range,
    Tags,
    Term,
    VectorRange,
)
from starling.cluster.search.schema import Schema
from starling.cluster.search.words import folded_words, words_of
from starling.cluster.spec.errors import CommandError
from starling.protocol.integers import parse_integer

DEPTH_MAX = 128
FUZZY_DISTANCE_MAX = 3
_ANY_SLOP = 1 << 30

# An operand continues while the next token's power is above the floor that its operator gave it. Any token
# but `|` continues it with an implied AND. The irregular powers are those that Redis shows in FT.EXPLAIN.
_OR, _TEXT_OR, _AND, _TIGHT, _LEGACY_OR = 1, 2, 3, 4, 5
_POWERS = {
    "|": _OR,
    **dict.fromkeys(("field", "comparison", "word", "quoted", "(", "-", "~"), _AND),
    **dict.fromkeys(("number", "param", "%", *PATTERN_KINDS), _TIGHT),
}
_LEGACY_POWERS = {**dict.fromkeys(_POWERS, _AND), "~": 1, "-": 2, '"': 2, "|": _LEGACY_OR}

_KINDS = {Tags: "TAG", Range: "NUMERIC", Circle: "GEO", VectorRange: "VECTOR", Nearest: "VECTOR"}
_VECTOR_ATTRIBUTES = (
    b"YIELD_DISTANCE_AS", b"EF_RUNTIME", b"EPSILON", b"HYBRID_POLICY", b"BATCH_SIZE", *VAMANA_ATTRIBUTES,
)  # fmt: skip
_BOOLEANS = {b"true": True, b"1": True, b"false": False, b"0": False}
_UNKNOWN_FIELD = b"Unknown field `%s`"
_NEEDS_INDEXEMPTY = "Use `INDEXEMPTY` in field creation in order to index and query for empty strings"


def parse_query(text: bytes, schema: Schema, options: QueryOptions) -> Node:
    return Everything() if text == b"*" else _Parser(text, schema, options).query()


def check_field(schema: Schema, name: bytes, kind: str) -> None:
    """A condition that cannot be tested is an error. If it matched nothing, its negation would match all."""
    field = schema.by_name.get(name)
    if field is None:
        raise error_with(_UNKNOWN_FIELD, name)
    if field.kind != kind:
        raise error_with(b"Expected a %s field, but `%s` is %s", kind.encode(), name, field.kind.encode())
    if "NOINDEX" in field.flags:
        raise error_with(b"Field `%s` cannot be searched, because it has NOINDEX", name)


class _Parser:
    def __init__(self, text: bytes, schema: Schema, options: QueryOptions) -> None:
        self.tokens = Tokens(text, options)
        self.schema = schema
        self.options = options
        # FT.EXPLAIN shows the conditions that cannot match too.
        self.is_explaining = options.notes is not None
        self.powers = _LEGACY_POWERS if self.tokens.is_legacy else _POWERS
        self.fields = schema.by_name
        self.depth = self.negations = 0
        # The TEXT fields that a word is looked for in, and whether `@name:` chose them.
        self.scope: tuple[bytes, ...] | None = None
        self.is_scoped = False
        # The position of the last `@name`.
        self.field_at = -1
        # Groups with a scope or attributes, which must not spread to the operands that follow.
        self.closed: set[Node | None] = set()
        self.phrases: set[Node] = set()
        self.compounds: set[Node | None] = set()
        self.vectors: list[Nearest | VectorRange] = []
        self.terms: list[Term] = []
        if options.in_fields:
            self.narrow(options.in_fields)

    def query(self) -> Node:
        tokens = self.tokens
        if tokens.kind == "end":
            return Or([])
        node = Everything() if self.skip_star() else self.expression(0)
        if not tokens.is_legacy and tokens.skip("=>"):
            tokens.take("[")
            self.drop_stems(0)
            nearest = parse_nearest(tokens, node or Everything())
            self.attributes(nearest)
            nearest.distance_name = nearest.distance_name or b"__%s_score" % nearest.name
            self.vectors.append(nearest)
            node = self.checked(nearest)
        if tokens.kind != "end":
            raise tokens.error()
        if self.vectors:
            self.check_distance_names()
        return node or Or([])

    def skip_star(self) -> bool:
        """`*` can only be the whole filter."""
        tokens, count = self.tokens, 0
        while not tokens.is_legacy and tokens.kind_after(count) == "(":
            count += 1
        if tokens.kind_after(count) != "*":
            return False
        for kind in "(" * count + "*" + ")" * count:
            tokens.take(kind)
        return True

    def check_distance_names(self) -> None:
        seen = set()
        for name in filter(None, [node.distance_name for node in self.vectors]):
            if name in self.fields:
                raise error_with(b"Property `%s` already exists in schema", name)
            if name in seen:
                raise error_with(b"Property `%s` specified more than once", name)
            seen.add(name)

    def expression(self, floor: int) -> Node | None:
        tokens = self.tokens
        self.depth += 1
        if self.depth > DEPTH_MAX:
            raise CommandError(f"Query is nested too deeply: the limit is {DEPTH_MAX} levels")
        start, has_alternatives = tokens.at, False
        node = self.operand()
        if tokens.kind == "=>":
            self.attributes(node)
        while power := self.powers.get(tokens.kind, 0):
            if self.field_at < start and not tokens.is_legacy and tokens.kind in ("field", "comparison"):
                power = _TEXT_OR
            if power <= floor:
                break
            if tokens.skip("|"):
                # In dialect 2, `a|b|c @f:d` is `(a|b|c) @f:d`, although `a|b @f:d` is `a|(b @f:d)`.
                if has_alternatives and self.field_at < start:
                    power = max(power, _TEXT_OR)
                has_alternatives = True
                node = self.joined(Or, node, self.expression(power))
            else:
                node = self.joined(And, node, self.expression(max(power, _AND)))
        self.depth -= 1
        return node

    def joined(self, kind: type[And | Or], left: Node | None, right: Node | None) -> Node | None:
        if left is None or right is None:
            return left or right
        if kind is And and isinstance(right, And) and right in self.compounds and right not in self.closed:
            for child in right.children:  # A slop must count the words of `wi-fi` like any others.
                left = self.joined(And, left, child)
            return left
        if isinstance(left, kind) and left not in self.closed:
            left.children.append(right)
            return left
        if kind is Or:
            return Or([left, right])
        slop, is_in_order = self.options.slop, self.options.is_in_order
        return And([left, right], _ANY_SLOP if slop is None and is_in_order else slop, is_in_order)

    def operand(self) -> Node | None:
        tokens = self.tokens
        kind = tokens.kind
        if kind in ("field", "comparison"):
            if self.is_scoped and not tokens.is_legacy:
                raise tokens.error()
            self.field_at = tokens.at
            return self.field() if kind == "field" else self.comparison()
        if kind in VALUE_KINDS:
            return self.legacy_words() if tokens.is_legacy else self.word()
        if tokens.skip("("):
            node = self.expression(0)
            tokens.take(")")
            return node
        if kind in ("-", "~"):
            tokens.take(kind)
            first = len(self.terms)
            self.negations += kind == "-"
            node = self.expression(self.powers[kind])
            self.negations -= kind == "-"
            self.drop_stems(first)
            return node and (Not(node) if kind == "-" else Optional(node))
        if kind in PATTERN_KINDS:
            return self.compound(self.term(tokens.pattern()), tokens.pieces())
        return self.fuzzy() if kind == "%" else self.phrase()

    def field(self) -> Node | None:
        tokens = self.tokens
        names = [tokens.name()]
        while tokens.skip("|"):
            names.append(unescaped(tokens.take("word")[0]))
        tokens.take(":")
        if len(names) == 1 and tokens.skip("{"):
            return self.checked(parse_tags(tokens, names[0]))
        if len(names) == 1 and tokens.skip("["):
            condition = parse_brackets(tokens, names[0])
            if isinstance(condition, VectorRange):
                self.attributes(condition)
                self.vectors.append(condition)
            return self.checked(condition)
        outer = self.scope, self.is_scoped
        # Clients expect no match in a NOINDEX field. Only a negation would turn that into a wrong one.
        self.narrow(names if self.negations else [each for each in names if not self.is_unindexed_text(each)])
        self.is_scoped = True
        node = self.expression(_AND)
        self.scope, self.is_scoped = outer
        self.closed.add(node)
        if (notes := self.options.notes) is not None:
            notes[node, "scope"] = set(names).intersection(notes.get((node, "scope"), names))
        return node

    def comparison(self) -> Node:
        name, operator = self.tokens.take("comparison").group("field", "comparison")
        node = self.checked(parse_comparison(self.tokens, unescaped(name), operator))
        return Not(node) if operator == b"!=" else node

    def missing(self) -> Node:
        tokens = self.tokens
        tokens.take("(")
        self.field_at = tokens.at
        field = self.fields.get(name := tokens.name())
        tokens.take(")")
        if field is None:
            raise error_with(_UNKNOWN_FIELD, name)
        if "INDEXMISSING" not in field.flags:
            raise error_with(b"'ismissing' requires field '%s' to be defined with 'INDEXMISSING'", field.name)
        return Missing(name)

    def checked(self, node: FieldNode) -> Node:
        check_field(self.schema, node.name, _KINDS[type(node)])
        for pattern in node.patterns if type(node) is Tags else ():
            if not pattern.text:
                self.check_empty(pattern, (node.name,))
        return node

    def check_empty(self, pattern: Pattern, names: tuple[bytes, ...]) -> None:
        if pattern.kind == "exact" and not any("INDEXEMPTY" in self.fields[name].flags for name in names):
            raise CommandError(_NEEDS_INDEXEMPTY)

    def is_unindexed_text(self, name: bytes) -> bool:
        field = self.fields.get(name)
        return field is not None and field.kind == "TEXT" and "NOINDEX" in field.flags

    def narrow(self, names: Collection[bytes]) -> None:
        for name in names:
            check_field(self.schema, name, "TEXT")
        outer = self.fields if self.scope is None else self.scope
        self.scope = tuple({name: None for name in names if name in outer})

    def is_stopword(self, word: bytes) -> bool:
        is_listed = folded_words(word, self.schema.is_turkish) in self.schema.folded_stopwords
        return is_listed and not self.options.keeps_stopwords

    def word(self) -> Node | None:
        tokens = self.tokens
        kind, word = tokens.kind, tokens.value()
        if kind == "word":
            if tokens.kind == "(" and not tokens.is_legacy and word.lower() == b"ismissing":
                return self.missing()
            return self.compound(self.plain(Pattern(word)), tokens.pieces())
        pieces = tokens.pieces()
        if pieces is not None and kind == "number":  # As in `3.5-inch`.
            return self.compound(None, [*map(Pattern, words_of(word)), *pieces])
        node = self.term(Pattern(word), self.language())
        if self.is_explaining and not (tokens.is_legacy or isnan(number_of(word))):
            tokens.note(node, "number", value=True)
        return self.compound(node, pieces)

    def language(self) -> str | None:
        return None if self.options.is_verbatim else self.options.language or self.schema.language

    def plain(self, word: Pattern) -> Node | None:
        return None if word.text == b"_" or self.is_stopword(word.text) else self.term(word, self.language())

    def compound(self, node: Node | None, pieces: list[Pattern] | None) -> Node | None:
        """The words of `wi-fi` are one operand, so that a field or a negation applies to all of them."""
        if pieces:
            for piece in pieces:
                node = self.joined(
                    And, node, self.plain(piece) if piece.kind == "exact" else self.term(piece)
                )
            self.compounds.add(node)
        return node

    def legacy_words(self) -> Node | None:
        """In dialect 1, a run of words is one operand. It ends at a stopword, or a number after two."""
        tokens = self.tokens
        node = self.word()
        if node and tokens.kind == "number":
            node = self.joined(And, node, self.word())
        while node and tokens.kind == "word" and not self.is_stopword(tokens.peek()):
            node = self.joined(And, node, self.word())
        return node

    def term(self, pattern: Pattern, language: str | None = None) -> Node:
        if self.scope == () and not self.is_explaining:
            return Or([])
        if self.scope and not pattern.text:
            self.check_empty(pattern, self.scope)
        self.terms.append(Term(pattern, self.scope, language))
        return self.terms[-1]

    def drop_stems(self, first: int) -> None:
        """As in Redis, a word matches only itself under `-` and `~`, and in the filter of a KNN query."""
        while len(self.terms) > first:
            self.terms.pop().language = None

    def fuzzy(self) -> Node | None:
        distance = 0
        while distance < FUZZY_DISTANCE_MAX and self.tokens.skip("%"):
            distance += 1
        word, pieces, limit = self.tokens.value(), self.tokens.pieces(), self.options.max_expansions
        for _ in range(distance):
            self.tokens.take("%")
        others = [Pattern(piece.text, "fuzzy", distance, limit) for piece in pieces or ()]
        return self.compound(self.term(Pattern(word, "fuzzy", distance, limit)), others)

    def phrase(self) -> Node:
        """Stopwords have no position in a document, so a phrase must leave them out to match its own text."""
        is_legacy = self.tokens.is_legacy
        terms = [self.term(Pattern(word)) for word in self.tokens.phrase() if not self.is_stopword(word)]
        if not terms:
            return Or([])
        if len(terms) == 1 and not (self.is_explaining and self.terms[-1].pattern.text and not is_legacy):
            return terms[0]
        node = And(terms, slop=0, is_in_order=True)
        self.closed.add(node)
        self.phrases.add(node)
        self.tokens.note(node, "phrase", value=True)
        return node

    def attributes(self, node: Node | None) -> None:
        """Parses any number of `=>{$name: value; ...}`."""
        tokens = self.tokens
        while tokens.kind == "=>" and (tokens.is_legacy or tokens.kind_after(1) != "["):
            tokens.take("=>")
            tokens.take("{")
            while tokens.kind == "param":
                name = tokens.take("param")[0][1:]
                tokens.take(":")
                value = tokens.value()
                if node and not self.set_attribute(node, name, value):
                    raise error_with(b"Invalid value (%s) for `%s`", value, name)
                if not tokens.skip(";"):
                    break
            tokens.take("}")
            self.closed.add(node)

    def set_attribute(self, node: Node, written: bytes, value: bytes) -> bool:
        """Returns whether the value is valid."""
        name = written.lower()
        group = node if type(node) is And and node not in self.phrases else None
        flag = _BOOLEANS.get(value.lower())
        if name == b"weight":
            node.weight = number_of(value)
            return 0 <= node.weight < inf
        if name == b"slop":
            slop = parse_integer(value)
            self.tokens.note(node, "slop", slop)
            if group and slop is not None and slop >= 0:
                group.slop = min(slop, _ANY_SLOP)
            return slop is not None and slop >= -1
        if name == b"inorder":
            self.tokens.note(node, "inorder", flag)
            if group and flag:
                group.is_in_order = True
                group.slop = _ANY_SLOP if group.slop is None else group.slop
            return flag is not None
        if name == b"phonetic":
            if flag:
                raise CommandError("The attribute $phonetic is not supported")
            return flag is not None
        if name.upper() not in _VECTOR_ATTRIBUTES or not isinstance(node, Nearest | VectorRange):
            raise error_with(b"Invalid attribute %s", name)
        set_vector_option(self.tokens, node, written, value)
        return True
