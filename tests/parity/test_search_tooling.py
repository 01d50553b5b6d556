"""Compares FT.EXPLAIN, the index option FILTER and FT.CONFIG with RediSearch 2.10, on random requests.

search_tooling_answers.txt has digests of that module's answers, so that the comparison also runs without it.
To record them again, set STARLING_MODULES_SERVER and STARLING_REWRITE=1. The requests avoid the known
differences. docs/reference/search-differences.md lists those that can change an application's results.
"""

from __future__ import annotations

import os
import re
import textwrap
from collections.abc import Iterator
from pathlib import Path
from random import Random
from zlib import crc32

import pytest

from tests.parity.drive import COMMANDS_WANTED, FIRST_SEED
from tests.support.frames import parse_reply
from tests.support.local import Local
from tests.support.oracle import Oracle
from tests.support.peers import modules_program
from tests.support.search_requests import SearchQueries, definitions, stored
from tests.support.waiting import until

RECORDING = Path(__file__).with_name("search_tooling_answers.txt")
RECORDED_SEEDS = range(4)
REQUESTS_PER_SEED = 150
Answers = Iterator[tuple[object, object]]


def explanations(raw, seed: int) -> Answers:
    queries = SearchQueries(seed)
    for argv in definitions():
        raw(*argv)
    for _ in range(80):
        _, index, text, *options = queries.query()
        text = text.replace("@code:", queries.choice(("@code|title:", "@body:")))  # NOSTEM differs.
        text = text.replace("=>{$weight: 2.5}", "")  # The module spreads it to the operands that follow.
        attribute = queries.choice(("$weight: 0.5", "$slop: 2", "$inorder: true", "$slop: 0; $weight: 3"))
        if queries.chance(0.1) and "KNN" not in text and text != "*":
            text = f"({text})=>{{{attribute}}}"
        kept = [
            at for at, each in enumerate(options) if each in ("VERBATIM", "INFIELDS", "PARAMS", "DIALECT")
        ]
        options = options[min(kept, default=len(options)) :]
        argv = [queries.choice(("FT.EXPLAIN", "FT.EXPLAINCLI")), index, text, *options]
        yield argv, raw(*argv)


def keys_of(raw, *options) -> object:
    reply = raw("FT.SEARCH", "i", *options, "NOCONTENT")
    return reply if reply.startswith(b"-") else sorted(each.text for each in parse_reply(reply).children[1:])


class Filters(Random):
    def condition(self, depth: int) -> str:
        if depth and self.random() < 0.6:
            left, right = self.condition(depth - 1), self.condition(depth - 1)
            return self.choice((f"({left}) && ({right})", f"({left}) || ({right})", f"!({left})"))
        number, word = (
            self.choice(("@n", "@other", "@n * 2", "abs(@n)")),
            self.choice(("@t", "lower(@t)", "@g")),
        )
        return self.choice((
            f"{number} {self.choice(('<', '<=', '==', '!=', '>', '>='))} {self.randrange(6)}",
            f"{word} {self.choice(('==', '!=', '<'))} '{self.choice(('red', 'Red', 'blue'))}'",
            f"exists(@{self.choice(('n', 't', 'g', 'other'))})",
            f"startswith(@__key, '{self.choice('hj')}:1')",
            f"strlen({word}) > 3",
        ))  # fmt: skip

    def write(self, prefix: str, *, is_whole: bool) -> list:
        values = {name: self.choice(("red", "Red", "blue")) for name in ("t", "tag")}
        values |= {name: self.randint(-2, 6) for name in ("n", "other")}
        names = self.sample([*values], 4 if is_whole else self.randint(2, 4))
        return stored(f"{prefix}:{self.randrange(15)}", {name: values[name] for name in names})


def filtered(raw, seed: int) -> Answers:
    """Leaves out the keys that have lacked fields, which the module indexes if their filter fails."""
    draws = Filters(seed)
    for _ in range(4):
        prefix, is_whole, text = draws.choice("hj"), draws.random() < 0.5, draws.condition(2)
        path, kind = ("$.", "JSON") if prefix == "j" else ("", "HASH")
        schema = f"{path}t AS t TEXT {path}tag AS g TAG SORTABLE {path}n AS n NUMERIC"
        schema += " $.other AS other NUMERIC NOINDEX" * (prefix == "j")
        raw("FLUSHALL")
        for _ in range(15):
            raw(*draws.write(prefix, is_whole=True))
        yield text, raw("FT.CREATE", "i", "ON", kind, "FILTER", text, "SCHEMA", *schema.split())
        until("the scan", lambda: b"+indexing\r\n:0" in raw("FT.INFO", "i"))
        yield text, re.findall(rb"(?s)index_definition.*default_score", raw("FT.INFO", "i"))
        lacking = set()
        for _ in range(12):
            yield text, [key for key in keys_of(raw, "*", "LIMIT", 0, 20) if key not in lacking]
            raw(*(argv := draws.write(prefix, is_whole=is_whole)))
            if not is_whole:
                lacking.add(argv[1].encode())


SETTINGS = {
    "DEFAULT_DIALECT": (1, 2, 3, 5),
    "MINPREFIX": (1, 2, 3, 0, "x"),
    "MAXEXPANSIONS": (200, 1, 2, 3, -1),
    "MAXSEARCHRESULTS": (1000000, 0, 3, 12, -1, "1.5"),
    "MAXAGGREGATERESULTS": (-1, 2, 5, "x"),
    "TIMEOUT": (30000, 0, 9000, -1, "null"),
    "CURSOR_MAX_IDLE": (300000, 5000, 0),
    "ON_TIMEOUT": ("fail", "FAIL"),
}
WORDS = ("aa", "ab", "abc", "abd", "abde", "b", "bab", "cab")


def configured(raw, seed: int) -> Answers:
    draws = Random(seed)
    raw("FLUSHALL")
    raw("FT.CREATE", "i", "SCHEMA", "t", "TEXT", "NOSTEM", "g", "TAG", "n", "NUMERIC", "SORTABLE")
    for number, word in enumerate(WORDS * 2):
        raw("HSET", number, "t", word, "g", word, "n", number)
    for name, values in SETTINGS.items():
        raw("FT.CONFIG", "SET", name, values[0])
    for _ in range(15):
        name = draws.choice([*SETTINGS])
        for argv in (["SET", name.lower(), draws.choice(SETTINGS[name])], ["GET", name]):
            yield argv, raw("FT.CONFIG", *argv)
        limit = draws.choice(((), ("LIMIT", 0, 3), ("LIMIT", 2, 2), ("LIMIT", 4, 12)))
        for query in draws.sample(("*", "a*", "ab*", "abd*", "@g:{a*}", "@g:{ab*}", "-ab* b"), 2):
            argv = ["FT.SEARCH", "i", query, "NOCONTENT", "SORTBY", "n", *limit]
            yield argv, raw(*argv)
        argv = ["FT.AGGREGATE", "i", "*", "SORTBY", 1, "@n", *draws.choice(((), ("LIMIT", 0, 3)))]
        yield argv, raw(*argv)
    for name, values in SETTINGS.items():
        raw("FT.CONFIG", "SET", name, values[0])


def answers(raw, seed: int) -> Answers:
    raw("FLUSHALL")
    for family in (explanations, filtered, configured):
        yield from family(raw, seed)


def digest(answer: object) -> str:
    return f"{crc32(repr(answer).encode()) & 0xFFFFFF:06x}"


@pytest.mark.modules
@pytest.mark.timeout(3600)
def test_random_requests_agree_with_the_module(tmp_path):
    with Oracle(tmp_path, modules_program()) as oracle:
        if os.environ.get("STARLING_REWRITE"):
            digests = [digest(answer) for seed in RECORDED_SEEDS for _, answer in answers(oracle.raw, seed)]
            RECORDING.write_text(textwrap.fill(" ".join(digests), 110) + "\n")
        for seed in range(FIRST_SEED, FIRST_SEED + COMMANDS_WANTED // REQUESTS_PER_SEED):
            pairs = zip(answers(Local().raw, seed), answers(oracle.raw, seed), strict=True)
            for (request, ours), (_, theirs) in pairs:
                assert ours == theirs, (seed, request)


@pytest.mark.slow
@pytest.mark.both_builds
def test_random_requests_agree_with_the_recorded_answers():
    ours = (each for seed in RECORDED_SEEDS for each in answers(Local().raw, seed))
    for (request, answer), theirs in zip(ours, RECORDING.read_text().split(), strict=True):
        assert digest(answer) == theirs, (request, answer)
