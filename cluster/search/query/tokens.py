"""Splits a query into tokens, and resolves their parameters and escapes.

Punctuation that has no meaning in the grammar separates tokens, as a space does.
"""

from __future__ import annotations

import re
from itertools import islice

from starling.cluster.search.query.options import QueryOptions
from starling.cluster.search.query.tree import Pattern
from starling.cluster.search.words import WIDE_SPACE
from starling.cluster.spec.errors import QUOTED_BYTES_MAX, CommandError

QUERY_BYTES_MAX = 1 << 20
"""Includes each use of a parameter, unless it is a vector."""
TOKENS_MAX = 1 << 15
"""A query is parsed in one step, so this bounds the time that other clients wait."""
_TOO_LONG = f"Query is too long: the limits are {QUERY_BYTES_MAX} bytes and {TOKENS_MAX} tokens"

_ESCAPABLE = r"[\s!-/:-@\[-`{-~]"
_LETTER = r"[0-9A-Za-z_\x80-\xff]"
_WORD_START = rf"(?:{_LETTER}|\\{_ESCAPABLE})"
_WORD = rf"{_WORD_START}{_LETTER}*+(?:\\{_ESCAPABLE}{_LETTER}*+)*"
_SINGLE_QUOTED = r"'[^'\\]*(?:\\.[^'\\]*)*'"
_QUOTED = _SINGLE_QUOTED + "|" + _SINGLE_QUOTED.replace("'", '"')
_ESCAPE = re.compile(rf"\\({_ESCAPABLE})".encode())
_KEPT_BACKSLASH = re.compile(rb"\\(?![\s!-/:-@\[\]-`{-~])")
_PHRASE_WORD = re.compile(rf"(?:{_LETTER}|\\.)+".encode(), re.DOTALL)
_WIDE_SPACE = re.compile(WIDE_SPACE)
_REST_OF_WORD = re.compile(rf"(?:[.+#]*+[-~]++(?![@(])(?:{_WORD}(?:\.{_WORD})*+\*?)?)++".encode())
"""As in `wi-fi`, `U.S.-based` and `gpt-3.5`. A field or a group always starts a term."""
_PIECE = re.compile(rf"({_WORD})(\*?)".encode())
_TAG_SET = r'\{(?:"(?:[^"\\]|\\.)*+"|[^\\}]|\\.)*+'
_SPACE_OR_KEPT = re.compile(
    rb"(\\?%b)|\\.|@%b\s*+:(?:\s*+%b)?" % (WIDE_SPACE, _WORD.encode(), _TAG_SET.encode()), re.DOTALL
)


def _token_pattern(*, is_legacy: bool) -> re.Pattern[bytes]:
    """The last group that matches names a token's kind. Punctuation matches none, and is its own kind."""
    sign, modern = ("-", "(?!)") if is_legacy else ("[-+]", "")
    number = (
        rf"(?:{sign}\d+(?:\.\d+)?|\d+\.\d+)(?:[eE]{sign}?\d+)?|\d+[eE]{sign}\d+"
        rf"|(?:\d+(?:[eE]\d+)?|[-+]?(?i:inf))(?!{_WORD_START})"
    )
    quoted = f"{modern}(?:{_QUOTED})"
    alternatives = (
        r"[(){}\[\]|:;~%]",
        rf"@(?P<field>{_WORD})(?:{modern}\s*(?P<comparison>[=!]=|[<>]=?))?",
        rf"w{modern}(?P<wildcard>{_SINGLE_QUOTED})",
        rf"(?:(?=[-+0-9iI])(?P<number>{number})|(?P<word>{_WORD})|(?P<param>\${_WORD})"
        rf"|(?P<quoted>{quoted}))(?P<prefix>\*)?",
        rf"\*(?P<suffix>{number}|\$?{_WORD}|{quoted})(?P<infix>\*)?",
        r'[-*"]|=>',
    )
    return re.compile("|".join(alternatives).encode(), re.DOTALL)


_TOKEN, _LEGACY_TOKEN = _token_pattern(is_legacy=False), _token_pattern(is_legacy=True)
_PUNCTUATION = {mark.encode(): mark for mark in (*'(){}[]|:;~%-*"', "=>")}
PATTERN_KINDS = frozenset(("prefix", "suffix", "infix", "wildcard"))
VALUE_KINDS = frozenset(("word", "number", "param"))
_SIGNED_KINDS = frozenset(("-", "~", "number", "prefix"))


def unescaped(text: bytes) -> bytes:
    if ord("\\") not in text:
        return text
    return b"".join(_ESCAPE.split(text)) if _KEPT_BACKSLASH.search(text) else text.replace(b"\\", b"")


def _with_ascii_spaces(text: bytes) -> bytes:
    """Replaces wide spaces, except in field names and tags, which can contain them. Offsets stay the same."""
    if text.isascii() or len(text) > QUERY_BYTES_MAX or not _WIDE_SPACE.search(text):
        return text
    text, count = _SPACE_OR_KEPT.subn(lambda m: b" " * len(m[0]) if m[1] else m[0], text, 2 * TOKENS_MAX)
    if count == 2 * TOKENS_MAX:
        raise CommandError(_TOO_LONG)
    return text


def error_with(message: bytes, *values: bytes) -> CommandError:
    return CommandError(message % tuple(value[:QUOTED_BYTES_MAX] for value in values))


class Tokens:
    """A position in a query. `kind` is that of the next token, or "end"."""

    __slots__ = ("_bytes", "_count", "_kinds", "_matches", "_options", "at", "is_legacy", "kind")

    def __init__(self, text: bytes, options: QueryOptions) -> None:
        self.is_legacy = options.dialect == 1
        self._options = options
        text = _with_ascii_spaces(text)
        scanner = (_LEGACY_TOKEN if self.is_legacy else _TOKEN).finditer(text, 0, QUERY_BYTES_MAX)
        self._matches = list(islice(scanner, TOKENS_MAX + 1))
        self._bytes = self._count = 0
        self._charge(len(text), len(self._matches))
        self._kinds = [match.lastgroup or _PUNCTUATION[match[0]] for match in self._matches]
        self._kinds += ("end", "end")
        self.at = 0
        self.kind = self._kinds[0]

    def _charge(self, size_bytes: int, count: int) -> None:
        self._bytes += size_bytes
        self._count += count
        if self._bytes > QUERY_BYTES_MAX or self._count > TOKENS_MAX:
            raise CommandError(_TOO_LONG)

    def error(self, message: bytes = b"Syntax error") -> CommandError:
        """As in Redis, it has the next token's offset, and the last text up to there."""
        seen, near = self._matches[: self.at + 1], b""
        for match in reversed(seen):
            if match.lastgroup:
                near = match["field"] or match[0].strip(b"$*\"'")
                break
            if match[0] == b"=>":
                near = match.string[match.start() + 1 : match.end() + 1]
                break
        return error_with(b"%s at offset %s near %s", message, b"%d" % seen[-1].start(), near)

    def note(self, part: object, name: str | bytes, value: object) -> None:
        if self._options.notes is not None:
            self._options.notes[part, name] = value

    def peek(self) -> bytes:
        return self._matches[self.at][0]

    def kind_after(self, count: int) -> str:
        return self._kinds[self.at + count]

    def skip(self, kind: str) -> bool:
        if self.kind != kind:
            return False
        self.at += 1
        self.kind = self._kinds[self.at]
        return True

    def take(self, kind: str) -> re.Match[bytes]:
        if self.kind != kind:
            raise self.error()
        at = self.at
        self.at = at + 1
        self.kind = self._kinds[at + 1]
        return self._matches[at]

    def name(self) -> bytes:
        return unescaped(self.take("field")["field"])

    def blob(self) -> tuple[bytes, bytes]:
        """Takes a parameter, and returns it as written and its value."""
        written = self.take("param")[0]
        return written, self._param(written)

    def value(self) -> bytes:
        """Takes a word, a number or a parameter."""
        if self.kind not in VALUE_KINDS:
            raise self.error()
        return unescaped(self._resolved(self.take(self.kind)[0]))

    def pieces(self) -> list[Pattern] | None:
        """Call it after taking a word. If `-` or `~` continues that, it takes the rest, and returns the words
        in it. These two are operators only at the start of a term.
        """
        if self.kind not in _SIGNED_KINDS:
            return None
        first = self._matches[self.at - 1]
        rest = _REST_OF_WORD.match(first.string, first.end(), QUERY_BYTES_MAX)
        if rest is None:
            return None
        while self.kind != "end" and self._matches[self.at].start() < rest.end():
            self.take(self.kind)
        found = _PIECE.findall(first.string, first.end(), rest.end())
        return [
            self._pattern(unescaped(word), "prefix") if star else Pattern(unescaped(word))
            for word, star in found
        ]

    def tag(self) -> Pattern:
        """Takes a run of values, which may be quoted, and joins them with single spaces."""
        words: list[bytes] = []
        while self.kind in VALUE_KINDS or self.kind == "quoted":
            words.append(self._resolved(self.take(self.kind)[0]))
        if not words:
            raise self.error()
        pattern = Pattern(b" ".join([unescaped(word) for word in words]))
        self.note(pattern, "words", words)
        return pattern

    def phrase(self) -> list[bytes]:
        """Takes the words between quotes. Empty quotes stand for the empty word."""
        if self.is_legacy:
            self.take('"')
            words: list[bytes] = []
            while not (words and self.skip('"')):
                words.append(self.value())
                words += [piece.text for piece in self.pieces() or ()]
            return words
        text = self.take("quoted")[0][1:-1]
        words = [unescaped(match[0]) for match in islice(_PHRASE_WORD.finditer(text), TOKENS_MAX)]
        self._charge(0, len(words))
        return words if text else [b""]

    def pattern(self) -> Pattern:
        """Takes a token of PATTERN_KINDS. A wildcard keeps its escapes, which make `*` and `?` literal."""
        kind, limit = self.kind, self._options.max_expansions
        match = self.take(kind)
        if kind == "wildcard":
            text = match[kind][1:-1]
            return Pattern(self._resolved(text) if text.startswith(b"$") else text, kind, 0, limit)
        return self._pattern(unescaped(self._resolved(match["suffix"] or match[0][:-1])), kind)

    def _pattern(self, text: bytes, kind: str) -> Pattern:
        is_too_short = 0 < len(text) < self._options.min_prefix
        return Pattern(text, kind, 0, 0 if is_too_short else self._options.max_expansions)

    def _resolved(self, text: bytes) -> bytes:
        if text[0] not in b"$\"'":
            return text
        if not text.startswith(b"$"):
            return text[1:-1]
        value = self._param(text)
        self._charge(len(value), 0)
        return value

    def _param(self, text: bytes) -> bytes:
        if self.is_legacy:
            self.at -= 1
            raise self.error()
        value = self._options.params.get(text[1:])
        if value is None:
            raise error_with(b"No such parameter `%s`", text[1:])
        return value
