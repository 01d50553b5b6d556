"""Random requests for arrays."""

from random import Random

KEYS = (b"{a}1", b"{a}2", b"{a}3")
TEXT_KEY = b"{a}text"
WEIGHTS = {
    "SET": 10, "MSET": 8, "INSERT": 8, "RING": 5, "SEEK": 4, "DEL": 6, "DELRANGE": 4, "GET": 4, "MGET": 3,
    "LEN": 2, "COUNT": 2, "NEXT": 2, "GETRANGE": 5, "LASTITEMS": 5, "SCAN": 5, "INFO": 2,
    "OP": 10, "GREP": 12,
}  # fmt: skip
FILL = "ARINSERT <key> <value> <value> <value>"
_FAR = (4095, 70_000, 1 << 32, 1 << 63, (1 << 64) - 4)
_BAD_NUMBERS = "-1 x 1.5 '' +1 007 -0 0 18446744073709551615 18446744073709551616"
# Redis adds these without rounding, as Starling does all numbers.
_NUMBERS = "0 1 7 -1 -128 255 256 65536 -4000000000 1.5 -2.25 1.0 1.50 .5 5. +3 007 1e3 2E2 0x10"
_TEXTS = "a b A ab Ab abc aXb a.b a-b a_1 '' - . + e 1e 0x 1_0 nan 12a info hello-world-12 HELLO"
_GLOBS = "* a* *b ? ?? [a-c]* [^a]* *1* A? a\\.b '' *l?o* -*"
_ATOMS = r"a b A 1 . . [a-c] [^a] [[:digit:]] [[:upper:]_] []-] \d \w \W \. \x61 - l"
_BAD_EXPRESSIONS = r"'' ( [ a{ a{2,1} a{256} a** \ (a)\1 [z-a] [[:foo:]] [[.a.]] (?=a)"


class Requests(Random):
    def one_of(self, values):
        return self.choice(values.split()).strip("'").encode()

    def number(self, number):
        return self.one_of(_BAD_NUMBERS) if self.random() < 0.02 else b"%d" % number

    def position(self):
        share = self.random()
        if share < 0.06:
            return self.choice(_FAR) + self.randrange(3)
        return self.randrange(12 if share < 0.6 else 400)

    def index(self):
        return self.number(self.position())

    def bounds(self):
        """A range is narrow, or too wide for ARGETRANGE."""
        start = self.position()
        end = (
            min(start + self.randrange(self.choice((8, 300))), _FAR[-1]) if self.random() < 0.7 else _FAR[-1]
        )
        return [*map(self.number, self.sample((start, end), 2))]

    def value(self):
        if self.random() < 0.03:
            return b"long\xff" * self.choice((5, 200, 1000))
        return self.one_of(self.choice((_NUMBERS, _TEXTS)))

    def values(self):
        return [self.value() for _ in range(self.randint(1, self.choice((1, 4, 4, 4, 200))))]

    def expression(self, depth=2):
        parts = []
        for _ in range(self.randint(1, 3)):
            if depth and self.random() < 0.2:
                atom = b"(%b|%b)" % (self.expression(depth - 1), self.expression(depth - 1))
            else:
                atom = self.one_of(_ATOMS)
            parts.append(atom + self.one_of("'' '' '' '' * + ? {2} {0,2} {1,}"))
        return b"".join(parts)

    def predicate(self):
        match name := self.one_of("EXACT MATCH GLOB RE re"):
            case b"EXACT" | b"MATCH":
                return [name, self.value()]
            case b"GLOB":
                return [name, self.one_of(_GLOBS)]
        if self.random() < 0.1:
            return [name, self.one_of(_BAD_EXPRESSIONS)]
        return [name, self.one_of("'' '' ^ (?i)") + self.expression() + self.one_of("'' '' $")]

    def request(self):
        key = TEXT_KEY if self.random() < 0.03 else self.choice(KEYS)
        if self.random() < 0.03:
            return [b"DEL", self.choice(KEYS)]
        (name,) = self.choices([*WEIGHTS], [*WEIGHTS.values()])
        argv = [b"AR" + name.encode(), key, *self._arguments(name)]
        if self.random() < 0.04:
            return argv[: self.randrange(1, len(argv))] if self.random() < 0.6 else [*argv, b"more"]
        return argv

    def _arguments(self, name):
        some = range(self.randint(1, 4))
        limit = [b"LIMIT", self.number(self.randint(1, 9))] * (self.random() < 0.3)
        match name:
            case "SET":
                return [self.index(), *self.values()]
            case "MSET":
                return [arg for _ in some for arg in (self.index(), self.value())]
            case "INSERT":
                return self.values()
            case "RING":
                return [self.number(self.choice((1, 5, 5, 12, 300, 1 << 62))), *self.values()]
            case "SEEK" | "GET":
                return [self.index()]
            case "DEL" | "MGET":
                return [self.index() for _ in some]
            case "DELRANGE":
                return [arg for _ in some[:2] for arg in self.bounds()]
            case "GETRANGE" | "SCAN":
                return self.bounds() + limit * (name == "SCAN")
            case "LASTITEMS":
                return [self.number(self.choice((1, 3, 20, 1 << 62))), b"REV"][: self.randint(1, 2)]
            case "INFO":
                return [b"FULL"][: self.randrange(2)]
            case "OP":
                operation = self.one_of("SUM sum MIN MAX AND OR XOR USED MATCH MATCH")
                return [*self.bounds(), operation, *[self.value()] * (operation == b"MATCH")]
            case "GREP":
                bounds = [self.choice((each, b"-", b"+")) for each in self.bounds()]
                options = self.sample((b"AND", b"OR", b"WITHVALUES", b"NOCASE"), self.randrange(3))
                return [*bounds, *(arg for _ in some[:2] for arg in self.predicate()), *options, *limit]
        return []
