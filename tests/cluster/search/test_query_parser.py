"""The trees and errors of the query parser, and the options that queries share."""

from __future__ import annotations

import random
import re
from contextlib import suppress

import pytest

from starling.cluster.search.query import tree
from starling.cluster.search.query.options import QueryOptions
from starling.cluster.search.query.parser import DEPTH_MAX, parse_query
from starling.cluster.search.query.tokens import QUERY_BYTES_MAX, TOKENS_MAX
from starling.cluster.spec.errors import CommandError
from starling.protocol.resp.types import ErrorReply
from tests.support.local import Local

pytestmark = pytest.mark.both_builds

SCHEMA = (
    "t TEXT u TEXT INDEXEMPTY INDEXMISSING g TAG e TAG INDEXEMPTY n NUMERIC l GEO off TAG NOINDEX "
    "v VECTOR FLAT 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2"
)
PARAMS = {b"k": b"3", b"b": b"abcd", b"syntax": b'x} | -@g:{"$k*', b"z": b""}

# The dialects, the query and its tree. `!` starts an error.
CASES = r"""
12  x y | z w                    Or(And(x y) And(z w))
1   -x y                         Not(And(x y))
2   -x y                         And(Not(x) y)
2   -x yy*                       Not(And(x prefix/yy))
1   -x -y ~z                     And(Not(x) Not(y) Optional(z))
1   (x) (y) | (z)                And(x Or(y z))
2   (x) (y) | (z)                Or(And(x y) z)
2   x|y @g:{w}                   Or(x And(y g{w}))
12  x|y|z @g:{w}                 And(Or(x y z) g{w})
1   @t:x y|z                     Or(And(t:x t:y) t:z)
2   @t:x y|z                     Or(And(t:x y) z)
1   @t:x the y                   And(t:x y)
12  @t|u:x                       t:u:x
12  x,y.z's _ e\-mail            And(x y z s e-mail)
12  wi-fi router                 And(wi fi router)
12  z x~y w--v- u                And(z x y w v u)
12  x -y ~z                      And(x Not(y) Optional(z))
12  z -wi-fi                     And(z Not(And(wi fi)))
12  @t:wi-fi                     And(t:wi t:fi)
12  z | wi-fi                    Or(z And(wi fi))
12  covid-19 x-5g y-inf          And(covid 19 x 5g y inf)
12  2024-01-15                   And(2024 01 15)
12  3.5-inch gpt-4.1             And(3 5 inch gpt 4 1)
12  c++-like state-of-the-art    And(c like state art)
12  *wi-fi* x-1*                 And(suffix/wi prefix/fi x prefix/1)
12  %wi-fi%                      And(fuzzy/wi fuzzy/fi)
12  "wi-fi 6-e"                  And(wi fi 6 e)~0!
12  (z) wi-fi=>{$weight:2}       And(z And(wi fi)*2)
12  x-@g:{y}-z                   And(x Not(g{y}) Not(z))
12  x-(y)                        And(x Not(y))
12  -info                        Not(info)
12  x | THE -the                 x
12  the                          Or()
12  "x the y" z                  And(And(x y)~0! z)
2   'x, y-z'                     And(x y z)~0!
12  *x | *y* | %%z%%             Or(suffix/x infix/y fuzzy/z)
2   w'x\*?'                      wildcard/x\*?
12  (x y)=>{$slop:1;} z          And(And(x y)~1 z)
1   x y=>{$weight:2}             And(x y)*2
2   x y=>{$weight:$k}            And(x y*3)
12  @g : {to be|a\\b|-1.5|x*}    g{to be|a\b|-1.5|prefix/x}
2   @g:{"a-\"b"|*"@x.org"}       g{a-"b|suffix/@x.org}
1   @g:{x} | y                   g{x|y}
12  @g:{x} | @e:{y}              Or(g{x} e{y})
2   @e:{""|$z} @u:''             And(e{|} u:)
2   @g:{$syntax}                 g{x} | -@g:{"$k*}
2   @t:$syntax                   t:x} | -@g:{"$k*
12  @n:[(0, +inf]                Range(5e-324 inf)
12  @n:[-.5 1e3]                 Range(-0.5 1000.0)
2   @n:[-$k] | @n != 1           Or(Range(-3.0 -3.0) Not(Range(1.0 1.0)))
2   @n<0 | @n>=$k                Or(Range(-inf -5e-324) Range(3.0 inf))
12  @l:[1 -2 3 KM]               Circle(1.0 -2.0 3000.0)
2   -ismissing(@u) ismissing     And(Not(Missing) ismissing)
2   ((*))=>[KNN $k @v $b]        Nearest(3 Everything __v_score)
2   x y=>[knn 1 @v $b as d]      Nearest(1 And(x y) d)
2   @v:[VECTOR_RANGE 1 $b]=>{$YIELD_DISTANCE_AS: d}  VectorRange(1.0 d)
12  -@no:x                       !Unknown field `no`
2   -ismissing(@no)              !Unknown field `no`
2   @no!=1                       !Unknown field `no`
2   *=>[KNN 1 @no $b]            !Unknown field `no`
12  @t|g:x                       !Expected a TEXT field, but `g` is TAG
12  -@t:{x}                      !Expected a TAG field, but `t` is TEXT
12  -@off:{x}                    !Field `off` cannot be searched
12  x:y                          !Syntax error at offset 1 near x
12  * x                          !Syntax error at offset 2 near x
12  @e:{}                        !Syntax error at offset 4 near e
1   $k                           !Syntax error at offset 0 near k
1   *=>[KNN 1 @v $b]             !Syntax error at offset 1 near >[
2   @g:{x-y}                     !Syntax error at offset 5 near x
2   @t:(@n:[1 2])                !Syntax error at offset 4 near n
2   $no                          !No such parameter `no`
2   @n:[1 $b]                    !Bad upper range: abcd
2   @g:{$z}                      !Use `INDEXEMPTY`
2   @t:""                        !Use `INDEXEMPTY`
2   ismissing(@t)                !'ismissing' requires field 't'
12  @l:[181 0 1 m]               !Invalid GeoFilter lat/lon
2   @l:[WITHIN $b]               !The GEOSHAPE operator WITHIN is not supported
12  x=>{$weight:-1}              !Invalid value (-1) for `weight`
12  x=>{$epsilon:1}              !Invalid attribute epsilon
12  x=>{$phonetic:true}          !The attribute $phonetic is not supported
2   *=>[KNN $b @v $b]            !Invalid numeric value (abcd) for parameter `b`
2   *=>[KNN 1 @v $b AS t]        !Property `t` already exists in schema
"""
ROWS = [re.split(r"  +", line) for line in CASES.strip().splitlines()]


def indexed_node() -> Local:
    local = Local()
    local.call("FT.CREATE", "i", "SCHEMA", *SCHEMA.split())
    local.call("HSET", "a", "t", "x y z", "u", "", "g", "x,y", "n", 1, "l", "1,-2", "v", "abcd")
    return local


@pytest.fixture(scope="module")
def schema():
    return indexed_node().server.search.find(b"i").schema


def shown(node: object) -> str:
    match node:
        case bytes():
            return node.decode()
        case int() | float():
            return str(node)
        case tree.Pattern():
            return f"{node.kind}/{shown(node.text)}".removeprefix("exact/")
        case tree.Term():
            text = ":".join(map(shown, (*(node.fields or ()), node.pattern)))
        case tree.Tags():
            text = f"{shown(node.name)}{{{'|'.join(map(shown, node.patterns))}}}"
        case tree.And() | tree.Or():
            text = f"{type(node).__name__}({' '.join(map(shown, node.children))})"
            if getattr(node, "slop", None) is not None:
                text += f"~{node.slop}{'!' * node.is_in_order}"
        case _:
            names = ("low", "high", "longitude", "latitude", "radius_m", "radius", "count", "child")
            parts = [shown(getattr(node, name)) for name in (*names, "distance_name") if hasattr(node, name)]
            text = f"{type(node).__name__}({' '.join(parts)})".removesuffix("()")
    return text if node.weight == 1 else f"{text}*{node.weight:g}"


@pytest.mark.parametrize(("dialects", "query", "expected"), ROWS)
def test_a_query_has_its_tree_or_error(schema, dialects, query, expected):
    for dialect in dialects.replace("2", "234"):
        options = QueryOptions(int(dialect), PARAMS)
        if expected.startswith("!"):
            with pytest.raises(CommandError, match=re.escape(expected[1:])):
                parse_query(query.encode(), schema, options)
        else:
            assert shown(parse_query(query.encode(), schema, options)) == expected


def options_of(text: str) -> QueryOptions:
    options, args, at = QueryOptions(), [*text.encode().split(), b"OTHER"], 0
    while at < len(args) and at != (at := options.take(args, at)):
        pass
    assert args[at:] == [b"OTHER"]
    return options


def test_options_shape_the_tree(schema):
    options = options_of("slop 2 INORDER NOSTOPWORDS INFIELDS 2 t t PARAMS 2 p y LANGUAGE German DIALECT 2")
    node = parse_query(b"the $p @u:z", schema, options)
    assert shown(node) == "And(t:the t:y Or())~2!"
    assert node.children[0].language == "german"
    assert parse_query(b"x", schema, options_of("VERBATIM")).language is None


@pytest.mark.parametrize("query", [b"-dogs", b"~dogs", b"dogs=>[KNN 1 @v $b]"])
def test_some_operands_have_no_stems(schema, query):
    assert parse_query(query, schema, QueryOptions(2, PARAMS)).child.language is None


@pytest.mark.parametrize(
    ("text", "error"),
    [
        ("DIALECT 5", "DIALECT requires"),
        ("TIMEOUT -1", "TIMEOUT requires"),
        ("PARAMS 1 a", "PARAM VALUE pairs"),
        ("PARAMS 4 a b a c", "Duplicate parameter `a`"),
        ("PARAMS 2 a b PARAMS 2 c d", "Multiple PARAMS"),
        ("INKEYS 3 a", "Bad arguments for INKEYS: Expected an argument"),
        ("INKEYS -1", "outside acceptable bounds"),
        ("SLOP x", "Could not convert"),
        ("LANGUAGE x", "No such language"),
        ("SCORER bm25", "No such scorer bm25"),
    ],
)
def test_a_bad_option_is_refused(text, error):
    with pytest.raises(CommandError, match=error):
        options_of(text)


def test_length_and_nesting_are_limited(schema):
    options = QueryOptions(2, {b"p": b"x" * (QUERY_BYTES_MAX // 2)})
    for query in (
        b"x" * (QUERY_BYTES_MAX + 1),
        b"(" * (TOKENS_MAX + 1),
        b'"%s"' % (b"x " * TOKENS_MAX),
        b"$p $p",
    ):
        with pytest.raises(CommandError, match="too long"):
            parse_query(query, schema, options)
    for operator in (b"(", b"-", b"~"):
        with pytest.raises(CommandError, match="nested too deeply"):
            parse_query(operator * DEPTH_MAX + b"x", schema, options)


@pytest.mark.slow
@pytest.mark.parametrize("dialect", [1, 2])
def test_the_deepest_tree_is_matched_and_scored(dialect):
    query = "(" * (DEPTH_MAX - 3) + "x" + (" | y (z))" if dialect == 1 else " y | z)") * (DEPTH_MAX - 3)
    options = ("NOCONTENT", "WITHSCORES", "SCORER", "TFIDF", "SLOP", 9, "DIALECT", dialect)
    assert indexed_node().call("FT.SEARCH", "i", query, *options)[:2] == [1, b"a"]


@pytest.mark.slow
def test_a_damaged_query_gets_a_result_or_a_clear_error(schema):
    rng, local, parsed = random.Random(0), indexed_node(), 0
    queries = [re.findall(rb"\w+|.", query.encode()) for _, query, _ in ROWS]
    pieces = [
        b"\0",
        b"\xff",
        b"\r\n",
        b"9" * 30,
        b"1e999",
        b"nan",
        *(each for query in queries for each in query),
    ]
    params = ("PARAMS", 2 * len(PARAMS), *(each for pair in PARAMS.items() for each in pair))
    for _ in range(6000):
        parts, dialect = [*rng.choice(queries)], rng.choice((1, 2, 2))
        for _ in range(rng.randint(1, 2)):
            at = rng.randint(0, len(parts))
            parts[at : at + rng.randrange(3)] = rng.choice(([], [rng.choice(pieces)], rng.choice(queries)))
        query = b"".join(parts)
        with suppress(CommandError):
            parse_query(query, schema, QueryOptions(dialect, PARAMS))
            parsed += 1
            options = rng.choice(((), ("SLOP", 1), ("INORDER", "SCORER", "TFIDF")))
            reply = local.call("FT.SEARCH", "i", query, "WITHSCORES", *options, *params, "DIALECT", dialect)
            assert reply != ErrorReply(b"ERR internal error"), (query, local.host.lines)
    assert parsed > 1000
