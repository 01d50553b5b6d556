"""HIGHLIGHT and SUMMARIZE: errors, limits, and the cases that tests/parity cannot compare with RediSearch."""

import shlex
from random import Random

import pytest

from starling.cluster.search import budget
from starling.cluster.search.collecting import pages, snippets
from starling.protocol.resp.types import LATER
from tests.cluster.commands.search.slow_node import SlowNode, run

SETUP = r"""
FT.CREATE h SCHEMA t TEXT w AS x TEXT v VECTOR FLAT 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2
HSET a t 'Red fox runs, e\-mail ÉLAN running' w 'my fox' o fox v aaaA
FT.CREATE j ON JSON SCHEMA $.t AS t TEXT $.u TEXT $.l AS l TEXT
JSON.SET d $ '{"t":"a \"fox\"","u":"élan","l":["fox","b"]}'
FT.CREATE e PREFIX 1 e SCHEMA p TEXT q TEXT
HSET e p '' q 'one two three'
FT.CREATE nohl NOHL SCHEMA t TEXT
FT.CREATE lean NOOFFSETS SCHEMA t TEXT
"""
KNN = "h 'fox=>[KNN 1 @v $v AS d]' PARAMS 2 v aacA DIALECT 2"
NO_OFFSETS = "Cannot use highlight/summarize because NOOFSETS was specified at index level"
REPLIES = {
    "h ru* HIGHLIGHT TAGS [ ] RETURN 1 t": r"t|Red fox [runs], e\-mail ÉLAN [running]",
    r"h 'e\-mail élan' HIGHLIGHT TAGS [ ] RETURN 1 t": r"t|Red fox runs, [e\-mail] [ÉLAN] running",
    "h @x:my HIGHLIGHT FIELDS 1 x": r"t|Red fox runs, e\-mail ÉLAN running|w|<b>my</b> fox|o|fox|v|aaaA",
    "h fox HIGHLIGHT RETURN 8 x AS t w AS z o __key": "t|my <b>fox</b>|z|my <b>fox</b>|o|fox|__key|a",
    "h fox HIGHLIGHT FIELDS 1 x RETURN 3 x AS z": "z|my <b>fox</b>",
    "h fox HIGHLIGHT FIELDS 1 z RETURN 4 x x AS z": "z|my <b>fox</b>|x|my fox",
    "h fox SUMMARIZE FRAGS 65536 LEN 4294967295 RETURN 1 x": "x|fox... ",
    f"{KNN} SUMMARIZE RETURN 2 x d": "d|0.015625|x|fox... ",
    "j fox HIGHLIGHT RETURN 4 $.t AS z l": 'z|a "<b>fox</b>"|l|["fox","b"]',
    "j élan HIGHLIGHT RETURN 1 $.u": "$.u|<b>élan</b>",
    "j fox SUMMARIZE RETURN 2 $.u $.none": "$.u|é",
    "e two HIGHLIGHT": "p||q|one <b>two</b> three",
    "h fox HIGHLIGHT FIELDS 1 o": "No such property `o`",
    "j fox SUMMARIZE FIELDS 1 t": "No such property `t`",
    "h fox HIGHLIGHT TAGS [": "Bad arguments for HIGHLIGHT",
    "h fox HIGHLIGHT FIELDS 2 t": "Bad arguments for HIGHLIGHT",
    "h fox HIGHLIGHT TAGS [ ] FIELDS 1 t": "Unknown argument `FIELDS` at position 5 for <main>",
    "h fox SUMMARIZE FRAGS -1": "Bad arguments for SUMMARIZE",
    "h fox SUMMARIZE LEN 4294967296": "Bad arguments for SUMMARIZE",
    "h fox SUMMARIZE SEPARATOR": "Bad arguments for SUMMARIZE",
    "nohl fox HIGHLIGHT": NO_OFFSETS,
    "lean fox SUMMARIZE NOCONTENT": NO_OFFSETS,
}


@pytest.fixture
def filled(local):
    for line in SETUP.strip().splitlines():
        local.call(*shlex.split(line))
    yield local
    assert local.server.queries.memory.size_bytes == 0


def shown(reply):
    return b"|".join(reply[2]).decode() if isinstance(reply, list) else reply.decode()


def test_replies(filled):
    assert {line: shown(filled.call("FT.SEARCH", *shlex.split(line))) for line in REPLIES} == REPLIES


def test_the_number_of_fields_is_limited(filled):
    reply = filled.call("FT.SEARCH", "h", "*", "HIGHLIGHT", "FIELDS", 1025, *range(1025))
    assert reply == b"ERR HIGHLIGHT and SUMMARIZE take at most 1024 fields"


@pytest.mark.parametrize("options", ["HIGHLIGHT TAGS x", "SUMMARIZE HIGHLIGHT TAGS x", "SUMMARIZE SEPARATOR"])
def test_huge_tags_and_separators_end_at_the_limit_of_a_reply(filled, monkeypatch, options):
    monkeypatch.setattr(pages, "REPLY_BYTES_MAX", 1 << 20)
    filled.call("HSET", "a", "t", ("fox " + "word " * 9) * 3)
    reply = filled.call("FT.SEARCH", "h", "fox", *options.split(), " " * 400_000)
    assert reply.startswith(b"ERR The reply would exceed 1 MB")


def test_long_tags_cannot_fill_the_memory(filled):
    filled.call("HSET", "a", "t", "fox " * 1000)
    filled.call("CONFIG", "SET", "maxmemory", "8mb")
    reply = filled.call("FT.SEARCH", "h", "fox", "HIGHLIGHT", "TAGS", "x" * 3000, "y")
    assert reply.startswith(b"Queries and cursors may use at most")


def test_fragments_count_as_query_memory(filled, monkeypatch):
    monkeypatch.setattr(budget, "_DEFAULT_LIMIT_BYTES", 0)
    monkeypatch.setattr(snippets, "_FRAGMENT_BYTES", 20_000)
    filled.call("HSET", "a", "t", ("fox " + "word " * 9) * 100)
    assert filled.call("FT.SEARCH", "h", "fox", "SUMMARIZE", "FRAGS", 10)[0] == 1
    assert filled.call("FT.SEARCH", "h", "fox", "SUMMARIZE", "FRAGS", 100).startswith(b"Queries and cursors")


@pytest.mark.parametrize("options", ["HIGHLIGHT", "SUMMARIZE FRAGS 99", "SUMMARIZE HIGHLIGHT"])
def test_the_size_of_chunks_changes_no_result(filled, monkeypatch, options):
    filled.call(
        "HSET", "a", "t", "".join(Random(0).choices(["fox ", "ab ", " " * 25, "\t"], (1, 9, 3, 3), k=600))
    )
    query = "FT.SEARCH", "h", "fox", "RETURN", 1, "t", *options.split()
    expected = filled.call(*query)
    monkeypatch.setattr(snippets, "_CHUNK_BYTES", 64)
    assert filled.call(*query) == expected


@pytest.mark.parametrize("option", ["HIGHLIGHT", "SUMMARIZE"])
def test_a_long_text_takes_many_steps_and_outlasts_a_write(option):
    node, text = SlowNode(), "some words " * 10_000
    node.other.call("HSET", "long", "t", text + "fox")
    run(node.other, "FT.CREATE text PREFIX 1 long SCHEMA t TEXT", "MULTI", "FT.SEARCH text fox", "EXEC")
    assert run(node.client, f"FT.SEARCH text fox {option}") is LATER
    for _ in range(30):
        next(node.jobs[-1])
    assert node.server.queries.memory.size_bytes > len(text)
    run(node.other, "DEL long")
    expected = f"{text}<b>fox</b>" if option == "HIGHLIGHT" else "\n" + "some words " * 5 + "fox... "
    assert node.finish().endswith(expected.encode() + b"\r\n")
    assert node.server.queries.memory.size_bytes == 0
