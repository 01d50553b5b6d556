"""Compares the results and scores of random text queries with those of RediSearch 2.10.

search_text_answers.txt has digests of that module's answers, so that the comparison also runs without it. To
record them again, set STARLING_MODULES_SERVER and STARLING_REWRITE=1. The requests avoid the documented
differences.
"""

from __future__ import annotations

import json
import os
import textwrap
from collections.abc import Iterator
from pathlib import Path
from random import Random
from zlib import crc32

import pytest

from starling.cluster.search.query.options import SCORERS
from starling.cluster.search.ranking import scorers
from tests.parity.drive import COMMANDS_WANTED, FIRST_SEED
from tests.support.frames import parse_reply
from tests.support.local import Local
from tests.support.oracle import Oracle
from tests.support.peers import modules_program

RECORDING = Path(__file__).with_name("search_text_answers.txt")
RECORDED_SEEDS = range(8)
QUERIES_PER_SEED = 100

FAMILIES = [
    ["run", "runs", "Running"], ["city", "cities"], ["fox", "FOXES"], ["dog", "dogs"], ["red"], ["bed"],
    ["haus", "häuser"], ["chevaux", "cheval"], ["x_1"], ["e\\-mail"], ["reader"], ["rod"],
]  # fmt: skip
PATTERNS = ["ru*", "cit*", "RE*", "*es", "*ed", "*nni*", "*ade*", "w'r?d'", "w'c*e*'", "%rad%", "%%cxtx%%"]
JOINERS = [" "] * 8 + [", ", "-", ".", "\t", " the ", " \n", "'", "\\ ", "\\\\ ", ""]


@pytest.fixture(autouse=True)
def _length_share_of_the_module(monkeypatch):
    monkeypatch.setattr(scorers, "LENGTH_SHARE", 0.5)


class Requests(Random):
    def text(self) -> str:
        families = self.choices(FAMILIES, range(len(FAMILIES), 0, -1), k=self.randint(1, 8))
        return "".join(self.choice(family) + self.choice(JOINERS) for family in families)

    def writes(self) -> Iterator[list]:
        is_json = self.random() < 0.5
        kinds = {"t": "TEXT", "u": f"TEXT WEIGHT {self.choice((1, 2, 3))}", "v": "TEXT NOSTEM"}
        kinds |= {"g": "TAG", "n": "NUMERIC"}
        schema = " ".join(f"{'$.' * is_json}{name} AS {name} {kind}" for name, kind in kinds.items())
        option = self.choice(("", "", "SCORE 0.3", "STOPWORDS 0", "LANGUAGE german", "LANGUAGE french"))
        yield f"FT.CREATE i ON {'JSON' if is_json else 'HASH'} {option} SCHEMA {schema}".split()
        for number in range(30):
            values = {name: self.text() for name in self.sample("tuv", self.randint(1, 3))}
            values |= {"g": self.choice("xxxyyz"), "n": number}
            if is_json and self.random() < 0.3:
                values[self.choice("tu")] = [self.text(), None, self.text()]
            if not number:  # The module's distances change if a word is in no document.
                values["v"] = " ".join(word for family in FAMILIES for word in family)
            if is_json:
                yield ["JSON.SET", number, "$", json.dumps(values)]
            else:
                yield ["HSET", number, *(each for pair in values.items() for each in pair)]

    def query(self) -> list:
        a, b, c = map(self.choice, self.sample(FAMILIES, 3))
        field, pattern = self.choice(("t", "u", "t|v")), self.choice(PATTERNS)
        near = f"=>{{$slop:{self.choice((0, 1, 3, 98, 99, 101))};$inorder:{self.choice(('true', 'false'))}}}"
        phrase = f'"{a} {b}"'.replace("\\", "")
        stemmed = (a, f"@{field}:{a}", f"{a}|{b}", f"{a}|{b}|{c}", f"@{field}:({a}|{b})", "*", "@g:{y|z}")
        # Inside an intersection, the module loses some of a union's scores and positions, and so of stems.
        verbatim = (
            f"{a} {b}", phrase, f"{a} -{b}", f"{a} ~{b}", f"~{a}", f"-{a}", f"({a} {b}){near}", "@n:[3 9]",
            f"({a} {b})|{c}", f"{a} @g:{{x}}", f"({a} {b})=>{{$weight:2.5}}", f"{a} {b} {c}", f"@v:{a}",
            f"({a} {b} {c}){near}",
        )  # fmt: skip
        unscored = (pattern, f"@{field}:{pattern}", f"{pattern} {a}", f"({a}|{b}) {c}", f"{a} @n:[5 20]")
        query = self.choice(stemmed + verbatim + unscored)
        scorer = "DOCSCORE" if query in unscored else self.choice(SCORERS[:5])
        options = f"NOCONTENT WITHSCORES LIMIT 0 50 DIALECT 2 {'VERBATIM' * (query in verbatim)}"
        return ["FT.SEARCH", "i", query, "SCORER", scorer, *options.split()]


def answers(raw, seed: int) -> Iterator[tuple[list, list]]:
    requests = Requests(seed)
    raw("FLUSHALL")
    for argv in requests.writes():
        assert not raw(*argv).startswith(b"-")
    for _ in range(QUERIES_PER_SEED):
        argv = requests.query()
        _count, *items = (each.text for each in parse_reply(raw(*argv)).children)
        yield argv, sorted(zip(map(int, items[::2]), map(float, items[1::2]), strict=True))


def digest(scores: list) -> str:
    return f"{crc32(repr([(key, f'{score:.4g}') for key, score in scores]).encode()) & 0xFFFFFF:06x}"


@pytest.mark.modules
@pytest.mark.timeout(3600)
def test_random_queries_agree_with_the_module(tmp_path):
    with Oracle(tmp_path, modules_program()) as oracle:
        if os.environ.get("STARLING_REWRITE"):
            digests = [digest(scores) for seed in RECORDED_SEEDS for _, scores in answers(oracle.raw, seed)]
            RECORDING.write_text(textwrap.fill(" ".join(digests), 110) + "\n")
        for seed in range(FIRST_SEED, FIRST_SEED + COMMANDS_WANTED // QUERIES_PER_SEED):
            pairs = zip(answers(Local().raw, seed), answers(oracle.raw, seed), strict=True)
            for (argv, ours), (_, theirs) in pairs:
                assert dict(ours) == pytest.approx(dict(theirs), rel=1e-6), (seed, argv)


@pytest.mark.slow
@pytest.mark.both_builds
def test_random_queries_agree_with_the_recorded_answers():
    ours = (each for seed in RECORDED_SEEDS for each in answers(Local().raw, seed))
    for (argv, scores), theirs in zip(ours, RECORDING.read_text().split(), strict=True):
        assert digest(scores) == theirs, (argv, scores)
