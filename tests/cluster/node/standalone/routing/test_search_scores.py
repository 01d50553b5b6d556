"""Shards rank as one node does, and a query asks only the shards and takes only the rounds that it needs."""

import re
from random import Random

import pytest

from starling.cluster.commands.querying.messages import Question
from starling.cluster.search.collecting import results
from starling.cluster.search.query.options import SCORERS
from starling.cluster.search.ranking.statistics import WANTED
from starling.cluster.spec.errors import CommandError
from tests.support.search_requests import SearchQueries, SearchWrites, definitions
from tests.support.search_shards import TAGGED_SLOT, Both, Shards

pytestmark = pytest.mark.slow

CREATE = "FT.CREATE i PREFIX 1 k SCHEMA a TEXT b TEXT WEIGHT 2 g TAG"
WORDS = ["tea", "teas", "teal", "coffee", "coffees", "milk", "run", "running", "runs", "sugar"]
TERMS = [*WORDS, "te*", "*ee", "%tee%", "@a:te*", "@b:run*", "@a:coffee", "@g:{x|y}", "~milk", "-sugar"]


@pytest.fixture
def asked(monkeypatch):
    """Has an entry for each question to a shard."""
    questions, encode = [], Question.encode
    monkeypatch.setattr(Question, "encode", lambda self: (questions.append(self), encode(self))[1])
    return questions


def with_texts(rng, count):
    both = Both("2")
    both.compare(*CREATE.split())
    for number in range(count):
        a, b = (" ".join(rng.choices(WORDS, k=rng.randint(1, 4))) for _ in "ab")
        both.write("HSET", f"k{number}", "a", a, "b", b, "g", rng.choice("xyz"))
    return both


@pytest.mark.parametrize("count", [2, 5, 40])
def test_scores_and_order_are_those_of_one_node(count):
    rng = Random(count)
    both = with_texts(rng, count)
    for _ in range(100):
        query = rng.choice(" |").join(f"({each})" for each in rng.sample(TERMS, rng.randint(1, 3)))
        # The order in which the older scorers measure distances is an estimate for a pattern in one field.
        is_estimate = query.count("(") == 3 and re.search(r"@.:\w+\*", query)
        options = "SCORER", "BM25STD" if is_estimate else rng.choice(SCORERS), "DIALECT", 2
        both.compare("FT.SEARCH", "i", query, "WITHSCORES", "LIMIT", rng.randrange(2), 4, *options)
        both.compare("FT.AGGREGATE", "i", query, "ADDSCORES", "LOAD", 1, "@__key", *options)
    both.compare("FT.SEARCH", "i", "tea|coffee")


def test_random_queries_on_all_field_types():
    both, draws = Both("3"), SearchQueries(0)
    for argv in definitions():
        both.compare(*argv)
    for argv in SearchWrites(0).burst(100):
        if argv[0] != "RENAMENX":
            both.write(*argv)
    for _ in range(150):
        both.compare(*draws.query(), "WITHSCORES")


def test_only_text_scores_take_another_round(asked):
    call = with_texts(Random(0), 10).shards.hosts[0].call
    for rounds, requests in {
        1: "SEARCH @g:{x}, SEARCH -tea, SEARCH tea SORTBY g, SEARCH tea LIMIT 0 0, SEARCH tea SCORER DISMAX, "
        "AGGREGATE tea",
        2: "SEARCH tea, SEARCH @g:{x} WITHSCORES, AGGREGATE tea ADDSCORES",
    }.items():
        for name, *args in map(str.split, requests.split(", ")):
            asked.clear()
            assert type(call(f"FT.{name}", "i", *args)) is list
            assert len(asked) == 3 * rounds, args


@pytest.mark.parametrize(
    ("prefixes", "count"),
    [("doc:{b}", 1), ("doc:{b} {b}x", 1), ("doc:{b} {c}", 3), ("doc:{b", 3), ("doc:{b} doc:{}", 3)],
)
def test_an_index_with_one_hash_tag_asks_one_shard(asked, prefixes, count):
    shards, prefixes = Shards(), prefixes.split()
    call = shards.hosts[2].call
    call("FT.CREATE", "tenant", "PREFIX", str(len(prefixes)), *prefixes, "SCHEMA", "tag", "TEXT")
    asked.clear()
    assert call("FT.SEARCH", "tenant", "doc", "NOCONTENT")[0] == 5
    assert len(asked) == (1 if count == 1 else 2 * count)


def test_a_tenant_is_found_while_its_slot_moves():
    shards = Shards()
    shards.hosts[2].call("FT.CREATE", "tenant", "PREFIX", "1", "doc:{b}", "SCHEMA", "tag", "TEXT")
    for _ in shards.move_by_key(TAGGED_SLOT, *shards.hosts[:2]):
        assert [host.call("FT.SEARCH", "tenant", "doc", "NOCONTENT")[0] for host in shards.hosts] == [5] * 3


def test_an_outdated_hash_tag_of_the_entry_node_hides_no_document():
    shards = Shards(4)
    entry = shards.hosts[3]
    entry.call("FT.CREATE", "tenant", "PREFIX", "1", "doc:{b}", "SCHEMA", "tag", "TAG")
    shards.run(100)
    search = entry.node.server.search
    index, old = search.find(b"tenant"), search.definitions()
    entry.call("FT.DROPINDEX", "tenant")
    entry.call("FT.CREATE", "tenant", "PREFIX", "1", "doc:", "SCHEMA", "tag", "TAG")
    shards.run(100)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(search, "find", lambda _: index)
        patch.setattr(search, "definitions", lambda: old)
        assert entry.call("FT.SEARCH", "tenant", "*", "LIMIT", "0", "0") == [25]


def test_no_tag_is_mistaken_for_statistics():
    shards = Shards()
    shards.hosts[2].call("FT.CREATE", "tenant", "PREFIX", "1", "{b}", "SCHEMA", "tag", "TAG")
    shards.ask("HSET", "{b}1", "tag", WANTED)
    assert shards.hosts[2].call("FT.TAGVALS", "tenant", "tag") == [WANTED]


def test_a_timeout_in_the_second_round_blames_no_shard(monkeypatch):
    def unfinished(*_):
        raise CommandError("BUSY The search goes on")

    shards = with_texts(Random(0), 10).shards
    monkeypatch.setattr(results, "search_part", unfinished)
    assert shards.hosts[0].call("FT.SEARCH", "i", "tea", "TIMEOUT", "50") == b"Timeout limit was reached"
