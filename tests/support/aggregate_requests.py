"""Seeded random documents and FT.AGGREGATE pipelines.

They avoid the documented differences from RediSearch 2.10, and every result that depends on the order of
groups.
"""

from __future__ import annotations

import json
from random import Random

SCHEMA = {
    "n": "NUMERIC",
    "s": "NUMERIC SORTABLE",
    "at": "NUMERIC SORTABLE",
    "rare": "NUMERIC",
    "t": "TAG",
    "u": "TAG SORTABLE",
    "x": "TEXT SORTABLE",
    "g": "GEO",
}
KINDS = {"n": "number", "s": "number", "at": "number", "rare": "rare", "t": "text", "u": "text", "x": "text"}
WORDS = ("red", "Red", "green", "Blue", "banana", "aaa", "a,b", "b, c,a", "12", "7.50")
QUERIES = ("*", "*", "*", "@n:[0 inf]", "@t:{red|a}", "-@s:[2 3]", "@x:red", "@s:[99 99]")
TIME_PARTS = ("minute", "hour", "day", "month", "dayofweek", "dayofmonth", "dayofyear", "monthofyear", "year")
REDUCERS = (
    "SUM",
    "MIN",
    "MAX",
    "AVG",
    "STDDEV",
    "QUANTILE",
    "COUNT",
    "COUNT_DISTINCT",
    "TOLIST",
    "FIRST_VALUE",
    "RANDOM_SAMPLE",
)
MISTAKES = (
    "APPLY @none",
    "APPLY nothing(1)",
    "FILTER word",
    "GROUPBY 1 @none",
    "GROUPBY 1 t",
    "GROUPBY x",
    "SORTBY 1 @none",
    "SORTBY 2 @n UP",
    "LIMIT 0 x",
    "GROUPBY 0 REDUCE NONE 0",
    "GROUPBY 0 REDUCE SUM 0",
    "GROUPBY 0 REDUCE SUM 1 @none",
    "GROUPBY 0 LOAD 1 n",
    "GROUPBY 0 REDUCE COUNT 0 REDUCE COUNT 0",
    "UNKNOWN",
    "WITHCURSOR COUNT 0",
)


class AggregateRequests(Random):
    def setup(self) -> list[list]:
        """Writes the keys in order, since Redis breaks ties by the time of the write."""
        requests = []
        for index, on, path in (("h", "HASH", ""), ("j", "JSON", "$.")):
            fields = " ".join(f"{path}{name} AS {name} {kind}" for name, kind in SCHEMA.items())
            requests.append(f"FT.CREATE {index} ON {on} PREFIX 1 {index} SCHEMA {fields}".split())
        for number in range(self.randint(12, 24)):
            fields = {name: self.choice(WORDS) for name in "tux"} | {
                "n": self.randint(-20, 60) / 4,
                "s": self.randint(1, 5),
                "at": self.randrange(2 * 10**9),
                "g": f"{self.uniform(-170, 170):.3f},{self.uniform(-80, 80):.3f}",
                self.choice(("rare", "other")): self.randint(1, 4),
            }
            requests.append(
                ["HSET", f"h{number:02}", *(str(each) for pair in fields.items() for each in pair)]
            )
            requests.append(["JSON.SET", f"j{number:02}", "$", json.dumps(fields)])
        return requests

    def request(self) -> list:
        index = self.choice("hj")
        self.kinds = {name: KINDS[name] for name in ("s", "at", "u", "x")}
        self.is_grouped, self.serial = False, 0
        argv = ["FT.AGGREGATE", index, self.choice(QUERIES)]
        if self.random() < 0.15:
            argv += ["WITHCURSOR", "COUNT", self.randint(1, 12)]
        if self.random() < 0.03:
            return [*argv, "LOAD", "*", "LIMIT", self.randrange(4), self.randrange(9)]
        argv += self.load(index) + self.projections()
        for _ in range(self.choice((0, 0, 1, 1, 2))):
            argv += self.group() + self.projections()
        return argv + (self.choice(MISTAKES).split() if self.random() < 0.04 else [])

    def new_name(self, kind: str) -> str:
        self.serial += 1
        self.kinds[f"p{self.serial}"] = kind
        return f"p{self.serial}"

    def names(self, *kinds: str) -> list[str]:
        return [f"@{name}" for name, kind in self.kinds.items() if kind in kinds]

    def load(self, index: str) -> list:
        args, kinds = [], KINDS | {"__key": "text", "g": "point", "other": "opaque"}
        for name in self.sample(list(kinds), self.randint(0, 6)):
            if self.random() < 0.2 and name != "__key":
                args += [f"$.{name}" if index == "j" else name, "AS", self.new_name(kinds[name])]
            else:
                args.append(self.choice(("", "@")) + name)
                self.kinds[name] = kinds[name]
        return ["LOAD", len(args), *args] if args else []

    def projections(self) -> list:
        args = []
        stages = ("number", "number", "text", "list", "opaque", "filter", "arrange")
        for stage in self.sample(stages, self.randint(0, 4)):
            if stage == "filter":
                args += ["FILTER", self.condition(2)]
            elif stage == "arrange":
                args += self.arrange()
            else:
                text = getattr(self, f"{stage}_expression")(2)
                is_copy = text[1:] in self.kinds  # RediSearch 2.10 does not sort by the copy of a property.
                args += ["APPLY", text, "AS", self.new_name("opaque" if is_copy else stage)]
        return args

    def arrange(self) -> list:
        names = self.names("number", "text") + ([] if self.is_grouped else ["@rare", "@t", "@n"])
        names = self.sample(names, min(len(names), self.randint(0, 2))) + (
            self.keys if self.is_grouped else []
        )
        keys = [each for name in names for each in (name, *self.choice(((), ("ASC",), ("DESC",))))]
        args = ["SORTBY", len(keys), *keys, *self.choice(((), ("MAX", self.randint(1, 30))))] if keys else []
        return args + self.choice(([], ["LIMIT", self.randrange(3), self.randint(1, 20)]))

    def group(self) -> list:
        if not self.is_grouped:
            self.kinds = KINDS | self.kinds
        names = self.names("number", "text", "list", "rare")
        self.keys = self.sample(names, min(len(names), self.randint(0, 2)))
        reducers = [self.reducer() for _ in range(self.randint(0, 3))]
        kept = self.names("number", "text")
        self.kinds = {key[1:]: self.kinds[key[1:]] if key in kept else "opaque" for key in self.keys}
        self.is_grouped = True
        args = ["GROUPBY", len(self.keys), *self.keys]
        for function, operands, kind in reducers:
            args += ["REDUCE", function, len(operands), *operands, "AS", self.new_name(kind)]
        return args

    def reducer(self) -> tuple[str, list, str]:
        function = self.choice(REDUCERS)
        depends_on_order = function in ("SUM", "AVG", "STDDEV", "FIRST_VALUE")
        if function == "COUNT" or not self.names("number") or (depends_on_order and self.is_grouped):
            return "COUNT", [], "number"
        rare = () if function in ("AVG", "MIN", "MAX", "QUANTILE") else ("rare",)
        number, value = (self.choice(self.names("number", *rare, *more)) for more in ((), ("text",)))
        by = ["BY", self.choice(self.names("number", "text")), self.choice(("ASC", "DESC"))]
        special = {
            "QUANTILE": ([number, self.choice(("0", "0.25", "0.5", "0.9", "1"))], "number"),
            "COUNT_DISTINCT": ([value], "number"),
            "TOLIST": ([value], "opaque"),
            "RANDOM_SAMPLE": ([value, 1000], "opaque"),
            "FIRST_VALUE": ([value, *by[: self.choice((0, 2, 3))]], "opaque"),
        }
        return function, *special.get(function, ([number], "number"))

    def fill(self, templates: tuple[str, ...], depth: int) -> str:
        """Picks a template, and puts a number for each #, a string for each $ and a condition for each ?."""
        makers = {"#": self.number_expression, "$": self.text_expression, "?": self.condition}
        return "".join(makers[each](depth - 1) if each in makers else each for each in self.choice(templates))

    def number_expression(self, depth: int) -> str:
        if depth <= 0 or self.random() < 0.2:
            return self.choice(
                [*self.names("number"), str(self.randint(1, 9)), self.choice(("-2", "2.5", "1e3"))]
            )
        point = self.choice([*self.names("point"), "3, 4.5"])
        templates = (
            "# + #",
            "# - #",
            "(#) * 3",
            "# / 4",
            "(# - #) % 7",
            "(# % 9 ^ 2)",
            "abs(#)",
            "floor(#)",
            "(ceil(#) + 0)",
            "sqrt(abs(#))",
            "log(1 + abs(#))",
            "log2(1 + abs(#))",
            "exp((#) % 5)",
            "strlen($)",
            "contains($, 'a')",
            "contains($, 'ana')",
            "(?)",
            f"{self.choice(TIME_PARTS)}(abs(#) % 4e9)",
            "to_number(to_str(#))",
            f"geodistance({point}, '10,20')",
            "parsetime(timefmt(abs(#) % 4e9), '%FT%TZ')",
        )
        return self.fill(templates, depth)

    def text_expression(self, depth: int) -> str:
        if depth <= 0 or self.random() < 0.3:
            return self.choice([*self.names("text"), f'"{self.choice(WORDS)}"'])
        substr = f"format('%s', substr($, {self.randint(-4, 4)}, {self.randint(-3, 5)}))"
        time = "timefmt((#) % 4e9, '%a %e %b %y, %j %H:%M')"
        return self.fill(
            ("upper($)", "lower($)", substr, "format('%s-%s%%', $, #)", "to_str(#)", time), depth
        )

    def list_expression(self, depth: int) -> str:
        return self.fill(("split($)", "split($, 'a,')", "split($, ',', 'b')"), depth)

    def opaque_expression(self, depth: int) -> str:
        """Its value can be NaN, infinite or null."""
        templates = (
            "# / (#)",
            "# * #",
            "# % floor(#)",
            "# ^ (#)",
            "log(#)",
            "sqrt(#)",
            "exp(#)",
            "abs($)",
            "upper(#)",
            "day($)",
        )
        return self.fill(templates, depth)

    def condition(self, depth: int) -> str:
        test = self.choice(("<", "<=", ">", ">=", "==", "!="))
        exists = f"exists({self.choice([*self.names('rare', 'opaque'), '1'])})"
        simple = (f"# {test} #", f"$ {test} $", "startswith($, 'b')", "$ != #", "# != NULL", exists)
        return self.fill(simple + (("? && ?", "? || ?", "!?", "(?)") if depth > 0 else ()), depth)
