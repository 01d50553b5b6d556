"""The replies of FT.SEARCH and FT.TAGVALS, and the values that TAG, NUMERIC and GEO fields accept."""

import random
import shlex
import struct

import pytest

from starling.cluster.search.collecting import pages
from starling.cluster.store.values.geohash import distance_m
from starling.protocol.resp.writer import encoded

SETUP = """
FT.CREATE h SCHEMA t TAG n NUMERIC g GEO s TEXT SORTABLE p AS price NUMERIC NOINDEX
FT.ALTER h SCHEMA ADD v VECTOR FLAT 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2
HSET a t ' X y ,z,,' n 1.50 g 1,2 s Zed p 1e2 v aaaA
HSET b s abc n 10 p 9 v aabA
HSET c p none
FT.CREATE j ON JSON SCHEMA $.t AS t TAG $.n AS n NUMERIC $.s AS s TEXT SORTABLE
JSON.SET d $ '{"t":"A,b","n":1.0,"s":"Zed","f":0.1234567890123456,"b":true}'
JSON.SET e $ '{"t":["x",null,"False"],"n":[5,0],"s":["b","A"]}'
JSON.SET f $ '{"n":null}'
"""
KNN = "h '*=>[KNN 2 @v $v AS d]' PARAMS 2 v aacA DIALECT 2"
REPLIES = {
    "h * LIMIT 0 0": "[3]",
    "h * LIMIT 5 1": "[3]",
    "h * SORTBY n RETURN 0 WITHCOUNT": "[3 a b c]",
    "h * SORTBY n DESC NOCONTENT WITHSORTKEYS": "[3 b #10 a #1.5 c None]",
    "h * SORTBY t DESC NOCONTENT": "[3 a c b]",
    "h * SORTBY s WITHSORTKEYS RETURN 2 n s": "[3 b $abc [s abc n 10] a $zed [s Zed n 1.50] c None []]",
    "h * SORTBY n LIMIT 1 1": "[3 b [n 10 s abc p 9 v aabA]]",
    "h * SORTBY price RETURN 1 price": "[3 b [price 9] a [price 1e2] c [price none]]",
    "h @t:{Z} RETURN 8 n AS q s AS q p __key": "[1 a [q 1.50 p 1e2 __key a]]",
    "h @t:{no|*ed|z} NOCONTENT WITHSCORES WITHPAYLOADS SCORER DOCSCORE": "[1 a 1.0 None]",
    "h * NOCONTENT FILTER n (1.5 +inf": "[1 b]",
    "h * NOCONTENT FILTER t 0 1": "Expected a NUMERIC field, but `t` is TAG",
    "h * NOCONTENT GEOFILTER g 1 2 1 KM FILTER n 1 2": "[1 a]",
    f"{KNN} SORTBY d RETURN 2 n d": "[2 b [d 0.00390625 n 10] a [d 0.015625 n 1.50]]",
    f"{KNN} FILTER n 1 2 RETURN 3 d AS q": "[1 a [q 0.015625]]",
    "j * SORTBY n RETURN 1 n": "[3 d [n 1.0] e [n [5,0]] f [n None]]",
    "j * SORTBY s NOCONTENT WITHSORTKEYS": "[3 d $Zed e $b f None]",
    "j '@n:[1 1]' RETURN 5 $.f $.b t f $[": "[1 d [$.f 0.1234567890123456 $.b 1 t A,b]]",
    "j '@n:[0 0]' RETURN 1 $.n[*]": "[1 e [$.n[*] 5]]",
    "j @t:{false} RETURN 1 $.n[*] DIALECT 3": "[1 e [$.n[*] [5,0]]]",
    "j '-@n:[0 9]'": '[1 f [$ {"n":null}]]',
    "j '-@n:[0 9]' DIALECT 3": '[1 f [$ [{"n":null}]]]',
    "no *": "no: no such index",
    "h * SORTBY p": "Property `p` not loaded nor in schema",
    "h * SORTBY": "Bad SORTBY arguments",
    "h * SORTBY n SORTBY n": "Multiple SORTBY steps are not allowed",
    "h * SORTBY n up": "Unknown argument `up` at position 3 for <main>",
    "h * RETURN 2 n AS": "RETURN path AS name - must be accompanied with NAME",
    "h * LIMIT 0": "LIMIT requires two arguments",
    "h * LIMIT 0 -1": "LIMIT needs two numeric arguments",
    "h * LIMIT 0 1000001": "LIMIT exceeds maximum of 1000000",
    "h * LIMIT 1000001 1": "OFFSET exceeds maximum of 1000000",
    "h * FILTER n 1": "FILTER requires 3 arguments",
    "h * GEOFILTER g 1 2 1 x": "Unknown distance unit x",
    "h * EXPLAINSCORE": "ERR EXPLAINSCORE is not supported",
}


@pytest.fixture
def filled(local):
    for line in SETUP.strip().splitlines():
        local.call(*shlex.split(line))
    return local


def shown(reply):
    if isinstance(reply, list):
        return f"[{' '.join(map(shown, reply))}]"
    return reply.decode() if isinstance(reply, bytes) else str(reply)


def test_replies(filled):
    assert {line: shown(filled.call("FT.SEARCH", *shlex.split(line))) for line in REPLIES} == REPLIES


@pytest.mark.parametrize("protocol", [2, 3])
def test_a_connection_gets_the_same_reply_as_a_script(filled, protocol):
    filled.session.protocol = protocol
    for args in map(shlex.split, REPLIES):
        assert filled.raw("FT.SEARCH", *args) == encoded(filled.call("FT.SEARCH", *args), protocol)


def test_resp3(filled):
    filled.session.protocol = 3
    reply = filled.raw(*shlex.split("FT.SEARCH h @t:{z} RETURN 1 n WITHSCORES WITHSORTKEYS SCORER DOCSCORE"))
    assert reply.replace(b"\r\n", b" ") == (
        b"%5 +attributes *0 +total_results :1 +format +STRING +results *1 %5 +id $1 a +score ,1 +sortkey _ "
        b"+extra_attributes %1 $1 n $4 1.50 +values *0 +warning *0 "
    )


def test_a_distance_that_is_not_a_number_comes_last(local):
    local.call(*shlex.split("FT.CREATE i SCHEMA v VECTOR FLAT 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC COSINE"))
    for key, element in zip("abc", (-1, 0, 1), strict=True):
        local.call("HSET", key, "v", struct.pack("<f", element))
    request = "FT.SEARCH i '*=>[KNN 3 @v $v AS d]' SORTBY d NOCONTENT DIALECT 2 PARAMS 2 v"
    assert shown(local.call(*shlex.split(request), struct.pack("<f", 1))) == "[3 c a b]"


def test_limits(filled, monkeypatch):
    assert b"at most 1024" in filled.call("FT.SEARCH", "h", "*", "RETURN", 1025, *range(1025))
    assert b"at most 256" in filled.call("FT.SEARCH", "h", "*", *["FILTER", "n", 0, 1] * 257)
    monkeypatch.setattr(pages, "REPLY_BYTES_MAX", 1 << 20)
    for key in "ab":
        filled.call("HSET", key, "large", bytes(600_000))
    assert filled.call("FT.SEARCH", "h", "*").startswith(b"ERR The reply would exceed 1 MB")
    assert filled.call("FT.SEARCH", "h", "*", "LIMIT", 0, 1)[0] == 3


def test_tagvals_has_only_the_tags_of_present_documents(filled):
    assert filled.call("FT.TAGVALS", "h", "t") == [b"x y", b"z"]
    assert filled.call("FT.TAGVALS", "j", "t") == [b"a,b", b"false", b"x"]
    filled.call("PEXPIRE", "e", 1)
    filled.now_ms += 2
    assert filled.call("FT.TAGVALS", "j", "t") == [b"a,b"]
    assert filled.call("FT.TAGVALS", "j", "n") == b"Not a tag field"
    assert filled.call("FT.TAGVALS", "j", "no") == b"No such field"


@pytest.mark.parametrize(
    ("kind", "path", "accepted", "refused"),
    [
        ("NUMERIC", "f", ["+1", ".5", "-Infinity"], ["", " 1", "nan", "1_0", "1e999"]),
        ("NUMERIC", "$", ["1", "null", "[]", "[1,null]"], ['"1"', "true", "{}", "[[1]]"]),
        ("NUMERIC", "$[*]", ["[1,2]", "[null,null]"], ["[[1],[2]]"]),
        ("GEO", "f", ["1,2", "1 2", "1, 2"], ["", "1", "1 ,2", "1,2,3", "181,0", "1,86"]),
        ("GEO", "$", ['"1,2"', '["1,2",null]'], ["[1,2]", '["1,2","x"]']),
        ("TAG", "$", ['""', "true", '["a",null]'], ["1", "{}", '["a",true]', '[["a"]]']),
    ],
)
def test_a_value_that_does_not_fit_keeps_its_document_out(local, kind, path, accepted, refused):
    local.call("FT.CREATE", "i", "ON", "HASH" if path == "f" else "JSON", "SCHEMA", path, kind)
    for value in accepted + refused:
        local.call("HSET" if path == "f" else "JSON.SET", "k", path[0], value)
        assert local.call("FT.SEARCH", "i", "*")[0] == (value in accepted), value


@pytest.mark.slow
def test_circles_agree_with_a_scan_even_at_the_edges_of_the_map(local):
    rng = random.Random(1)
    points = [(rng.uniform(-180, 180), rng.uniform(-85, 85)) for _ in range(200)]
    points += [(east, north) for east in (-180, 0, 180) for north in (-85.05112878, 0, 85.05112878)]
    local.call("FT.CREATE", "i", "SCHEMA", "g", "GEO")
    for key, (east, north) in enumerate(points):
        local.call("HSET", key, "g", f"{east},{north}")
    for east, north in points[-30:]:
        for radius_m in (5, 3e5, 6.1e5, 1.2e6, 2.4e6, 4.9e6, 9e6, 1e15):
            near = sum(distance_m(east, north, *point) <= radius_m for point in points)
            query = f"@g:[{east} {north} {radius_m} m]"
            assert local.call("FT.SEARCH", "i", query, "LIMIT", 0, 0) == [near], query


@pytest.mark.parametrize("dialect", [1, 2, 3, 4])
@pytest.mark.parametrize("query", ["wi-fi router", "@t:(Wi-Fi router)", '"wi-fi router"', "new wi-fi 6-e*"])
def test_a_hyphen_inside_a_word_negates_nothing(local, dialect, query):
    local.call("FT.CREATE", "words", "SCHEMA", "t", "TEXT")
    local.call("HSET", "a", "t", "A new Wi-Fi router")
    local.call("HSET", "b", "t", "A new wi-fi 6-eur adapter")
    local.call("HSET", "c", "t", "A new wi router")
    reply = local.call("FT.SEARCH", "words", query, "NOCONTENT", "DIALECT", dialect)
    assert reply == [1, b"b" if "6" in query else b"a"]
