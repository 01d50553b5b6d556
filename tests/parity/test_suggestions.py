"""Compares random requests to suggestion dictionaries, and their DUMP payloads, with RediSearch 2.10.

suggestion_answers.txt has digests of that module's answers, so that the comparison also runs without it. To
record them again, set STARLING_MODULES_SERVER and STARLING_REWRITE=1. The requests avoid the documented
differences.
"""

from __future__ import annotations

import os
import textwrap
from collections.abc import Iterator
from pathlib import Path
from random import Random
from zlib import crc32

import pytest

from starling.cluster.store.suggestions import dictionary
from tests.parity.drive import COMMANDS_WANTED, FIRST_SEED
from tests.support.frames import parse_reply
from tests.support.local import Local
from tests.support.oracle import Oracle
from tests.support.peers import modules_program

RECORDING = Path(__file__).with_name("suggestion_answers.txt")
RECORDED_SEEDS = range(18)
REQUESTS_PER_SEED = 200

ALPHABETS = ["ab", "abc", "abcAB ", "abéÉЖж", "sßSİi日", "abcdefg"]
BAD_REQUESTS = [
    "FT.SUGADD k a x", "FT.SUGADD k a nan", "FT.SUGADD k a 1 MORE", "FT.SUGADD k a 1 PAYLOAD",
    "FT.SUGGET k a MORE", "TYPE k", "GET k", "EXISTS none",
    "FT.SUGGET k a MAX", "FT.SUGGET k a MAX 0", "FT.SUGGET k a MAX x", "FT.SUGGET k a MAX 4294967297",
    "FT.SUGGET none a", "FT.SUGDEL none a", "FT.SUGLEN none", "FT.SUGADD text a x", "FT.SUGGET text a",
    "FT.SUGDEL text a", "FT.SUGLEN text",
    *(f"FT.SUGGET {key} {'a' * length}" for key in ("k", "none") for length in (99, 100, 199, 200)),
    *(f"FT.SUGADD k {text} 1" for text in ("a" * 255, "a" * 256, "€" * 170, "€" * 171, "x\0y")),
]  # fmt: skip


@pytest.fixture(autouse=True)
def _small_pages(monkeypatch):
    monkeypatch.setattr(dictionary, "PAGE_ENTRIES", 4)


class Requests(Random):
    def __init__(self, seed: int) -> None:
        super().__init__(seed)
        self.alphabet = ALPHABETS[seed % len(ALPHABETS)]
        self.deleted: set[str] = set()

    def word(self, length_max: int) -> str:
        return "".join(self.choices(self.alphabet, k=self.randint(self.random() > 0.03, length_max)))

    def request(self) -> list:
        kind = self.random()
        if kind < 0.45:
            score = self.choice((1, 1, 0, -2.5, 1e12, self.randint(1, 999), round(self.random(), 6)))
            payload = self.choice(([], [], ["PAYLOAD", self.word(3)], ["payload", "\0\r\n"]))
            if (word := self.word(6)) in self.deleted:  # The module may bring back the old payload.
                payload = ["PAYLOAD", "new"]
            return ["FT.SUGADD", "k", word, score, *["INCR"] * self.randint(0, 1), *payload]
        if kind < 0.55:
            self.deleted.add(word := self.word(3))
            return ["FT.SUGDEL", "k", word]
        if kind < 0.65:
            return self.choice(["FT.SUGLEN k", *BAD_REQUESTS]).split()
        options = ["FUZZY"] * self.randint(0, 1)
        return ["FT.SUGGET", "k", self.word(5), "WITHSCORES", "WITHPAYLOADS", "MAX", 1000, *options]


def comparable(argv: list, reply: bytes) -> object:
    """Keeps the order of the scores. The module's order of equal ones depends on its history."""
    if "WITHSCORES" not in argv or not reply.startswith(b"*"):
        return reply
    items = parse_reply(reply).children
    scores = [float(each.text) + 0.0 for each in items[1::3]]
    rows = zip(items[::3], scores, items[2::3], strict=True)
    return scores, sorted((text.text, score, payload.text or b"") for text, score, payload in rows)


def answers(raw, seed: int) -> Iterator[tuple[list, object]]:
    requests = Requests(seed)
    raw("FLUSHALL")
    raw("SET", "text", "v")
    for _ in range(REQUESTS_PER_SEED):
        argv = requests.request()
        yield argv, comparable(argv, raw(*argv))


def digest(answer: object) -> str:
    return f"{crc32(repr(answer).encode()) & 0xFFFF:04x}"


@pytest.mark.modules
@pytest.mark.timeout(3600)
def test_random_requests_agree_with_the_module(tmp_path):
    everything = ["FT.SUGGET", "k", "", "WITHSCORES", "WITHPAYLOADS", "MAX", 1000]
    with Oracle(tmp_path, modules_program()) as oracle:
        if os.environ.get("STARLING_REWRITE"):
            digests = [digest(answer) for seed in RECORDED_SEEDS for _, answer in answers(oracle.raw, seed)]
            RECORDING.write_text(textwrap.fill(" ".join(digests), 110) + "\n")
        for seed in range(FIRST_SEED, FIRST_SEED + COMMANDS_WANTED // REQUESTS_PER_SEED):
            local = Local()
            for ours, theirs in zip(answers(local.raw, seed), answers(oracle.raw, seed), strict=True):
                assert ours == theirs, seed
            scores, rows = comparable(everything, oracle.raw(*everything))
            payloads = [parse_reply(each.raw("DUMP", "k")).text for each in (oracle, local)]
            for server, payload in zip((local, oracle), payloads, strict=True):
                assert server.raw("RESTORE", "k", 0, payload, "REPLACE") == b"+OK\r\n"
            assert comparable(everything, local.raw(*everything)) == (scores, rows)
            assert comparable(everything, oracle.raw(*everything))[1] == [row for row in rows if row[1]]


@pytest.mark.slow
def test_random_requests_agree_with_the_recorded_answers():
    ours = (each for seed in RECORDED_SEEDS for each in answers(Local().raw, seed))
    for (argv, answer), theirs in zip(ours, RECORDING.read_text().split(), strict=True):
        assert digest(answer) == theirs, (argv, answer)
