"""Seeded JSON values, paths and requests, both valid and damaged."""

from __future__ import annotations

import json
from random import Random

KEYS = (b"{j}1", b"{j}2")
"""The keys that get documents. Requests also name the string `{j}text`."""

NAMES = ("a", "b", "c", "n", "a-b", "$x", "0", "a b", "é", 'q"', "")
STRINGS = ("", "a", "b", "ab", "Ab c", "é😀", '"', "\\", "\n\x01", "[{,:}]", "/", '"a":', "1")
# RedisJSON 2.8 does not always round a number with more than 15 digits, or a huge exponent, to the nearest
# double.
NUMBERS = (
    0,
    1,
    2,
    3,
    -1,
    10,
    2**53 + 1,
    2**63 - 1,
    -(2**63),
    2**64 - 1,
    0.0,
    1.0,
    0.5,
    -2.25,
    1e-5,
    1e16,
    1e300,
)
SPELLINGS = ("-0", "1.50", "1E2", "0.000001", "12e-1", '"\\/\\u00E9"', '{"a":1,"b":2,"\\u0061":[3]}', "1e999")
PATTERNS = ("a", "^a.$", "(?i)^AB", "[[:digit:]]|é", "(", "(a*)*c", "^$")

SYNTAX = {
    "SET": ("", "path value", "new value", "new value", "path value condition", "new value condition"),
    "MSET": ("", "path value", "new value key path value", "$ value key new value"),
    "MERGE": ("object", "path patch", "path patch", "new value", "path value"),
    "GET": ("", "path", "path", "path", "", "path path", "layout path", "layout path path", "format path"),
    "MGET": ("", "key path"),
    "DEL": ("", "path"),
    "FORGET": ("", "path"),
    "CLEAR": ("", "path"),
    "TYPE": ("", "path", "path", ""),
    "RESP": ("", "path"),
    "NUMINCRBY": ("number", "path number"),
    "NUMMULTBY": ("number", "path number"),
    "NUMPOWBY": ("number", "path number", "path 2", "path 0.5"),
    "TOGGLE": ("boolean", "path"),
    "STRAPPEND": ("string", "path string", "path string", "string"),
    "STRLEN": ("string", "path", "path", ""),
    "OBJKEYS": ("object", "path", "path", ""),
    "OBJLEN": ("object", "path", "path", ""),
    "ARRLEN": ("array", "path", "path", ""),
    "ARRAPPEND": ("array", "path value", "path value value"),
    "ARRINSERT": ("array", "path index value", "path index value value"),
    "ARRINDEX": ("array", "path element", "path element index", "path element index index"),
    "ARRPOP": ("array", "path", "path index", "path index", "", "format path index"),
    "ARRTRIM": ("array", "path index index"),
}
"""For each command, the kind of value that it is for, and the forms of its arguments after the key."""
_CLASSES = {"object": (dict,), "array": (list,), "string": (str,), "boolean": (bool,), "number": (int, float)}


class JsonRequests(Random):
    """Draws requests whose paths mostly fit the documents that it has set last."""

    def __init__(self, seed: int) -> None:
        super().__init__(seed)
        self._documents: dict[bytes, object] = {}

    def chance(self, probability: float) -> bool:
        return self.random() < probability

    def value(self, depth: int, large: float = 0.02) -> object:
        """Returns a value. With the probability `large`, it is too large to be stored as one piece."""
        is_large = self.chance(large)
        if depth <= 0 or self.chance(0.5 / depth**2):
            return (
                "long" * 300
                if is_large
                else self.choice(self.choice((NUMBERS, STRINGS, (True, False, None))))
            )
        count = self.randrange(150 if is_large else 6)
        values = [
            self.value(min(depth - 1, self.randrange(2)) if is_large else depth - 1) for _ in range(count)
        ]
        if self.chance(0.5):
            return values
        return {f"k{at}" if at > 5 else self.choice(NAMES): value for at, value in enumerate(values)}

    def text(self, value: object) -> str:
        layout = self.choice(({}, {"separators": (",", ":")}, {"indent": "\t"}))
        return json.dumps(value, ensure_ascii=self.chance(0.5), **layout)

    def damaged(self, text: str) -> str:
        at = self.randrange(len(text) + 1)
        new = self.choice(("", *"[]{}\"',:.*?()@$=&-x\\"))
        return text[:at] + ("" if self.chance(0.2) else new + text[at + self.randrange(2) :])

    def _place(self, document: object, kind: str) -> tuple[list, object]:
        """Returns the keys that lead to a value, of this kind if one is found, and that value."""
        for _ in range(12):
            keys, value = [], document
            while isinstance(value, dict | list) and value and self.chance(0.65 if keys else 0.95):
                keys.append(self.choice([*value]) if isinstance(value, dict) else self.randrange(len(value)))
                value = value[keys[-1]]
            if not kind or type(value) in _CLASSES[kind]:
                break
        return keys, value

    def _step(self, key: str | int) -> str:
        if isinstance(key, int):
            return f"[{key}]"
        is_bare = key and key.isascii() and not {" ", '"'} & set(key)
        forms = (f"['{key}']", f"[ {json.dumps(key, ensure_ascii=False)} ]")
        return f".{key}" if is_bare and self.chance(0.8) else self.choice(forms)

    def _term(self) -> str:
        queries = (
            "@",
            "@",
            "@.a",
            "@.b",
            "@[0]",
            "@[-1]",
            "@.a.b",
            "@..n",
            "@.*",
            "$.a",
            "$[0]",
            "@[?(@>1)]",
        )
        literals = ("0", "1", "2", "1.0", "-2.25", "'a'", '"ab"', "''", "true", "false", "null")
        return self.choice(self.choice((queries, literals)))

    def _filter(self, depth: int = 2) -> str:
        if depth and self.chance(0.3):
            both = self._filter(depth - 1) + self.choice((" && ", "||")) + self._filter(depth - 1)
            return self.choice((both, f"({both})"))
        left = self.choice(("@", "@.a", self._term()))
        operator = self.choice(("==", " != ", "<", "<=", ">", " >= ", "=~", ""))
        return (
            left
            + operator
            + (f"'{self.choice(PATTERNS)}'" if operator == "=~" else operator and self._term())
        )

    def _wide_step(self, key: str | int) -> str:
        first, second = self.randint(-4, 4), self.randint(-4, 6)
        either = (
            ".*",
            "[*]",
            "..*",
            ".." + self._step(key).removeprefix("."),
            *[f"[?({self._filter()})]"] * 3,
        )
        if isinstance(key, str):
            return self.choice((*either, f"['{key}','{self.choice(NAMES)}']", f"..[?{self._filter()}]", ".z"))
        return self.choice(
            (*either, f"[{first}]", f"[{key},{first}]", f"[{first}:{second}]", f"[{first}::2]")
        )

    def path(self, keys: list) -> str:
        steps = "".join(self._wide_step(key) if self.chance(0.3) else self._step(key) for key in keys)
        path = self.choice(("$" + steps, "$" + steps, "$" + steps, steps, steps.removeprefix("."))) or "."
        return self.damaged(path) if self.chance(0.03) else path

    def _operand(self, word: str, target: object) -> str:
        value = self.value(self.randrange(3))
        if word in ("number", "string") and self.chance(0.95):
            value = self.choice(NUMBERS if word == "number" else STRINGS)
        elif word == "element" and isinstance(target, list) and target:
            value = self.choice(target)
        elif word == "patch" and isinstance(target, dict):
            value = {name: self.choice((None, self.value(2))) for name in (*target, "z") if self.chance(0.4)}
        text = self.choice(SPELLINGS) if self.chance(0.05) else self.text(value)
        # Damage could turn a long integer into a fraction with too many digits.
        return self.damaged(text) if self.chance(0.1) and not {*"678"} & {*text} else text

    def request(self) -> list[bytes]:
        key = b"{j}text" if self.chance(0.01) else self.choice(KEYS)
        if self.chance(0.12):
            self._documents[key] = self.value(self.randint(1, 4), large=0.2)
            return [b"JSON.SET", key, self.choice((b"$", b".")), self.text(self._documents[key]).encode()]
        name = self.choice((*SYNTAX, "SET", "SET", "GET", "GET"))
        kind, *forms = SYNTAX[name]
        args, target = [f"JSON.{name}", key.decode()], None
        for word in self.choice(forms).split():
            if word in ("path", "new"):
                keys, target = self._place(self._documents.get(key), "object" if word == "new" else kind)
                args.append(self.path([*keys, self.choice(NAMES)] if word == "new" else keys))
            elif word in ("value", "patch", "number", "string", "element"):
                args.append(self._operand(word, target))
            else:
                key = self.choice(KEYS) if word == "key" else key
                choices = {
                    "key": [key.decode()],
                    "index": [*map(str, range(-3, 5)), "0", "40", "-40", str(2**63 - 1), "x"],
                    "condition": ["NX", "xx", "nx XX", "FORMAT JSON"],
                    "layout": ["INDENT \t NEWLINE \n", "space \t", "NOESCAPE"],
                    "format": ["FORMAT EXPAND", "format EXPAND1", "FORMAT STRING", "FORMAT STRINGS"],
                }
                args += self.choice(choices.get(word, [word])).split(" ")
        return [arg.encode() for arg in (args[:-1] if self.chance(0.01) else args)]
