"""Compares the replies to random FT.AGGREGATE pipelines with those of RediSearch 2.10.

aggregate_answers.txt has digests of that module's answers, so that the comparison also runs without it. To
record them again, set STARLING_MODULES_SERVER and STARLING_REWRITE=1.
"""

from __future__ import annotations

import os
import re
import textwrap
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from zlib import crc32

import pytest

from starling.cluster.search.aggregation import pipeline
from starling.cluster.search.aggregation.expressions import Parser
from tests.parity.drive import COMMANDS_WANTED, FIRST_SEED
from tests.support.aggregate_requests import AggregateRequests
from tests.support.frames import Frame, parse_reply
from tests.support.local import Local
from tests.support.oracle import Oracle
from tests.support.peers import modules_program

RECORDING = Path(__file__).with_name("aggregate_answers.txt")
RECORDED_SEEDS = range(4)
PIPELINES_PER_SEED = 250


@pytest.fixture(autouse=True)
def _precedence_of_the_module(monkeypatch):
    monkeypatch.setattr(pipeline, "Parser", partial(Parser, is_stored=True))


def rounded(number: re.Match[bytes]) -> bytes:
    """RediSearch shows 12 digits of a fraction."""
    return b"%.12g" % float(number[0]) if len(number[0]) > 13 else number[0]


def plain(frame: Frame, argv: list) -> object:
    if frame.kind != b"*":
        text = re.sub(rb"\d+\.\d+(?:e[-+]\d+)?", rounded, frame.text)
        return frame.kind + text.replace(b"-nan", b"nan")
    items = [plain(each, argv) for each in frame.children]
    return sorted(items) if "TOLIST" in argv or "RANDOM_SAMPLE" in argv else items


def total_and_rows(page: Frame) -> tuple[Frame, list[Frame]]:
    if page.kind == b"*":
        return page.children[0], list(page.children[1:])
    return page.children[3], [row.children[1] for row in page.children[7].children]


def answer(raw, argv: list) -> object:
    """Reads a cursor to its end, and leaves out what Redis does not define."""
    reply = parse_reply(raw(*argv))
    if reply.kind == b"-":
        return reply.text
    page, cursor = reply.children if "WITHCURSOR" in argv else (reply, None)
    total, frames = total_and_rows(page)
    while cursor and cursor.text != b"0":
        page, cursor = parse_reply(raw("FT.CURSOR", "READ", argv[1], cursor.text)).children
        frames += total_and_rows(page)[1]
    rows = [[plain(each, argv) for each in row.children] for row in frames]
    rows = [sorted(zip(row[::2], row[1::2], strict=True)) for row in rows]
    blocking = [each for each in argv if each in ("GROUPBY", "SORTBY")]
    is_filtered = [each for each in argv if each in ("GROUPBY", "FILTER")][-1:] == ["FILTER"]
    return (
        page.kind,
        blocking and not is_filtered and total.text,
        sorted(rows, key=repr) if blocking[-1:] == ["GROUPBY"] else rows,
    )


def answers(raw, seed: int) -> Iterator[tuple[list, object]]:
    requests = AggregateRequests(seed)
    for argv in [["FLUSHALL"], *requests.setup()]:
        assert not raw(*argv).startswith(b"-")
    for _ in range(PIPELINES_PER_SEED):
        argv = requests.request()
        yield argv, answer(raw, argv)


def ours(seed: int) -> Iterator[tuple[list, object]]:
    return answers(Local(protocol=2 + seed % 2).raw, seed)


def theirs(oracle: Oracle, seed: int) -> Iterator[tuple[list, object]]:
    return answers(oracle.connection(2 + seed % 2).raw, seed)


def digest(answered: object) -> str:
    return f"{crc32(repr(answered).encode()) & 0xFFFFFF:06x}"


@pytest.mark.modules
@pytest.mark.timeout(3600)
def test_random_pipelines_agree_with_the_module(tmp_path):
    with Oracle(tmp_path, modules_program()) as oracle:
        if os.environ.get("STARLING_REWRITE"):
            digests = [digest(each) for seed in RECORDED_SEEDS for _, each in theirs(oracle, seed)]
            RECORDING.write_text(textwrap.fill(" ".join(digests), 110) + "\n")
        for seed in range(FIRST_SEED, FIRST_SEED + COMMANDS_WANTED // PIPELINES_PER_SEED):
            for (argv, our), (_, their) in zip(ours(seed), theirs(oracle, seed), strict=True):
                assert our == their, f"seed {seed}: {argv}"


@pytest.mark.slow
def test_random_pipelines_agree_with_the_recorded_answers():
    answered = (each for seed in RECORDED_SEEDS for each in ours(seed))
    for (argv, our), recorded in zip(answered, RECORDING.read_text().split(), strict=True):
        assert digest(our) == recorded, (argv, our)
