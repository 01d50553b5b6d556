"""FT.HYBRID. No server was at hand to compare it with, so the expected results come from FT.SEARCH."""

import math
import struct

import pytest

from starling.protocol.resp.types import ErrorReply
from tests.cluster.commands.search.slow_node import SlowNode
from tests.support.hybrid_requests import HybridRequests, create

VECTOR = struct.pack("<2f", 1, 2)


def fill(local, metric="L2"):
    """Keys of one length tie in the same order as in FT.SEARCH."""
    local.call(*create(metric))
    for argv in HybridRequests(0).documents(40, digits=2):
        local.call(*argv)


def hybrid(local, request, vector=VECTOR):
    reply = local.call("FT.HYBRID", "i", *request.split(), "PARAMS", "2", "v", vector)
    if isinstance(reply, ErrorReply):
        return reply
    assert list(reply) == [b"total_results", b"results", b"warnings", b"execution_time"]
    return reply[b"total_results"], reply[b"results"], reply[b"warnings"]


def text_scores(local, query, count):
    items = local.call(
        "FT.SEARCH", "i", query, "WITHSCORES", "NOCONTENT", "LIMIT", "0", str(count), "DIALECT", "2"
    )
    return dict(zip(items[1::2], map(float, items[2::2]), strict=True))


def distances(local, query, count, vector):
    options = "SORTBY", "d", "RETURN", "1", "d", "LIMIT", "0", str(count), "DIALECT", "2"
    items = local.call("FT.SEARCH", "i", query, *options, "PARAMS", "2", "v", vector)
    return {key: float(fields[1]) for key, fields in zip(items[1::2], items[2::2], strict=True)}


@pytest.mark.parametrize("metric", ["L2", "COSINE", "IP"])
@pytest.mark.parametrize("method", ["RRF 4 CONSTANT 1.5", "LINEAR 6 ALPHA 0.25 BETA 2"])
def test_it_fuses_the_results_of_two_searches(local, metric, method):
    fill(local, metric)
    draws = HybridRequests(1)
    for _ in range(12):
        text, vector, window = draws.text().replace(" ", ","), draws.vector(), draws.choice((1, 5, 100))
        clause, query = draws.choice(
            [
                ("", "*=>[KNN 10 @v $v AS d]"),
                ("KNN 4 K 3 EF_RUNTIME 50 FILTER @g:{x}", "@g:{x}=>[KNN 3 @v $v AS d]"),
                ("FILTER 3 @n>9 POLICY ADHOC", "(@n>9)=>[KNN 10 @v $v AS d]"),
                ("RANGE 2 RADIUS 1", "@v:[VECTOR_RANGE 1 $v]=>{$YIELD_DISTANCE_AS: d}"),
            ]
        )
        scores = text_scores(local, text, window)
        near = {
            key: 1 / (1 + distance) if metric == "L2" else 1 - distance / 2
            for key, distance in distances(local, query, window, vector).items()
        }
        expected = dict.fromkeys(scores | near, 0.0)
        for weight, found in ((0.25, scores), (2, near)):
            for rank, key in enumerate(found, 1):
                expected[key] += 1 / (1.5 + rank) if "RRF" in method else weight * found[key]
        request = f"SEARCH {text} YIELD_SCORE_AS a VSIM @v $v {clause} YIELD_SCORE_AS b"
        total, rows, _ = hybrid(local, f"{request} COMBINE {method} WINDOW {window} LIMIT 0 99", vector)
        for name, values in ((b"__score", expected), (b"a", scores), (b"b", near)):
            shown = {row[b"__key"]: float(row[name]) for row in rows if name in row}
            assert shown == pytest.approx(values, abs=1e-9)
        order = [float(row[b"__score"]) for row in rows]
        assert (total, order) == (len(expected), sorted(order, reverse=True))


def test_the_defaults_are_rrf_of_twenty_texts_and_ten_vectors(local):
    fill(local)
    total, rows, warnings = hybrid(local, "SEARCH * VSIM @v $v FILTER @n<0")
    assert (total, len(rows), warnings) == (20, 10, [])
    assert float(rows[0][b"__score"]) == pytest.approx(1 / 61)
    assert hybrid(local, "SEARCH absent VSIM @v $v LIMIT 0 0")[:2] == (10, [])
    inline = local.call("FT.HYBRID", "i", "SEARCH", "absent", "VSIM", "@v", VECTOR)
    assert inline[b"total_results"] == 10


@pytest.mark.parametrize(
    ("options", "names"),
    [
        ("", "__key __score"),
        ("COMBINE RRF 2 YIELD_SCORE_AS both", "__key both"),
        ("COMBINE RRF 0 YIELD_SCORE_AS both LOAD 1 @n", "both n"),
        ("LOAD 4 @__key AS id @__score", "id __score"),
        ("LOAD 3 @__score AS s NOSORT", "s"),
        ("LOAD 1 @n APPLY @__score*2 AS twice SORTBY 1 @__key", "n twice"),
        ("LOAD *", "t g n v"),
        ("LOAD 1 @g GROUPBY 1 @__key REDUCE COUNT 0 AS c", "__key c"),
    ],
)
def test_a_load_replaces_the_key_and_the_score(local, options, names):
    fill(local)
    _, rows, _ = hybrid(local, f"SEARCH absent VSIM @v $v {options}")
    assert [set(row) for row in rows] == [set(names.encode().split())] * 10


def test_a_filter_after_the_fusion_is_an_expression(local):
    fill(local)
    _, rows, _ = hybrid(local, "SEARCH absent VSIM @v $v FILTER @n>29 FILTER @n%2==0")
    assert sorted(row[b"n"] for row in rows) == [b"30", b"32", b"34", b"36", b"38"]


def test_tags_add_to_the_score_only_with_a_weight(local):
    fill(local)
    request = "SEARCH {} YIELD_SCORE_AS a VSIM @v $v FILTER @n<0"
    assert {row[b"a"] for row in hybrid(local, request.format("@g:{x}"))[1]} == {b"0"}
    assert all(float(row[b"a"]) > 0 for row in hybrid(local, request.format("@g:{x}=>{$weight:2}"))[1])


def test_the_normalized_scorers(local):
    fill(local)
    scores = [*text_scores(local, "tea", 10).values()]
    for scorer, expected in {
        "BM25STD.NORM": [each / scores[0] for each in scores],
        "BM25STD.TANH": [math.tanh(each / 4) for each in scores],
        "HAMMING": [0] * 10,
    }.items():
        _, rows, _ = hybrid(local, f"SEARCH tea SCORER {scorer} YIELD_SCORE_AS a VSIM @v $v FILTER @n<0")
        assert [float(row[b"a"]) for row in rows] == pytest.approx(expected)


def test_ties_keep_numbered_keys_in_order(local):
    local.call(*create("COSINE"))
    for number in range(30):
        local.call("HSET", f"k{number}", "t", "tea", "v", VECTOR if number != 1 else bytes(8))
    for request, keys in {
        "SEARCH tea VSIM @v $v FILTER @n<0 COMBINE RRF 2 WINDOW 3": [b"k0", b"k1", b"k2"],
        "SEARCH absent VSIM @v $v KNN 2 K 3": [b"k0", b"k2", b"k3"],
    }.items():
        assert [row[b"__key"] for row in hybrid(local, request)[1]] == keys
    _, rows, _ = hybrid(local, "SEARCH absent VSIM @v $v KNN 2 K 30 COMBINE LINEAR 2 WINDOW 30 LIMIT 29 1")
    assert rows == [{b"__key": b"k1", b"__score": b"0"}]


def test_a_cursor_for_each_query(local):
    fill(local)
    request = "SEARCH", "tea", "VSIM", "@v", VECTOR, "WITHCURSOR", "COUNT", "3"
    text, vector, _ = local.call("FT.HYBRID", "i", *request).values()
    nearest = distances(local, "*=>[KNN 3 @v $v AS d]", 3, VECTOR)
    for cursor, expected in ((text, text_scores(local, "tea", 3)), (vector, nearest)):
        (_, *rows), next_cursor = local.call("FT.CURSOR", "READ", "i", str(cursor))
        assert ([row[1] for row in rows], next_cursor) == (list(expected), cursor)


def test_its_own_timeout_gives_an_error():
    node = SlowNode()
    node.other.call("FT.DROPINDEX", "i")
    node.other.call(*create())
    reply = node.client.call("FT.HYBRID", "i", "SEARCH", "tea", "VSIM", "@v", VECTOR, "TIMEOUT", "1")
    assert reply == b"Timeout limit was reached"
    assert node.server.queries.memory.size_bytes == 0


@pytest.mark.parametrize(
    ("request_", "error"),
    [
        ("tea VSIM @v $v", "Expected SEARCH, not `tea`"),
        ("SEARCH tea LIMIT 0 1", "Expected VSIM"),
        ("SEARCH tea SCORER x VSIM @v $v", "No such scorer"),
        ("SEARCH ( VSIM @v $v", "Syntax error"),
        ("SEARCH tea VSIM v $v", "Missing @ prefix"),
        ("SEARCH tea VSIM @n $v", "Expected a VECTOR field `n`"),
        ("SEARCH tea VSIM @v $w", "No such parameter `w`"),
        ("SEARCH tea VSIM @v abc", "blob size (3)"),
        ("SEARCH tea VSIM @v $v KNN 2 K 0", "Invalid K value"),
        ("SEARCH tea VSIM @v $v KNN 2 EF_RUNTIME 5", "Missing required argument K"),
        ("SEARCH tea VSIM @v $v KNN 4 K 1 EF_RUNTIME x", "Invalid value"),
        ("SEARCH tea VSIM @v $v KNN 4 K 1 SHARD_K_RATIO 2", "Invalid SHARD_K_RATIO"),
        ("SEARCH tea VSIM @v $v KNN 4 K 1 K 2", "Duplicate argument `K` in KNN"),
        ("SEARCH tea VSIM @v $v KNN 1 K", "needs a value"),
        ("SEARCH tea VSIM @v $v KNN 99999999999 K 1", "none provided"),
        ("SEARCH tea VSIM @v $v KNN 2 K 1 RANGE 2 RADIUS 1", "only one of"),
        ("SEARCH tea VSIM @v $v RANGE 2 RADIUS -1", "Invalid RADIUS"),
        ("SEARCH tea VSIM @v $v FILTER 3 @n>1 POLICY x", "invalid hybrid policy"),
        ("SEARCH tea VSIM @v $v COMBINE MAX 0", "RRF and LINEAR"),
        ("SEARCH tea VSIM @v $v COMBINE RRF 2 ALPHA 1", "Unknown argument `ALPHA` in RRF"),
        ("SEARCH tea VSIM @v $v COMBINE RRF 2 CONSTANT -1", "Invalid CONSTANT"),
        ("SEARCH tea VSIM @v $v COMBINE RRF 2 WINDOW 0", "Invalid WINDOW"),
        ("SEARCH tea VSIM @v $v COMBINE LINEAR 2 ALPHA 1", "given together"),
        ("SEARCH tea VSIM @v $v COMBINE LINEAR 4 ALPHA nan BETA 1", "Invalid ALPHA"),
        ("SEARCH tea YIELD_SCORE_AS a VSIM @v $v YIELD_SCORE_AS a", "used twice"),
        ("SEARCH tea YIELD_SCORE_AS __key VSIM @v $v", "reserved"),
        ("SEARCH tea VSIM @v $v LIMIT 5 0", "offset"),
        ("SEARCH tea VSIM @v $v EXPLAINSCORE", "EXPLAINSCORE is not supported"),
        ("SEARCH tea VSIM @v $v NOCONTENT", "Unknown argument `NOCONTENT`"),
    ],
)
def test_bad_arguments(local, request_, error):
    local.call(*create())
    assert error.encode() in hybrid(local, request_)
    assert local.server.queries.memory.size_bytes == 0


def test_the_queries_cannot_have_vector_conditions(local):
    local.call(*create())
    request = "SEARCH", "*=>[KNN 1 @v $v]", "VSIM", "@v", "$v", "PARAMS", "2", "v", VECTOR
    assert local.call("FT.HYBRID", "i", *request).startswith(b"Vector expressions are not allowed")


def test_huge_counts_cost_nothing(local):
    fill(local)
    count = 10**19 - 1
    assert hybrid(local, f"SEARCH * VSIM @v $v KNN 2 K {count} COMBINE RRF 2 WINDOW {count}")[0] == 40


def test_the_settings_apply(local):
    fill(local)
    assert hybrid(local, "SEARCH te* VSIM @v $v FILTER @n<0")[0] > 0
    local.call("CONFIG", "SET", "search-min-prefix", "3", "search-timeout", "60000")
    assert hybrid(local, "SEARCH te* VSIM @v $v FILTER @n<0")[0] == 0


def test_the_default_dialect_does_not_apply(local):
    local.call(
        "FT.CREATE", "i", "ON", "JSON", "SCHEMA", "$.t", "AS", "t", "TEXT", "$.v", "AS", *create()[-10:]
    )
    local.call("JSON.SET", "k", "$", '{"t": "tea", "v": [1, 2]}')
    local.call("CONFIG", "SET", "search-default-dialect", "3")
    assert hybrid(local, "SEARCH tea VSIM @v $v LOAD 1 @t")[1] == [{b"t": b"tea"}]
