"""Random documents, and queries with HIGHLIGHT and SUMMARIZE that RediSearch answers as Starling does."""

from __future__ import annotations

import json
from collections.abc import Iterator
from random import Random

FAMILIES = [
    ["run", "runs", "Running"], ["city", "cities"], ["fox", "FOXES"], ["dog", "dogs"], ["red"], ["häuser"],
    ["x_1"], ["reader"], ["日本語"], ["Zebra"], ["42"],
]  # fmt: skip
FILLERS = ["lorem", "ipsum", "the", "of", "I", "consectetur", "naïve", "so", "q" * 30]
PATTERNS = ["ze*", "*bra", "*ebr*", "w'z?b*'", "%zebro%", "%%zibro%%", "hä*"]
"""Each fits only one word, since the module marks only one of a pattern's words in a document."""
JOINERS = [" "] * 12 + [", ", "-", ". ", "\t", "   ", " \t", " \t ", "\t\t ", "'", ' "', " (", "... "]


class HighlightRequests(Random):
    is_json = False

    def text(self) -> str:
        share = self.choice((0.05, 0.2, 0.7))
        words = [
            self.choice(self.choice(FAMILIES) if self.random() < share else FILLERS) + self.choice(JOINERS)
            for _ in range(self.choice((1, 3, 10, 40, 150)))
        ]
        return self.choice(("", "", " ", "(")) + "so " + "".join(words) + self.choice(("", "end", "fox"))

    def writes(self) -> Iterator[list]:
        self.is_json = is_json = self.random() < 0.3
        kinds = {"t": "TEXT", "u": "TEXT WEIGHT 2", "v": "TEXT NOSTEM", "g": "TAG", "n": "NUMERIC"}
        schema = " ".join(f"{'$.' * is_json}{name} AS {name} {kind}" for name, kind in kinds.items())
        option = self.choice(["", "STOPWORDS 0", "LANGUAGE german"] * 5 + ["NOHL", "NOOFFSETS"])
        yield [
            "CONFIG",
            "SET",
            "hash-max-listpack-value",
            10_000,
        ]  # A listpack keeps the order of its fields.
        yield f"FT.CREATE i ON {'JSON' if is_json else 'HASH'} {option} SCHEMA {schema}".split()
        for number in range(12):
            values = {name: self.text() if self.random() < 0.8 else "so" for name in "tuv"}
            values |= {"g": self.choice(("x", "fox", "big dog")), "n": number + 10.5, "other": self.text()}
            if is_json:
                yield ["JSON.SET", f"k{number}", "$", json.dumps(values)]
            else:
                yield ["HSET", f"k{number}", *(each for pair in values.items() for each in pair)]

    def fields(self, option: str, share: float) -> list:
        names = self.sample("tuvgn", self.randint(1, 4))
        return [option, len(names), *names] if self.random() < share else []

    def highlight(self) -> list:
        tags = self.choice(([], [], ["TAGS", "[", "]"], ["tags", " « ", ""], ["TAGS", "TIMEOUT", "1"]))
        return ["HIGHLIGHT", *self.fields("FIELDS", 0.4), *tags]

    def summarize(self) -> list:
        options = [
            ["FRAGS", self.choice((0, 1, 1, 2, 5, 100))],
            ["LEN", self.choice((0, 1, 2, 3, 5, 8, 13, 40, 1000))],
            ["SEPARATOR", self.choice(("|", "", "  …  "))],
        ]
        chosen = self.sample(options, self.randint(0, 3))
        return ["SUMMARIZE", *self.fields("FIELDS", 0.4), *(each for pair in chosen for each in pair)]

    def query(self) -> list:
        a, b, c = map(self.choice, self.sample(FAMILIES, 3))
        field, pattern = self.choice(("t", "u", "t|v")), self.choice(PATTERNS)
        stemmed = (
            a, f"@{field}:{a}", f"{a}|{b}", f"{a}|{b}|{c}", f"(@t:{a})|(@u:{b})", "*", "@g:{fox}", f"{a} {b}",
            f'"{a} {b}"', f"{a} -{b}", f"{a} ~{b}", f"~{a}", f"-{a}", f"({a} {b})|{c}", f"{a} @n:[12 20]",
            f"{a} -@g:{{x}}", f"{a} ~({b} {c})", pattern, f"@{field}:{pattern}", f"{pattern}|red",
        )  # fmt: skip
        verbatim = f"@v:{a}", f"({a} {b})=>{{$slop:5}}"  # With stems, the module finds other documents.
        query = self.choice(stemmed + verbatim)
        options = self.choice(([self.highlight()], [self.summarize()], [self.highlight(), self.summarize()]))
        options += [
            self.fields("RETURN", 0.9 if self.is_json else 0.5),
            ["VERBATIM"] * (query in verbatim or self.random() < 0.2),
        ]
        options += [["SORTBY", "n"], ["DIALECT", self.choice((2, 2, 2, 3))]]
        if self.random() < 0.05:
            options.append(self.choice((["NOCONTENT"], ["LIMIT", 3, 4], self.highlight(), self.summarize())))
        self.shuffle(options)
        return ["FT.SEARCH", "i", query, *(each for option in options for each in option)]
