"""Random requests for the time series commands that name keys."""

from random import Random

from tests.support.label_queries import draw_labels, label_query

SOURCES = (b"{t}1", b"{t}2")
DESTINATIONS = (b"{t}3", b"{t}4", b"{t}5")
KEYS = (*SOURCES, *DESTINATIONS)
TEXT_KEY = b"{t}text"
WEIGHTS = {
    "ADD": 25, "MADD": 12, "INCRBY": 3, "DECRBY": 3, "DEL": 3, "CREATE": 6, "ALTER": 2, "CREATERULE": 6,
    "DELETERULE": 1, "GET": 5, "INFO": 4, "RANGE": 15, "REVRANGE": 8,
}  # fmt: skip
AGGREGATORS = "avg sum min max range count first last std.p std.s var.p var.s twa"
FILL = (
    "TS.ADD <key> 1000 1.5 DUPLICATE_POLICY LAST LABELS kind filled; TS.CREATE <key>;"
    " TS.DELETERULE <key> <key>; TS.CREATERULE <key> <key> AGGREGATION avg 10"
)
_BAD_NUMBERS = "-1 x '' +1 01 9223372036854775808"
_POLICIES = "BLOCK first LAST last MIN MAX SUM sum other"


class Requests(Random):
    """Timestamps mostly rise. With `is_newest`, requests also use `*` and what Redis 8 has added."""

    is_newest = True
    now = 1000

    def one_of(self, values):
        return self.choice(values.split()).strip("'").encode()

    def number(self, text):
        return self.one_of(_BAD_NUMBERS if self.random() < 0.02 else text)

    def time(self):
        if self.random() < 0.25:
            return self.past()
        self.now += self.choice((0, 1, 1, 2, 5, 10, 10, 10, 70))
        return self.number("*" if self.is_newest and self.random() < 0.002 else str(self.now))

    def past(self):
        return self.number(str(max(self.now - self.randrange(self.choice((10, 100, 2000))), 0)))

    def value(self):
        if self.is_newest and self.random() < 0.05:
            return b"nan"
        digits = self.choice((0, 0, 1, 2, 9))
        return self.number(self.choice((f"{self.uniform(-9, 99):.{digits}f}", "0 1 2 7 -0.25 3e2 1e-3")))

    def aggregator(self):
        return self.one_of(f"{AGGREGATORS} AVG other" + " countNaN countAll" * self.is_newest)

    def settings(self, *extra):
        options = [
            [b"RETENTION", self.number("0 0 0 500 3000")],
            [b"ENCODING", self.one_of("COMPRESSED uncompressed " * 5 + "other")],
            [b"CHUNK_SIZE", self.number("48 128 128 4096 4096 50")],
            [b"DUPLICATE_POLICY", self.one_of(_POLICIES)],
            [b"IGNORE", self.number("0 2 10"), self.number("0 1.5 50")],
            *extra,
        ]
        labels = [b"LABELS", b"kind", self.one_of("a b c d a,b"), b"zone", self.one_of("x y")]
        chosen = [*self.sample(options, self.randrange(4)), labels[: self.choice((0, 0, 0, 1, 3, 5))]]
        return [each for option in chosen for each in option]

    def bounds(self):
        start, end = sorted((self.past(), self.past()), key=lambda text: text.zfill(9))
        return [self.choice((b"-", start)), self.choice((b"+", end))]

    def range_options(self):
        names = [self.aggregator() for _ in range(self.choice((1, 1, 1, 3)) if self.is_newest else 1)]
        aggregation = [b"AGGREGATION", b",".join(names), self.number("1 7 10 50 50 300 100000")]
        aggregation += self.choice(([], [], [b"BUCKETTIMESTAMP", self.one_of("- + ~ start mid end other")]))
        aggregation += self.choice(([], [], [b"EMPTY"]))
        options = [
            [b"LATEST"],
            [b"FILTER_BY_TS", *(self.past() for _ in range(self.randrange(12)))],
            [b"FILTER_BY_VALUE", self.number("-5 0 2"), self.number("1 7 50 inf")],
            [b"COUNT", self.number("1 2 5 100")],
        ]
        chosen = self.sample(options, self.choice((0, 0, 1, 1, 2)))
        if self.random() < 0.7:
            chosen += [[b"ALIGN", self.number("- + start END 3 999999")]] * (self.random() < 0.3)
            chosen.append(aggregation)
        return [each for option in chosen for each in option]

    def key(self, usual=KEYS):
        share = self.random()
        return TEXT_KEY if share < 0.02 else self.choice(KEYS if share < 0.1 else usual)

    def request(self):
        share = self.random()
        if share < 0.01:
            return [b"DEL", self.choice(KEYS)]
        if share < 0.015:
            return [self.one_of("RENAME COPY"), *self.sample(KEYS, 2)]
        if share < 0.1 and self.is_newest:
            return label_query(self)
        if share < 0.12 and self.is_newest:
            return [b"TS.ALTER", self.key(), b"LABELS", *draw_labels(self)]
        (name,) = self.choices([*WEIGHTS], [*WEIGHTS.values()])
        argv = [b"TS." + name.encode(), *self._arguments(name)]
        return argv[: self.randrange(1, len(argv))] if self.random() < 0.02 else argv

    def _arguments(self, name):
        match name:
            case "CREATE" | "ALTER":
                return [self.key(), *self.settings()]
            case "ADD":
                options = self.settings([b"ON_DUPLICATE", self.one_of(_POLICIES)])
                return [self.key(SOURCES), self.time(), self.value(), *self.choice(([], options))]
            case "MADD":
                samples = ((self.key(SOURCES), self.time(), self.value()) for _ in range(self.randint(1, 20)))
                return [each for sample in samples for each in sample]
            case "INCRBY" | "DECRBY":
                return [self.key(SOURCES), self.value(), b"TIMESTAMP", self.time(), *self.settings()]
            case "DEL":
                return [self.key(), *self.bounds()]
            case "CREATERULE":
                rule = [b"AGGREGATION", self.aggregator(), self.number("1 10 25 100"), self.number("0 3 104")]
                return [self.key(SOURCES), self.key(DESTINATIONS), *rule[: self.choice((3, 4))]]
            case "DELETERULE":
                return [self.key(SOURCES), self.key(DESTINATIONS)]
            case "GET":
                return [self.key(), *self.choice(([], [b"LATEST"], [b"latest"], [b"other"]))]
            case "INFO":
                return [self.key()]
        return [self.key(), *self.bounds(), *self.range_options()]
