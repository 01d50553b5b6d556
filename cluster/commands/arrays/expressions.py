"""Translates ARGREP's POSIX extended regular expressions for the linear-time engine of JSON filters.

Redis matches bytes, and has the escapes of the TRE library, such as `\\d` and `\\<`. The engine matches
characters, so each byte stands for its Latin-1 character, and each class and case variant is spelled out.
"""

from __future__ import annotations

import re
import string
from collections.abc import Callable, Iterable
from functools import lru_cache
from typing import TypeAlias

from starling.cluster.spec.errors import CommandError
from starling.cluster.store.json.patterns import refused, searcher

_SIZE_MAX = 16_384
"""The atoms of a request after all counts are expanded. Compiling and matching take time in proportion."""
_DEPTH_MAX = 200
"""The engine refuses an expression that is nested more deeply."""
_COUNT_MAX = 255
_ALL = frozenset(range(256))
_ALPHANUMERIC = string.ascii_letters + string.digits
_CLASSES = {
    "alnum": _ALPHANUMERIC, "alpha": string.ascii_letters, "blank": " \t", "digit": string.digits,
    "cntrl": "".join(map(chr, range(32))) + "\x7f", "graph": _ALPHANUMERIC + string.punctuation,
    "lower": string.ascii_lowercase, "print": _ALPHANUMERIC + string.punctuation + " ",
    "punct": string.punctuation, "space": string.whitespace, "upper": string.ascii_uppercase,
    "xdigit": string.hexdigits,
}  # fmt: skip
_CLASS_ESCAPES = {"d": string.digits, "s": string.whitespace, "w": _ALPHANUMERIC + "_"}
_CONTROL_ESCAPES = dict(zip("aefnrt", "\a\x1b\f\n\r\t", strict=True))
_ASSERTIONS = {"b": r"(?-u:\b)", "B": r"(?-u:\B)", "<": r"(?-u:\b{start})", ">": r"(?-u:\b{end})"}
_FLAGS = re.compile(r"\?([irU]*)(?:-([irU]*))?([:)])")
_HEXADECIMAL = re.compile(r"\{([0-9a-fA-F]*)\}|([0-9a-fA-F]{0,2})")
_COUNTS = re.compile(r"([0-9]*)(,?)([0-9]*)(\}?)")
_NAMED_CLASS = re.compile(r"\[:([^:]*):\]")

_Part: TypeAlias = tuple[str, int, int]
"""A translated expression, its number of atoms, and its depth."""


@lru_cache(maxsize=8)
def compile_expressions(
    patterns: tuple[bytes, ...], ignores_case: bool
) -> dict[bytes, Callable[[bytes], bool]]:
    """Returns each pattern's test, which takes the UTF-8 form of a Latin-1 text. Raises CommandError."""
    searches, total = {}, 0
    for pattern in patterns:
        if not pattern:
            raise CommandError("ERR regular expression is empty")
        text, size, depth = _Parser(pattern.decode("latin-1"), ignores_case).alternatives(0)
        total += size
        if total > _SIZE_MAX or depth > _DEPTH_MAX:
            raise _too_complex()
        searches[pattern] = searcher(text.encode())
        if searches[pattern] is refused:  # Classes with many ranges can exceed the engine's memory limit.
            raise _too_complex()
    return searches


def _invalid(reason: str) -> CommandError:
    return CommandError(f"ERR invalid regular expression: {reason}")


def _too_complex() -> CommandError:
    return CommandError("ERR regular expression is too complex: reduce its repetition counts or its nesting")


def _joined(parts: list[_Part], separator: str = "") -> _Part:
    size, depth = sum(part[1] for part in parts), max((part[2] for part in parts), default=0)
    return f"(?:{separator.join(part[0] for part in parts)})", size or 1, depth + 2


class _Parser:
    def __init__(self, pattern: str, ignores_case: bool) -> None:
        self._pattern, self._at, self._ignores_case = pattern, 0, ignores_case
        self._calls = 0

    def _peek(self) -> str:
        return self._pattern[self._at : self._at + 1]

    def _take(self, text: str) -> bool:
        is_next = self._pattern.startswith(text, self._at)
        self._at += len(text) * is_next
        return is_next

    def _match(self, expression: re.Pattern[str]) -> re.Match[str] | None:
        if found := expression.match(self._pattern, self._at):
            self._at = found.end()
        return found

    def alternatives(self, level: int) -> _Part:
        """`level` is the number of open groups. Outside of all, a closing parenthesis is a literal."""
        self._calls += 1
        if self._calls > _DEPTH_MAX // 4:
            raise _too_complex()
        branches: list[list[_Part]] = [[]]
        while self._peek() and not (level and self._peek() == ")"):
            if self._take("|"):
                branches.append([])
            else:
                branches[-1].append(self._repeated(self._atom(level)))
        self._calls -= 1
        return _joined([_joined(each) for each in branches], "|")

    def _repeated(self, part: _Part) -> _Part:
        while (operator := self._peek()) and operator in "*+?{":
            self._at += 1
            operator, factor = self._counts() if operator == "{" else (operator, 1)
            # A question mark asks for the shortest match, which makes no difference to whether there is one.
            if not self._take("?") and self._peek() in ("*", "+"):
                raise _invalid("Invalid use of repetition operators")
            part = f"(?:{part[0]}){operator}", min(part[1] * factor, _SIZE_MAX + 1), part[2] + 2
        return part

    def _counts(self) -> tuple[str, int]:
        found = self._match(_COUNTS)
        assert found is not None
        low, comma, high, end = found.groups()
        if not end and not self._peek():
            raise _invalid("Missing '}'")
        if not end or not (low or comma) or (high and int(low or 0) > int(high)):
            raise _invalid("Invalid contents of {}")
        if (most := int(high or low or 0)) > _COUNT_MAX:
            raise _invalid(f"Maximum repetition in {{}} larger than {_COUNT_MAX}")
        return f"{{{int(low or 0)}{comma}{high and int(high)}}}", most or 1

    def _atom(self, level: int) -> _Part:
        character = self._peek()
        if character in "*+?{":  # The operator repeats the empty string.
            return "", 1, 0
        self._at += 1
        match character:
            case "(":
                return self._group(level)
            case "[":
                return self._brackets()
            case "\\":
                return self._escape()
            case "^" | "$":
                return character, 1, 0
            case ".":
                return self._one_of("", negated=True)
        return self._one_of(character)

    def _group(self, level: int) -> _Part:
        outer = self._ignores_case
        is_scoped = True
        if self._take("?#") and (end := self._pattern.find(")", self._at)) >= 0:
            self._at = end + 1
            return "", 1, 0
        if self._pattern.endswith("(?#", 0, self._at) or self._peek() == "?":
            if (flags := self._match(_FLAGS)) is None:
                raise _invalid("Invalid regexp")
            self._ignores_case = (outer or "i" in flags[1]) and "i" not in (flags[2] or "")
            is_scoped = flags[3] == ":"
        # Flags without a colon apply to the whole rest of the enclosing group.
        part = self.alternatives(level + is_scoped)
        if is_scoped and not self._take(")"):
            raise _invalid("Missing ')'")
        self._ignores_case = outer
        return part

    def _escape(self) -> _Part:
        letter = self._peek()
        self._at += 1
        if not letter:
            raise _invalid("Trailing backslash")
        if letter in string.digits:
            raise CommandError("ERR regular expression backreferences are not supported")
        if letter in _ASSERTIONS:
            return _ASSERTIONS[letter], 1, 1
        if letter.lower() in _CLASS_ESCAPES:
            return self._one_of(_CLASS_ESCAPES[letter.lower()], negated=letter.isupper())
        if letter == "x" and (found := self._match(_HEXADECIMAL)):
            return self._one_of(chr(min(int(found[1] or found[2] or "0", 16), 256)))
        if letter == "Q":
            text, end, _ = self._pattern[self._at :].partition("\\E")
            self._at += len(text) + len(end)
            return _joined([*map(self._one_of, text)])
        return self._one_of(_CONTROL_ESCAPES.get(letter, letter))

    def _brackets(self) -> _Part:
        """A backslash is a literal here, and so is a `]` at the start."""
        negated = self._take("^")
        start, members = self._at, list[str]()
        while self._at == start or not self._take("]"):
            ahead = self._pattern[self._at : self._at + 3]
            if not ahead:
                raise _invalid("Missing ']'")
            if len(ahead) == 3 and ahead[1] == "-" and ahead[2] != "]":
                if ahead[0] > ahead[2]:
                    raise _invalid("Invalid character range")
                members += map(chr, range(ord(ahead[0]), ord(ahead[2]) + 1))
                self._at += 3
            elif ahead.startswith(("[.", "[=")):
                raise _invalid("Unknown collating element")
            elif ahead.startswith("[:"):
                if (found := self._match(_NAMED_CLASS)) is None or found[1] not in _CLASSES:
                    raise _invalid("Unknown character class name")
                members += _CLASSES[found[1]]
            elif ahead[0] == "-" and self._at > start and ahead[1:2] not in ("]", ""):
                raise _invalid("Invalid character range")
            else:
                members += ahead[0]
                self._at += 1
        return self._one_of(members, negated=negated)

    def _one_of(self, characters: Iterable[str], *, negated: bool = False) -> _Part:
        codes = {*map(ord, characters)}
        if self._ignores_case:
            codes |= {code ^ 32 for code in codes if chr(code) in string.ascii_letters}
        codes = set(_ALL - codes) if negated else codes
        starts = sorted(code for code in codes if code - 1 not in codes)
        ends = sorted(code for code in codes if code + 1 not in codes)
        ranges = "".join(f"{_literal(low)}-{_literal(high)}" for low, high in zip(starts, ends, strict=True))
        return f"[{ranges or _literal(256)}]", 1, 2


def _literal(code: int) -> str:
    """searcher() takes a backslash for a large Unicode class, so this needs as few as possible."""
    return "\\" + chr(code) if chr(code) in "\\[]^-&~" else chr(code)
