"""The syntax in which a command declares its arguments.

    key value [NX | XX] [GET] [expiration={EX seconds:integer | KEEPTTL}]

- A lowercase name is an argument, optionally typed as `name:type`. Names that end in "key" default to keys,
  and all others to strings.
- An UPPERCASE or 'quoted' name is a literal token. It belongs to the argument or group that follows it.
- `{...}` groups, `(...)` makes a block even of one argument, and `[...]` is optional.
- `|` separates the alternatives of a group, and `name=` before a group names it.
- A trailing `+` repeats an argument. `TOKEN+` repeats the token with it.

Keys map to the command's key specifications in order, one each. `name:type@2` selects a specification
explicitly: LCS has two keys in one specification, and SORT has patterns that lead to keys.
"""

from __future__ import annotations

import re

from starling.protocol.values import mutable

_LEXEME = re.compile(r"\s*(?:([\w-]+)=(?=[\[{(A-Z'])|('[^']*'|[\w:.\-/#*@]+)|([\[\]{}()|+]))")


KINDS = frozenset(("string", "integer", "double", "key", "pattern", "unix-time"))
"""The types that a command argument can have if it is a single value rather than a group or a keyword."""


@mutable
class Argument:
    """One argument in a command's syntax.

    `kind` is one of Redis's argument types: string, integer, double, key, pattern, unix-time, pure-token,
    oneof, block. `children` are the alternatives of a oneof or the members of a block. `key_spec` is the
    index of a key specification where the declaration names one.
    """

    name: str
    kind: str
    token: str | None = None
    optional: bool = False
    multiple: bool = False
    multiple_token: bool = False
    children: tuple[Argument, ...] = ()
    key_spec: int | None = None

    def argc_min(self) -> int:
        """Returns the minimum number of request arguments that this element consumes."""
        if self.optional:
            return 0
        return self._argc(min)

    def is_fixed(self) -> bool:
        """Returns whether this element always consumes the same number of request arguments."""
        if self.optional or self.multiple:
            return False
        if self.kind == "oneof" and self._argc(min) != self._argc(max):
            return False
        return all(child.is_fixed() for child in self.children)

    def _argc(self, choose: object) -> int:
        inner = [child.argc_min() for child in self.children]
        own = 0
        if self.kind == "oneof":
            own = min(inner) if choose is min else max(inner)
        elif self.kind == "block":
            own = sum(inner)
        elif self.kind != "pure-token":
            own = 1
        return own + (1 if self.token is not None else 0)


class InvalidSyntax(Exception):
    """A command's declared syntax is invalid. This is a bug in the declaration."""


class _Parser:
    def __init__(self, text: str) -> None:
        self.text = text
        self.lexemes: list[tuple[str, str]] = []
        position = 0
        stripped = text.rstrip()
        while position < len(stripped):
            match = _LEXEME.match(stripped, position)
            if match is None:
                raise InvalidSyntax(f"{text!r} at {position}")
            kind = ("name", "word", "mark")[(match.lastindex or 1) - 1]
            self.lexemes.append((kind, match.group(match.lastindex or 1)))
            position = match.end()
        self.at = 0

    def peek(self) -> tuple[str, str]:
        return self.lexemes[self.at] if self.at < len(self.lexemes) else ("end", "")

    def take(self) -> tuple[str, str]:
        lexeme = self.peek()
        self.at += 1
        return lexeme

    def accept(self, mark: str) -> bool:
        if self.peek() == ("mark", mark):
            self.at += 1
            return True
        return False

    def sequence(self, ends: str) -> list[list[Argument]]:
        """Parses `|`-separated lists of arguments, up to a closing bracket in `ends` or the end."""
        alternatives: list[list[Argument]] = [[]]
        while True:
            kind, text = self.peek()
            if kind == "end" or (kind == "mark" and text in ends):
                return alternatives
            if self.accept("|"):
                alternatives.append([])
                continue
            alternatives[-1].append(self.argument())

    def argument(self) -> Argument:
        name = ""
        if self.peek()[0] == "name":
            name = self.take()[1]
        kind, text = self.take()
        if kind == "word" and _is_token(text):
            parsed = self.after_token(text.strip("'"))
        elif kind == "word":
            parsed = _simple_argument(text)
        elif text == "{":
            parsed = _fold(self.sequence("}"))
            self.close("}")
        elif text == "(":
            parsed = _block(self.sequence(")")[0])
            self.close(")")
        elif text == "[":
            parsed = _fold(self.sequence("]"))
            self.close("]")
            parsed.optional = True
        else:
            raise InvalidSyntax(f"{text!r} in {self.text!r}")
        if self.accept("+"):
            parsed.multiple = True
        if name:
            parsed.name = name
        return parsed

    def after_token(self, token: str) -> Argument:
        repeats_token = self.accept("+")
        kind, text = self.peek()
        if (kind == "word" and not _is_token(text)) or (kind == "mark" and text in "{("):
            parsed = self.argument()
            if parsed.token is None:
                if parsed.kind in ("block", "oneof") and parsed.name == parsed.children[0].name:
                    parsed.name = token.lower()
                parsed.token = token
                parsed.multiple_token = repeats_token
                parsed.multiple = parsed.multiple or repeats_token
                return parsed
            return Argument(token.lower(), "block", token, children=(parsed,))
        return Argument(token.lower(), "pure-token", token, multiple=repeats_token)

    def close(self, mark: str) -> None:
        if not self.accept(mark):
            raise InvalidSyntax(f"no {mark!r} in {self.text!r}")


def _is_token(text: str) -> bool:
    return text.startswith("'") or (text.upper() == text and not text.islower())


def _simple_argument(text: str) -> Argument:
    text, _, key_spec = text.partition("@")
    name, _, kind = text.rpartition(":")
    if kind not in KINDS or not name:
        name = text
        kind = "key" if name == "key" or name.endswith("key") else "string"
    return Argument(name, kind, key_spec=int(key_spec) if key_spec else None)


def _block(row: list[Argument]) -> Argument:
    return Argument(row[0].name, "block", children=tuple(row))


def _fold(alternatives: list[list[Argument]]) -> Argument:
    """Turns a bracketed group into its only member, a "block" of several or a "oneof" of alternatives."""
    choices = [row[0] if len(row) == 1 else _block(row) for row in alternatives]
    if len(choices) == 1:
        return choices[0]
    return Argument(choices[0].name, "oneof", children=tuple(choices))


def parse(text: str) -> tuple[Argument, ...]:
    """Parses a syntax string, such as "key value [NX | XX]", into arguments. Raises InvalidSyntax."""
    parser = _Parser(text)
    alternatives = parser.sequence("")
    if parser.peek()[0] != "end":
        raise InvalidSyntax(text)
    if len(alternatives) == 1:
        return tuple(alternatives[0])
    return (_fold(alternatives),)


def arity(arguments: tuple[Argument, ...], name_length: int) -> int:
    """Returns Redis's arity: the request length including the command name, negative for a minimum."""
    count = name_length + sum(argument.argc_min() for argument in arguments)
    return count if all(argument.is_fixed() for argument in arguments) else -count
