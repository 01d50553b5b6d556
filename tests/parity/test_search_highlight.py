"""Compares the replies to random queries with HIGHLIGHT and SUMMARIZE with those of RediSearch 2.10.

search_highlight_answers.txt has digests of that module's replies, so that the comparison also runs without
it. To record them again, set STARLING_MODULES_SERVER and STARLING_REWRITE=1. The requests avoid the
documented differences.
"""

from __future__ import annotations

import os
import textwrap
from collections.abc import Iterator
from pathlib import Path
from zlib import crc32

import pytest

from tests.parity.drive import COMMANDS_WANTED, FIRST_SEED
from tests.support.highlight_requests import HighlightRequests
from tests.support.local import Local
from tests.support.oracle import Oracle
from tests.support.peers import modules_program

RECORDING = Path(__file__).with_name("search_highlight_answers.txt")
RECORDED_SEEDS = range(12)
QUERIES_PER_SEED = 50


def answers(raw, seed: int) -> Iterator[tuple[list, bytes]]:
    requests = HighlightRequests(seed)
    raw("FLUSHALL")
    raw("HELLO", 2 + seed % 2)
    for argv in requests.writes():
        assert not raw(*argv).startswith(b"-")
    for _ in range(QUERIES_PER_SEED):
        argv = requests.query()
        yield argv, raw(*argv)


def digest(reply: bytes) -> str:
    return f"{crc32(reply) & 0xFFFFFF:06x}"


@pytest.mark.modules
@pytest.mark.timeout(3600)
def test_random_queries_agree_with_the_module(tmp_path):
    with Oracle(tmp_path, modules_program()) as oracle:
        if os.environ.get("STARLING_REWRITE"):
            digests = [digest(reply) for seed in RECORDED_SEEDS for _, reply in answers(oracle.raw, seed)]
            RECORDING.write_text(textwrap.fill(" ".join(digests), 110) + "\n")
        for seed in range(FIRST_SEED, FIRST_SEED + COMMANDS_WANTED // QUERIES_PER_SEED):
            for ours, theirs in zip(answers(Local().raw, seed), answers(oracle.raw, seed), strict=True):
                assert ours == theirs, seed


@pytest.mark.slow
@pytest.mark.both_builds
def test_random_queries_agree_with_the_recorded_answers():
    ours = (each for seed in RECORDED_SEEDS for each in answers(Local().raw, seed))
    for (argv, reply), theirs in zip(ours, RECORDING.read_text().split(), strict=True):
        assert digest(reply) == theirs, (argv, reply)
