"""Queries while FT.ALTER indexes new fields."""

import os
import struct
from functools import partial
from itertools import islice
from random import Random

import pytest

from starling.protocol.resp.types import LATER
from tests.cluster.commands.search.slow_node import SlowNode, run
from tests.support.local import Local, QuietHost

pytestmark = pytest.mark.both_builds


@pytest.fixture
def node():
    """Its index `i` has a number and a text, and its keys also have a tag and a second text."""
    node = SlowNode()
    run(node.other, *(f"HSET k{n} old word tag t{n % 2} new other" for n in range(600)))
    run(node.other, "FT.ALTER i SCHEMA ADD old TEXT")
    while node.server.search.find(b"i").is_building():
        node.server.search.find(b"i").work()
    return node


def answer(node, request):
    """Returns the reply, and whether the index is still being built afterwards."""
    reply = node.client.call(*request.split())
    if reply is not LATER:
        node.client.got.append(reply)
    text = node.finish() if reply is LATER else node.client.take_pending()
    return b" ".join(text.split()), node.server.search.find(b"i").is_building()


@pytest.mark.parametrize(
    ("added", "request_", "expected", "waits"),
    [
        ("tag TAG", "FT.SEARCH i @n:[0,9] LIMIT 0 0", b":10", False),
        ("tag TAG", "FT.SEARCH i word SORTBY n DESC RETURN 1 tag", b"k599 *2 $3 tag $2 t1", False),
        ("tag TAG", "FT.AGGREGATE i * GROUPBY 1 @tag REDUCE COUNT 0", b"300", False),
        ("tag TAG", "FT.SEARCH i @tag:{t1} LIMIT 0 0", b":300", True),
        ("tag TAG", "FT.AGGREGATE i -@tag:{t1} GROUPBY 0 REDUCE COUNT 0", b"300", True),
        ("tag TAG", "FT.TAGVALS i tag", b"t1", True),
        ("tag TAG SORTABLE", "FT.SEARCH i * SORTBY tag DESC LIMIT 0 1 NOCONTENT", b"k99", True),
        ("no TAG INDEXMISSING", "FT.SEARCH i ismissing(@no) LIMIT 0 0 DIALECT 2", b":600", True),
        ("new TEXT", "FT.SEARCH i @old:word LIMIT 0 0", b":600", False),
        ("new TEXT", "FT.SEARCH i word INFIELDS 1 old LIMIT 0 0", b":600", False),
        ("new TEXT", "FT.SEARCH i @new:other LIMIT 0 0", b":600", True),
        ("new TEXT", "FT.SEARCH i other LIMIT 0 0", b":600", True),
    ],
)
def test_only_a_query_on_a_new_field_waits(node, added, request_, expected, waits):
    assert run(node.other, f"FT.ALTER i SCHEMA ADD {added}") == b"OK"
    reply, is_building = answer(node, request_)
    assert expected in reply and is_building != waits


def test_a_running_query_keeps_the_schema_that_it_began_with(node):
    index = node.server.search.find(b"i")
    assert run(node.client, "FT.SEARCH i @n:[0,599]|@n:[1,2]|-other LIMIT 0 0") is LATER
    run(node.other, "FT.ALTER i SCHEMA ADD new TEXT")
    for _ in range(50):
        index.work()
    assert index.progress() == (0, 600)
    assert node.finish().split() == [b"*1", b":600"]
    assert answer(node, "FT.SEARCH i -other LIMIT 0 0") == (b"*1 :0", False)


def test_the_documents_are_not_indexed_twice(node):
    run(node.other, "FT.ALTER i SCHEMA ADD tag TAG new TEXT")
    answer(node, "FT.SEARCH i @tag:{t0}")
    contents = node.server.search.find(b"i").contents
    assert len(contents.keys) == len(contents.live) == 600


def test_a_deletion_of_the_documents_goes_on(node):
    assert run(node.client, "FT.DROPINDEX i DD") is LATER
    list(islice(node.jobs[0], 2))
    run(node.other, "FT.ALTER i SCHEMA ADD tag TAG")
    node.server.search.find(b"i").work()
    assert node.finish() == b"+OK\r\n" and run(node.other, "DBSIZE") == 0


_FIELDS = (
    "a TEXT",
    "b TEXT WEIGHT 2 SORTABLE",
    "c TEXT NOSTEM INDEXMISSING",
    "t TAG SORTABLE",
    "n NUMERIC INDEXMISSING",
    "v VECTOR FLAT 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2",
)
_WORDS = ["tea", "teas", "pot", "green", "black", "cup"]
_QUERIES = (
    "tea WITHSCORES LIMIT 0 5",
    "tea|pot WITHSCORES SCORER TFIDF",
    "@b:gre* WITHSCORES SCORER BM25",
    "@a|c:(cup) WITHSCORES",
    "ismissing(@c)|ismissing(@n)",
    "@t:{tea} SORTBY b",
    "@n:[1,3] SORTBY t DESC",
    "*=>[KNN\t9\t@v\t$v]",
)


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(int(os.environ.get("STARLING_INDEX_RUNS", "4"))))
def test_an_altered_index_answers_like_a_new_one(seed, monkeypatch):
    monkeypatch.setattr(QuietHost, "in_background", lambda _, job: None)
    random, local = Random(seed), Local()

    def write():
        key, name = f"k{random.randrange(250)}", random.choice("abctnv")
        text = " ".join(random.choices(_WORDS, k=random.randrange(1, 5)))
        value = {"n": random.choice("12345x"), "v": struct.pack("<f", random.random())}.get(name, text)
        local.call(*random.choice([("HSET", key, name, value)] * 20 + [("DEL", key), ("HDEL", key, name)]))

    def search(name, query):
        options = "NOCONTENT", "PARAMS", 2, "v", struct.pack("<f", 0.5), "DIALECT", 2
        reply = local.call("FT.SEARCH", name, *query.split(" "), *options)
        assert isinstance(reply, list), reply
        return reply

    first, *others = fields = random.sample(_FIELDS, len(_FIELDS))
    for _ in range(1200):
        write()
    run(local, f"FT.CREATE altered SCHEMA {first}")
    index = local.server.search.find(b"altered")
    for field in others:
        index.snapshot()
        assert run(local, f"FT.ALTER altered SCHEMA ADD {field}") == b"OK"
        query = "@a:tea WITHSCORES" if b"a" in index.schema.by_name else "* WITHSCORES"
        for _ in range(random.randrange(6)):
            random.choice((index.work, write, write, partial(search, "altered", query)))()
    while index.is_building():
        index.work()
    run(local, f"FT.CREATE new SCHEMA {' '.join(fields)}")
    for query in _QUERIES:
        assert search("altered", query) == search("new", query) != [0], query
