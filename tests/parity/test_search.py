"""Compares the replies to random FT.SEARCH queries with those of RediSearch 2.10, while the data changes.

search_answers.txt has digests of that module's answers, so that the comparison also runs without it. To
record them again, set STARLING_MODULES_SERVER and STARLING_REWRITE=1.
"""

from __future__ import annotations

import os
import re
import textwrap
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from zlib import crc32

import pytest

from tests.parity.drive import COMMANDS_WANTED, FIRST_SEED
from tests.support.local import Local
from tests.support.oracle import Oracle
from tests.support.peers import modules_program
from tests.support.search_requests import KEYS, SearchQueries, SearchWrites, definitions

RECORDING = Path(__file__).with_name("search_answers.txt")
BATCH = 1000
RESULT_START = re.compile(rb"\r\n(?=%\d\r\n\+id\r\n|(?<!\+id\r\n)\$\d\r\n[hj]:)")


def requests(seed: int) -> Iterator[tuple[int, list]]:
    """Yields the protocol and the request, for a batch of queries and the writes around them."""
    writes, queries = SearchWrites(seed), SearchQueries(seed)
    for argv in (*definitions(), *writes.burst(4 * KEYS)):
        yield 2, argv
    for _ in range(BATCH):
        if writes.chance(0.1):
            yield from ((2, argv) for argv in writes.burst(5))
        yield queries.choice((2, 3)), queries.query()


def answer(argv: list, reply: bytes) -> tuple[bytes, list[bytes]]:
    """Returns a reply without its results, and those. Without SORTBY, their order does not count."""
    body, *warnings = reply.partition(b"+warning\r\n")
    header, *results = RESULT_START.split(body.removesuffix(b"\r\n"))
    if "RETURN" not in argv and "NOCONTENT" not in argv:  # A hash's fields have no defined order.
        results = [b" ".join(sorted(each.split(b"\r\n"))) for each in results]
    return b"".join((header, *warnings)), results if "SORTBY" in argv else sorted(results)


def our_answer(local: Local, protocol: int, argv: list) -> tuple[bytes, list[bytes]]:
    local.session.protocol = protocol
    return answer(argv, local.raw(*argv))


def digest(answered: object) -> str:
    return f"{crc32(repr(answered).encode()) & 0xFFFFFF:06x}"


def compare(oracle: Oracle, seed: int, counts: Counter) -> list[str]:
    """Returns the digests of the server's answers."""
    oracle.raw("FLUSHALL")
    local, digests = Local(), []
    for protocol, argv in requests(seed):
        theirs = answer(argv, oracle.connection(protocol).raw(*argv))
        assert our_answer(local, protocol, argv) == theirs, f"seed {seed}: {argv} in RESP{protocol}"
        digests.append(digest(theirs))
        if argv[0] == "FT.SEARCH":
            counts["error" if theirs[0].startswith(b"-") else "found" if theirs[1] else "empty"] += 1
    return digests


@pytest.mark.modules
@pytest.mark.timeout(3600)
def test_random_queries_agree_with_the_module(tmp_path):
    counts = Counter()
    with Oracle(tmp_path, modules_program()) as oracle:
        if os.environ.get("STARLING_REWRITE"):
            RECORDING.write_text(textwrap.fill(" ".join(compare(oracle, 0, Counter())), 110) + "\n")
        for batch in range(0, COMMANDS_WANTED, BATCH):
            compare(oracle, FIRST_SEED + batch, counts)
    print(counts)
    assert counts["found"] > counts.total() / 2


@pytest.mark.slow
@pytest.mark.both_builds
def test_random_queries_agree_with_the_recorded_answers():
    local = Local()
    for (protocol, argv), theirs in zip(requests(0), RECORDING.read_text().split(), strict=True):
        ours = our_answer(local, protocol, argv)
        assert digest(ours) == theirs, (argv, ours)
