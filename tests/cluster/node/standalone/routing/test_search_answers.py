"""Queries that could give a wrong result without any error, on one node and across shards."""

import shlex
import struct

import pytest

from starling.cluster.commands.search import batches
from tests.cluster.node.simulated import is_error, standalone
from tests.support.search_shards import Shards

pytestmark = pytest.mark.slow

ID = 1234567890123456789
COUNT = 24
SPACES = "\x85\xa0\u1680\u2003\u200b\u2028\u202f\u205f\u3000\ufeff"
FIELDS = {
    "body": "TEXT",
    "state": "TAG",
    "kind": "TAG",
    "hidden": "TAG NOINDEX",
    "note": "TEXT NOINDEX",
    "id": "NUMERIC SORTABLE",
    "n": "NUMERIC",
    "rare": "NUMERIC",
}
VECTOR = struct.pack("<f", 0)


@pytest.fixture(scope="module", params=["one node", "shards"])
def call(request):
    """The index `h` has hashes, and `j` has one JSON document."""
    cluster = Shards() if request.param == "shards" else standalone(1)[0]
    write = cluster.ask if request.param == "shards" else cluster.hosts[0].call

    def call(line, *more):
        return cluster.hosts[0].call(*shlex.split(line), *more)

    schema = " ".join(f"{name} {kind}" for name, kind in FIELDS.items())
    call(f"FT.CREATE h PREFIX 1 h: SCHEMA {schema} v VECTOR FLAT 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2")
    call("FT.CREATE j ON JSON PREFIX 1 j: SCHEMA $.id AS id NUMERIC $.f AS f NUMERIC")
    for n in range(COUNT):
        values = f"state {('public', 'private')[n % 2]} kind k{n % 4} id {ID - n} n {n}"
        write("HSET", f"h:{n:02}", *values.split(), "v", struct.pack("<f", n))
    write("HSET", "h:00", "body", "hello\nworld\r\nagain\\\nend", "rare", "10")
    call("FT.CREATE w PREFIX 1 w: SCHEMA body TEXT tag TAG")
    for at, space in enumerate(SPACES):
        write("HSET", f"w:{at}", "body", f"{space}café{space}b{at}\\{space}€", "tag", f"a{space}b")
    write("JSON.SET", "j:0", "$", f'{{"id":{ID},"f":0.1234567890123456}}')
    call("FT.CREATE a ON JSON PREFIX 1 a: SCHEMA $.ids AS id NUMERIC $.one AS one NUMERIC NOINDEX")
    for n in range(8):
        write("JSON.SET", f"a:{n}", "$", f'{{"ids":[null,{n * 3 % 8 - ID},{ID + n}],"one":{ID - n}}}')
    return call


@pytest.mark.parametrize("query", ["hello", "world", "again", "end", '"hello world"'])
def test_a_line_break_separates_words(call, query):
    assert call("FT.SEARCH h", query, "NOCONTENT") == [1, b"h:00"]


@pytest.mark.parametrize("dialect", [1, 2])
@pytest.mark.parametrize("at", range(len(SPACES)))
def test_any_white_space_separates_words_but_not_tags(call, at, dialect):
    space = SPACES[at]
    marked = f"{space}<b>café</b>{space}<b>b{at}\\</b>{space}<b>€</b>".encode()
    for query in (f"€ b{at} café", f'"café{space}b{at}{space}€"', f"@tag:{{a{space}b}} €{space}b{at} café"):
        reply = call(f"FT.SEARCH w '{query}' RETURN 1 body HIGHLIGHT DIALECT {dialect}")
        assert reply == [1, b"w:%d" % at, [b"body", marked]], query


def test_a_word_after_a_line_break_is_highlighted(call):
    reply = call("FT.SEARCH h world|end RETURN 1 body HIGHLIGHT")
    assert reply[2] == [b"body", b"hello\n<b>world</b>\r\nagain\\\n<b>end</b>"]


@pytest.mark.parametrize(
    ("line", "error"),
    [
        ("FT.SEARCH h -@State:{private}", b"Unknown field `State`"),
        ("FT.SEARCH h -@State:{private} DIALECT 2", b"Unknown field `State`"),
        ("FT.AGGREGATE h -@State:{private}", b"Unknown field `State`"),
        ("FT.EXPLAIN h -@State:{private}", b"Unknown field `State`"),
        ("FT.HYBRID h SEARCH * VSIM @v aaaa FILTER -@State:{private}", b"Unknown field `State`"),
        ("FT.SEARCH h -hello INFIELDS 1 Body", b"Unknown field `Body`"),
        ("FT.SEARCH h * FILTER N 0 1", b"Unknown field `N`"),
        ("FT.SEARCH h -@state:private", b"Expected a TEXT field, but `state` is TAG"),
        ("FT.SEARCH h -@hidden:{x}", b"Field `hidden` cannot be searched"),
        ("FT.SEARCH h '-(hello @note:x)'", b"Field `note` cannot be searched"),
    ],
)
def test_a_condition_that_cannot_be_tested_is_an_error(call, line, error):
    assert is_error(call(line), error)


def test_words_are_not_found_in_a_field_without_an_index(call):
    assert call("FT.SEARCH h @note:hel*") == [0]
    assert call("FT.SEARCH h '(-absent) @note|body:hello' NOCONTENT") == [1, b"h:00"]


def test_numbers_are_returned_as_stored(call):
    stored = [b"id", b"%d" % ID, b"f", b"0.1234567890123456"]
    assert call("FT.SEARCH h hello RETURN 1 id")[2] == stored[:2]
    assert call("FT.SEARCH j * RETURN 2 id f")[2] == stored
    assert call("FT.AGGREGATE h hello LOAD 1 id")[1] == stored[:2]
    assert call("FT.AGGREGATE j * LOAD 2 id f APPLY to_str(@id) AS s")[1] == [*stored, b"s", stored[1]]


def test_an_aggregation_keeps_integers_apart_that_share_a_double(call):
    ids = [[b"id", b"%d" % (ID - n)] for n in range(COUNT)]
    assert call("FT.AGGREGATE h * GROUPBY 1 @id SORTBY 1 @id MAX 99") == [COUNT, *reversed(ids)]
    assert call("FT.AGGREGATE h * SORTBY 2 @id DESC MAX 3")[1:] == ids[:3]
    assert call("FT.AGGREGATE h * GROUPBY 0 REDUCE COUNT_DISTINCT 1 @id AS c")[1] == [b"c", b"%d" % COUNT]


@pytest.mark.parametrize(
    ("query", "numbers"),
    [
        (f"@id:[{ID - 3} {ID - 3}]", [3]),
        (f"@id:[({ID - 3} ({ID}]", [1, 2]),
        (f"@id:[-inf {ID - 22}]", [22, 23]),
        (f"@id>{ID - 2}", [0, 1]),
        (f"@id!={ID - 1} @n<3", [0, 2]),
        (f"@id=={ID}.0", [0]),
        (f"@id=={float(ID)}", [ID - int(float(ID))]),
    ],
)
def test_a_range_of_long_integers_is_exact(call, query, numbers):
    assert call("FT.SEARCH h", query, "NOCONTENT", "DIALECT", "2")[1:] == [b"h:%02d" % n for n in numbers]


def test_a_range_tests_each_long_integer_of_an_array(call):
    assert call(f"FT.SEARCH a '@id:[{ID + 2} {ID + 2}]' NOCONTENT") == [1, b"a:2"]
    assert call(f"FT.SEARCH a * NOCONTENT FILTER id -inf ({1 - ID}") == [1, b"a:0"]


def test_a_search_sorts_long_integers_exactly(call):
    assert call("FT.SEARCH h * NOCONTENT SORTBY id LIMIT 1 3")[1:] == [b"h:22", b"h:21", b"h:20"]
    assert call("FT.SEARCH h * NOCONTENT SORTBY id DESC WITHSORTKEYS LIMIT 0 1")[1:] == [b"h:00", b"#%d" % ID]
    assert call("FT.SEARCH a * NOCONTENT SORTBY id")[1:] == [b"a:%d" % (n * 3 % 8) for n in range(8)]
    assert call("FT.SEARCH a * NOCONTENT SORTBY one")[1:] == [b"a:%d" % n for n in reversed(range(8))]


@pytest.mark.parametrize("load", ["", "LOAD *"])
@pytest.mark.parametrize(
    ("condition", "numbers"),
    [
        (f"@id=={ID - 3}", [3]),
        (f"@id=='{ID - 3}'", [3]),
        (f"@id>{ID - 2}", [0, 1]),
        (f"{ID - 22}>=@id", [22, 23]),
        (f"-@id<=-{ID - 1}", [0, 1]),
        (f"abs(floor(@id)-{ID})==4", [4]),
        ("@id%100==80", [9]),
    ],
)
def test_expressions_are_exact_for_long_integers(call, load, condition, numbers):
    reply = call(f'FT.AGGREGATE h * {load} FILTER "{condition}" GROUPBY 1 @n')
    assert reply[1:] == [[b"n", b"%d" % n] for n in numbers]


@pytest.mark.parametrize(
    ("reducer", "result"),
    [
        ("MIN 1 @id", b"%d" % (ID - 23)),
        ("MAX 1 @id", b"%d" % ID),
        ("QUANTILE 2 @id 0.5", b"%d" % (ID - 12)),
        ("FIRST_VALUE 3 @id BY @id", b"%d" % (ID - 23)),
        ("TOLIST 1 @id", [b"%d" % (ID - n) for n in range(COUNT)]),
    ],
)
def test_reducers_select_long_integers_exactly(call, reducer, result):
    assert call(f"FT.AGGREGATE h * GROUPBY 0 REDUCE {reducer} AS r")[1] == [b"r", result]


def test_long_integers_are_exact_in_dialect_3(call):
    reply = call("FT.AGGREGATE a * GROUPBY 1 @one GROUPBY 0 REDUCE MIN 1 @one AS m REDUCE COUNT 0 DIALECT 3")
    assert reply[1][1::2] == [b"%d" % (ID - 7), b"8"]


@pytest.mark.parametrize("stage", ["", "FILTER 1"], ids=["from the index", "from rows"])
@pytest.mark.parametrize("reducer", ["AVG 1 @rare", "MIN 1 @rare", "MAX 1 @rare", "QUANTILE 2 @rare 0.5"])
def test_a_missing_value_does_not_count_as_zero(call, stage, reducer):
    reply = call(f"FT.AGGREGATE h * {stage} GROUPBY 1 @state REDUCE {reducer} AS r")
    assert [row[1::2] for row in reply[1:]] == [[b"public", b"10"], [b"private", b"nan"]]


@pytest.mark.parametrize(
    ("stages", "total", "rows"),
    [
        ("", 20, 10),
        ("FILTER @n>4", 15, 10),
        ("FILTER @n>4 FILTER @n<9 LIMIT 1 2", 4, 2),
        ("FILTER @n>4 LIMIT 0 0", 15, 0),
        ("FILTER @n>99", 0, 0),
        ("LIMIT 0 7 FILTER @n>4", 2, 2),
        ("GROUPBY 1 @kind LIMIT 0 1", 4, 1),
        ("FILTER @n<3 GROUPBY 1 @state", 2, 2),
        ("GROUPBY 1 @kind REDUCE MIN 1 @n AS m FILTER @m>0 LIMIT 0 1", 3, 1),
    ],
)
def test_the_total_of_a_hybrid_query_counts_the_rows_after_its_stages(call, stages, total, rows):
    reply = call("FT.HYBRID h SEARCH hello VSIM @v", VECTOR, *f"KNN 2 K 20 COMBINE RRF 0 {stages}".split())
    assert (reply[1], len(reply[3])) == (total, rows)


@pytest.mark.parametrize(
    ("request_", "total", "rows"),
    [
        ("* FILTER @n>4", 19, 19),
        ("* FILTER @n>4 FILTER @n<9 LIMIT 1 2", 4, 2),
        ("* FILTER @n>4 SORTBY 1 @n", 19, 10),
        ("* FILTER @n>4 LIMIT 0 0", 19, 0),
        ("* SORTBY 1 @n FILTER @n>4 LIMIT 0 0", 19, 0),
        ("* FILTER @n>99", 0, 0),
        ("* LIMIT 0 7 FILTER @n>4", 2, 2),
        ("* FILTER @n<3 GROUPBY 1 @state", 2, 2),
        ("* GROUPBY 1 @kind REDUCE MIN 1 @n AS m FILTER @m>0 LIMIT 0 1", 3, 1),
        ("* GROUPBY 1 @kind REDUCE MIN 1 @n AS m FILTER @m>0 LIMIT 0 0", 3, 0),
        ("'*=>[KNN 9 @v $v]' FILTER @n>4 LIMIT 0 1", 4, 1),
        ("'*=>[KNN 9 @v $v]' FILTER @n>4 LIMIT 0 0", 4, 0),
        ("* FILTER @rare>0||@n>4 LIMIT 0 1", 1, 1),
        ("* FILTER @n!=5 APPLY @rare AS r LIMIT 0 1", 23, 1),
    ],
)
def test_the_total_of_an_aggregation_counts_the_rows_after_its_filter(call, request_, total, rows):
    reply = call(f"FT.AGGREGATE h {request_} DIALECT 2 PARAMS 2 v", VECTOR)
    assert (reply[0], len(reply) - 1) == (total, rows)


def test_a_filter_that_fails_for_a_needed_row_is_an_error(call):
    assert is_error(call("FT.AGGREGATE h * FILTER @rare>0 LIMIT 0 2"), b"rare: has no value")


def test_each_page_of_a_cursor_has_the_total_after_the_filter(call, monkeypatch):
    monkeypatch.setattr(batches, "_FIRST_MATCHES", 2)
    replies = [call("FT.AGGREGATE h * FILTER @n>8 WITHCURSOR COUNT 2")]
    while replies[-1][1]:
        replies.append(call(f"FT.CURSOR READ h {replies[-1][1]}"))
    assert {page[0] for page, _ in replies} == {15}
    assert [int(row[1]) for page, _ in replies for row in page[1:]] == [*range(9, COUNT)]


def test_a_hybrid_query_may_give_its_number_of_queries(call):
    request = "SEARCH hello VSIM @v aaaa"
    assert call(f"FT.HYBRID h 2 {request}")[:4] == call(f"FT.HYBRID h {request}")[:4]
    assert is_error(call(f"FT.HYBRID h 3 {request}"), b"FT.HYBRID supports only two")


@pytest.mark.parametrize("stage", ["LOAD 1 n", "SORTBY 1 @n MAX 99"])
@pytest.mark.parametrize(("count", "sizes"), [(24, [24, 0]), (12, [12, 12, 0]), (10, [10, 10, 4])])
def test_a_cursor_never_ends_with_a_full_page(call, stage, count, sizes):
    replies = [call(f"FT.AGGREGATE h * {stage} WITHCURSOR COUNT {count}")]
    while replies[-1][1]:
        replies.append(call(f"FT.CURSOR READ h {replies[-1][1]}"))
    assert [len(page) - 1 for page, _ in replies] == sizes
    assert call(f"FT.CURSOR READ h {replies[0][1]}") == b"Cursor not found"


@pytest.mark.parametrize("function", ["MIN", "MAX", "SUM", "AVG"])
def test_a_second_reduction_skips_groups_without_a_number(call, function):
    first = "GROUPBY 1 @kind REDUCE MAX 1 @rare AS most"
    reply = call(f"FT.AGGREGATE h * {first} GROUPBY 0 REDUCE {function} 1 @most AS result")
    assert reply[1:] == [[b"result", b"10"]]
