"""Compares the commands that define and describe indexes with those of RediSearch 2.10.

search_definitions.txt has each request, and below it digests of the module's answers in RESP2 and RESP3. To
record them again, set STARLING_MODULES_SERVER and STARLING_REWRITE=1.
"""

from __future__ import annotations

import os
import shlex
from pathlib import Path
from zlib import crc32

import pytest

from tests.support.frames import parse_reply
from tests.support.local import Local
from tests.support.oracle import Oracle
from tests.support.peers import modules_program

RECORDING = Path(__file__).with_name("search_definitions.txt")
LINES = RECORDING.read_text().splitlines()
COMPARED = (b"hash_indexing_failures", b"stopwords_list", b"Index Errors", b"field statistics")
"""The items of FT.INFO, after the first five, that depend neither on timing nor on the implementation."""


def answers(raw) -> list[object]:
    raw("FLUSHALL")
    found = []
    for request in LINES[::2]:
        reply = parse_reply(raw(*shlex.split(request)))
        items = [*zip(reply.children[::2], reply.children[1::2], strict=True)]
        found.append(items[:5] + [item for item in items if item[0].text in COMPARED] or reply)
        raw("FT.DROPINDEX", "i")
    return found


def digests(*answered: object) -> str:
    return "   " + "".join(f" {crc32(repr(each).encode()):08x}" for each in answered)


@pytest.mark.modules
def test_the_answers_agree_with_the_module(tmp_path):
    with Oracle(tmp_path, modules_program()) as oracle:
        theirs = [answers(oracle.connection(protocol).raw) for protocol in (2, 3)]
    if os.environ.get("STARLING_REWRITE"):
        RECORDING.write_text(
            "".join(map("{}\n{}\n".format, LINES[::2], map(digests, *theirs, strict=False), strict=False))
        )
    for protocol, wanted in enumerate(theirs, 2):
        assert answers(Local(protocol=protocol).raw) == wanted


def test_the_answers_agree_with_the_recorded_ones():
    ours = [answers(Local(protocol=protocol).raw) for protocol in (2, 3)]
    for request, recorded, *answered in zip(LINES[::2], LINES[1::2], *ours, strict=True):
        assert digests(*answered) == recorded, (request, answered)
