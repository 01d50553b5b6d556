"""FT.SEARCH and FT.TAGVALS give the same bytes on three shards as on one node."""

import struct
from itertools import product

import pytest

from starling.cluster.commands.search import queries
from starling.cluster.search.collecting import merging, pages, results
from starling.cluster.server.node_calls import NodeCalls
from tests.cluster.node.simulated import is_error
from tests.support.highlight_requests import HighlightRequests
from tests.support.search_requests import SearchQueries, SearchWrites, definitions
from tests.support.search_shards import TAGGED_SLOT, Both, Shards

pytestmark = pytest.mark.slow


@pytest.fixture(params=["2", "3", "2 in rounds"])
def both(request, monkeypatch):
    if "rounds" in request.param:
        monkeypatch.setattr(results, "_UNASKED_OFFSET", 0)
        monkeypatch.setattr(results, "_UNASKED_BYTES", 200)
        monkeypatch.setattr(results, "_BYTES_PER_STEP", 300)
        monkeypatch.setattr(merging, "_ROWS_PER_STEP", 3)
    return Both(request.param[0])


@pytest.mark.parametrize("seed", [0, *(pytest.param(seed, marks=pytest.mark.release) for seed in (1, 2))])
def test_random_queries(both, seed):
    for argv in definitions():
        both.compare(*argv)
    for argv in SearchWrites(seed).burst(150):
        if argv[0] != "RENAMENX":
            both.write(*argv)
    draws = SearchQueries(seed)
    for _ in range(200):
        argv = [*draws.query(), "SCORER", "DOCSCORE"]
        if "SORTBY" not in argv and draws.chance(0.6):
            argv += "SORTBY", draws.choice(("price", "kind", "title", "none")), draws.choice(("ASC", "DESC"))
        if draws.chance(0.4):
            argv += "LIMIT", draws.choice((0, 1, 5, 20, 500)), draws.randrange(6)
        argv += [flag for flag in ("WITHSCORES", "WITHSORTKEYS", "WITHPAYLOADS") if draws.chance(0.2)]
        if draws.chance(0.1):
            del argv[draws.randrange(1, argv.index("SCORER"))]
        both.compare(*argv)
    for index, field in product("hjx", ("tags", "kind", "label", "price", "none")):
        both.compare("FT.TAGVALS", index, field)


def test_highlights_and_summaries(both):
    requests = HighlightRequests(1)
    for argv in requests.writes():
        if argv[0] in ("HSET", "JSON.SET"):
            both.write(*argv)
        elif argv[0] == "FT.CREATE":
            both.compare(*argv[:4], "PREFIX", 1, "k", *argv[4:])
    marked = 0
    for _ in range(40):
        both.compare(*requests.query(), "WITHSCORES", "SCORER", "BM25STD")
        marked += b"<b>" in both.received[0]
    assert marked


def test_ties_and_unusual_values(both):
    schema = "n NUMERIC t TAG v VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC COSINE"
    both.compare(*f"FT.CREATE i PREFIX 1 k SCHEMA {schema}".split())
    numbers, texts = ("0", "-0", "inf", "-inf", "-1e-300", "-2", "2"), (b"", b"a", b"a\0", b"a\0b", b"\xff")
    for at in range(40):
        values = ("n", numbers[at % 7], "t", texts[at % 5]) if at % 9 else ()
        both.write("HSET", f"k{at}", "v", struct.pack("<2f", at % 3, at % 2), *values)
    options = "WITHSORTKEYS", "PARAMS", 2, "v", struct.pack("<2f", 1, 0), "DIALECT", 2
    texts = [f"*=>[KNN {count} @v $v AS d]" for count in (0, 1, 9, 36, 2**62 + 1)]
    texts += "*", "@v:[VECTOR_RANGE 0.2 $v]=>{$YIELD_DISTANCE_AS: d} | @n:[0 0]"
    for text, name, direction, limit in product(texts, "ntd", ("ASC", "DESC"), ((0, 50), (3, 2), (0, 0))):
        both.compare("FT.SEARCH", "i", text, "SORTBY", name, direction, "LIMIT", *limit, *options)


@pytest.mark.parametrize("is_written", [False, True])
def test_a_deep_page_loads_few_documents_and_survives_writes_between_rounds(monkeypatch, is_written):
    shards, loaded, numbers = Shards(), [], [*range(400)]
    for number in numbers[25:]:
        shards.ask("HSET", f"doc:{number}", "n", str(number))

    def merge_page(parts, protocol):
        rows = [each for part in parts for block in part[1:] for each in pages.strings_of(block)[2::3]]
        loaded.append(sum(map(bool, rows)))
        merged = yield from merging.merge_page(parts, protocol)
        while is_written and isinstance(merged, list) and len(numbers) < 400 + 50 * len(loaded):
            yield NodeCalls((), 1)
        return merged

    monkeypatch.setattr(queries, "merge_page", merge_page)
    monkeypatch.setattr(queries, "_MARGINS", (2, 4, queries._MARGINS[-1]))
    client = shards.client(shards.hosts[1].host)
    client.send("FT.SEARCH", "idx", "*", "SORTBY", "n", "LIMIT", "300", "5")
    for done in range(3 * is_written):
        shards.until(lambda done=done: len(loaded) > done, 1000)
        for _ in range(50):
            shards.ask("HSET", f"doc:{len(numbers)}", "n", "-1")
            numbers.insert(0, -1)
    assert client.reply()[::2] == [len(numbers), *([b"n", b"%d" % each] for each in numbers[300:305])]
    assert len(loaded) == 4 if is_written else loaded == [0, 5 + 3 * 4]


def test_a_page_takes_several_rounds_while_a_slot_moves(monkeypatch):
    monkeypatch.setattr(results, "_UNASKED_ROWS", 0)
    shards = Shards()
    query = "FT.SEARCH", "idx", "*", "SORTBY", "n", "LIMIT", "18", "5"
    expected = shards.hosts[2].call(*query)
    for _ in shards.move_by_key(TAGGED_SLOT, *shards.hosts[:2]):
        assert shards.hosts[2].call(*query) == expected


def test_the_limits_apply_to_all_shards_together(monkeypatch):
    shards = Shards()
    for key in shards.keys:
        shards.ask("HSET", key, "large", "x" * 70_000)
    monkeypatch.setattr(pages, "RESULTS_MAX", 24)
    monkeypatch.setattr(pages, "REPLY_BYTES_MAX", 1 << 20)
    call = shards.hosts[0].call
    assert call("FT.TAGVALS", "idx", "tag") == b"ERR The field has more than 24 tags"
    assert is_error(call("FT.SEARCH", "idx", "*", "LIMIT", "0", "25"), b"ERR The reply would exceed 1 MB")
    assert len(call("FT.SEARCH", "idx", "*")) == 21
    assert {host.node.server.queries.memory.size_bytes for host in shards.hosts} == {0}


def test_timeout_ends_the_wait_for_a_failover():
    shards = Shards(4, standalone_wait_ms="8000")
    shards.hosts[0].crash()
    call = shards.hosts[1].call
    assert is_error(call("FT.SEARCH", "idx", "*", "timeout", "50"), b"MASTERDOWN")
    reply = call("FT.SEARCH", "idx", "*", "PARAMS", "2", "timeout", "1", "FILTER", "timeout", "1", "2")
    assert reply == b"Unknown field `timeout`"


@pytest.mark.parametrize(
    "options", ["HIGHLIGHT TAGS timeout 1", "HIGHLIGHT FIELDS 2 timeout 1", "SUMMARIZE SEPARATOR SORTBY"]
)
def test_the_arguments_of_highlight_and_summarize_are_no_options(options):
    args = options.encode().split()
    assert queries._timeout_ms(args) is None
    assert queries._timeout_ms([*args, b"TIMEOUT", b"7"]) == 7


def test_the_parts_count_as_query_memory_while_they_wait_for_the_merge(monkeypatch):
    shards, held = Shards(), []
    node = shards.hosts[0].node
    for key in shards.keys:
        shards.ask("HSET", key, "pad", "x" * 1000)
    in_foreground = node.engine_host.in_foreground
    monkeypatch.setattr(
        node.engine_host,
        "in_foreground",
        lambda job: (held.append(node.server.queries.memory.size_bytes), in_foreground(job)),
    )
    assert shards.hosts[0].call("FT.SEARCH", "idx", "*", "LIMIT", "0", "25")[0] == 25
    assert max(held) > 25_000 and not node.server.queries.memory.size_bytes
