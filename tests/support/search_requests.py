"""Seeded random writes and FT.SEARCH queries, for an index of hashes and one of JSON documents.

The queries avoid these faults of RediSearch 2.10:

- Patterns and fuzzy words match its internal entries for stems, and it stems a word for a NOSTEM field.
- With a slop, it misses some positions of a stem. In dialect 2, a quoted word with an escape finds nothing.
- It refuses `a|b|@f:c` in dialect 2, and `@f:""` after an optional condition.
- A phrase in one field also uses its words' positions in others. So phrases take OWN_WORDS.
- `-@f:word` loses the newest document with that word, if it has it only in another field. See burst().
- The attributes of a group spread to the operands after it.
- The name of a parameter after a comparison includes the next character, unless that is a space.
- A negated VECTOR_RANGE can include a document that is within the range.

One in about 10,000 queries still meets another: it loses results if an operand of an AND is the double
negation of a union that contains `~` or `-`.
"""

from __future__ import annotations

import json
import re
import struct
from random import Random

KEYS = 40
FIELDS = {
    "title": "TEXT WEIGHT 2",
    "body": "TEXT INDEXMISSING",
    "code": "TEXT NOSTEM INDEXEMPTY",
    "tags": "TAG INDEXMISSING",
    "kind": "TAG CASESENSITIVE INDEXEMPTY",
    "price": "NUMERIC INDEXMISSING",
    "place": "GEO",
    "vector": "VECTOR FLAT 6 TYPE FLOAT32 DIM 3 DISTANCE_METRIC L2",
    "rank": "NUMERIC SORTABLE",
    "serial": "NUMERIC",
    "label": "TAG SORTABLE",
}
UNIQUE = ("rank", "serial", "label")
"""Every document has these fields, with unique values, so that their order has no ties."""
UNINFLECTED = ("red", "bread", "read", "reed", "420", "2024", "foo_bar", "café", r"e\-mail")
INFLECTED = ("run", "runs", "running", "runner", "dog", "Dogs", "cat", "cats", "city", "cities")
WORDS = UNINFLECTED + INFLECTED
OWN_WORDS = {"title": ("big", "blue"), "body": ("old", "oak", "farm"), "code": ("x1", "y2")}
TAGS = ("red", "Red", "green", "grey", "new york", "a-b", "me@x.org", "12", "1.5", "the", "été", "x:y/z")
PRICES = (-20, -1.5, 0, 0.25, 1, 2, 3, 7.5, 10, 99, 1000, 1_700_000_000_000)


def definitions() -> list[list[str]]:
    hashes = " ".join(f"{name} {kind}" for name, kind in FIELDS.items())
    documents = " ".join(f"$.{name} AS {name} {kind}" for name, kind in FIELDS.items())
    return [
        f"FT.CREATE h ON HASH PREFIX 1 h: SCHEMA {hashes}".split(),
        f"FT.CREATE j ON JSON PREFIX 1 j: SCHEMA {documents}".split(),
    ]


def escaped(tag: str) -> str:
    return re.sub(r"(\W)", r"\\\1", tag)


def stored(key: str, values: dict) -> list:
    if key.startswith("j:"):
        return ["JSON.SET", key, "$", json.dumps(values)]
    items = (each for pair in values.items() for each in pair)
    return ["HSET", key, *(each if type(each) is bytes else str(each) for each in items)]


class Draws(Random):
    def chance(self, probability: float) -> bool:
        return self.random() < probability

    def point(self) -> str:
        return f"{self.uniform(-2, 2):.4f},{self.uniform(50, 52):.4f}"

    def vector(self) -> list[float]:
        """Distances between these are exact in single precision, whatever the order of the additions."""
        return [self.randrange(2048) / 8 for _ in range(3)]


class SearchWrites(Draws):
    def __init__(self, seed: int) -> None:
        super().__init__(seed)
        self.serial = 0

    def value(self, name: str, is_json: bool) -> object:
        match name:
            case "title" | "body" | "code":
                words = self.choices(
                    (*WORDS, *OWN_WORDS[name] * 4, "the", "and"), k=self.randint(name != "code", 9)
                )
                return self.choice((" ", " ", ", ", "-")).join(words)
            case "tags":
                tags = self.sample(TAGS, self.randint(1, 4))
                return tags if is_json else self.choice((",", " , ")).join(tags)
            case "kind":
                return self.choice((*TAGS, ""))
            case "price":
                return self.sample(PRICES, 2) if is_json and self.chance(0.2) else self.choice(PRICES)
            case "place":
                return self.point()
            case "vector":
                return self.vector() if is_json else struct.pack("<3f", *self.vector())
        self.serial += 1
        unique = self.randrange(-99, 99) * 100_000 + self.serial
        return f"{self.choice('aBc')}{unique}" if name == "label" else unique

    def burst(self, count: int) -> list[list]:
        """Returns random writes, and then for each index a document that has all WORDS in all TEXT fields."""
        last = {name: " ".join((*WORDS, *own)) for name, own in OWN_WORDS.items()}
        last |= {name: self.value(name, is_json=True) for name in UNIQUE}
        return [*(self.write() for _ in range(count)), stored("h:last", last), stored("j:last", last)]

    def write(self) -> list:
        is_json = self.chance(0.5)
        key, other = (f"{'hj'[is_json]}:{number}" for number in self.sample(range(KEYS), 2))
        name = self.choice([name for name in FIELDS if name not in UNIQUE])
        match self.randrange(12):
            case 0:
                return self.choice((["DEL", key], ["UNLINK", key], ["PEXPIREAT", key, 1]))
            case 1:
                return ["RENAMENX", *self.choice(((key, other), (key, f"x{key}"), (f"x{key}", key)))]
            case 2:
                return ["JSON.DEL", key, f"$.{name}"] if is_json else ["HDEL", key, name]
            case 3 if is_json:
                return ["JSON.SET", key, f"$.{name}", json.dumps(self.value(name, is_json))]
        names = [name for name in FIELDS if name in UNIQUE or self.chance(0.8)]
        return stored(key, {name: self.value(name, is_json) for name in names})


class SearchQueries(Draws):
    def __init__(self, seed: int) -> None:
        super().__init__(seed)
        self.is_modern = False
        self.params: list = []

    def param(self, value: object) -> str:
        self.params += (f"p{len(self.params)}", value)
        return f"${self.params[-2]}"

    def value(self, value: object) -> str:
        return self.param(str(value)) if self.is_modern and self.chance(0.15) else str(value)

    def blob(self) -> str:
        return self.param(struct.pack("<3f", *self.vector()))

    def pattern(self, word: str) -> str:
        forms = [f"{escaped(word[:3])}*", f"*{escaped(word[-2:])}", f"*{escaped(word[-3:][:2])}*"]
        if self.is_modern and word.isascii() and word.isalpha():
            forms += (f"w'{word[0]}?{word[2:]}'", f"w'{word[0]}*{word[-1]}'")
        return self.choice(forms)

    def text(self, words: tuple[str, ...] = WORDS) -> str:
        form = self.randrange(12)
        if form < 5:
            words = UNINFLECTED if form < 3 else self.choice([*OWN_WORDS.values()])
        word, other = self.sample(words, 2)
        match form:
            case 0 | 1:
                return self.pattern(word.replace("\\", ""))
            case 2:
                return self.choice((f"%{word}%", f"%%{word}%%"))
            case 3:
                return self.choice((f'"{word} {other}"', f'"{self.choice(INFLECTED)}"'))
            case 4:
                order = self.choice(("true", "false"))
                return f"(({word} {other})=>{{$slop: {self.randrange(3)}; $inorder: {order}}} | absent)"
            case 5:
                return f"({word}{self.choice((' ', '|', ' the ', ', ', ' -', ' ~'))}{other})"
        return self.value(word)

    def tag(self) -> str:
        tag = self.choice(TAGS)
        if self.chance(0.2):
            return self.pattern(tag)
        if self.is_modern and self.chance(0.3):
            return f'"{tag}"' if self.chance(0.5) else self.param(tag)
        return tag if tag in ("new york", "1.5") and self.chance(0.5) else escaped(tag)

    def condition(self) -> str:
        low, high = sorted(self.sample((*PRICES, "-inf", "+inf"), 2), key=float)
        match self.randrange(12 if self.is_modern else 9):
            case 0 | 1:
                return self.text()
            case 2 | 3:
                if self.chance(0.25):
                    return f"(@code:{self.text(UNINFLECTED)})"
                return f"@{self.choice(('title', 'body', 'title|body'))}:{self.text()}"
            case 4 | 5:
                tags = " | ".join(self.tag() for _ in range(self.randint(1, 3)))
                text = f"@{self.choice(('tags', 'kind'))}:{{{tags}}}"
                return text if self.is_modern else f"({text})"
            case 6 | 7:
                ends = (self.choice(("", "(")) + self.value(end) for end in (low, high))
                return f"@price:[{' '.join(ends)}]"
            case 8:
                radius = self.choice(("90 km", "50 mi", "150000 m", "200000 ft"))
                return f"@place:[{self.point().replace(',', ' ')} {radius}]"
            case 9:
                return f"@price{self.choice(('==', '!=', '<', '<=', '>', '>='))}{self.value(low)} "
            case 10:
                return f"(ismissing(@{self.choice(('body', 'tags', 'price'))}))"
        return self.choice(('@kind:{""}', f"@price:[{high}]", "@tags:{absent}"))

    def expression(self, depth: int) -> str:
        if not depth or self.chance(0.3):
            return self.condition()
        text = ""
        for at in range(self.randint(1, 3)):
            operand = self.expression(depth - 1)
            operator = self.choice(("", "", "", "", "-", "~" if at else "-"))
            joint = self.choice((" ", " | ")) if at else ""
            if self.is_modern and "|" in text and "|" in joint + operand:
                text = f"({text})"
            is_grouped = self.chance(0.6) or (self.is_modern and "|" in joint and "|" in operand)
            text += joint + operator + (f"({operand})" if is_grouped else operand)
        return f"({text})=>{{$weight: 2.5}}" if self.chance(0.05) else text

    def query(self) -> list:
        """Without SORTBY it asks for all results, because equal scores have no defined order."""
        self.is_modern, self.params = self.chance(0.6), []
        index = self.choice("hj")
        whole = ("*", "*", '@code:""') if self.is_modern else ("*",)
        text = self.choice(whole) if self.chance(0.06) else self.expression(self.randrange(3))
        if self.is_modern and self.chance(0.1):
            within = f"@vector:[VECTOR_RANGE {self.value(self.randrange(30_000))} {self.blob()}]"
            text = within if text in whole else f"{within}{self.choice((' ', ' | '))}({text})"
        sort_by = self.choice((*UNIQUE, "", "", ""))
        returned = self.sample([name for name in FIELDS if name != "vector"], self.randint(1, 3))
        if self.is_modern and self.chance(0.15):
            text = f"({text})=>[KNN {self.value(self.randint(1, 8))} @vector {self.blob()} AS distance]"
            sort_by = self.choice((sort_by, "distance"))
            returned.append("distance")
        argv = ["FT.SEARCH", index, text]
        argv += self.choices((["NOCONTENT"], ["RETURN", len(returned), *returned], []), (5, 4, 1))[0]
        if sort_by:
            argv += ("SORTBY", sort_by, self.choice(("ASC", "DESC")))
        argv += ("LIMIT", *((self.choice((0, 0, 2)), self.randint(1, 12)) if sort_by else (0, KEYS + 1)))
        if self.chance(0.05):
            argv += ("INKEYS", 15, *(f"{index}:{number}" for number in self.sample(range(KEYS), 15)))
        for option in (["VERBATIM"], ["INFIELDS", 2, "title", "code"]):
            argv += option if self.chance(0.05) else ()
        argv += ("PARAMS", len(self.params), *self.params) if self.params else ()
        return [*argv, "DIALECT", 2] if self.is_modern else argv
