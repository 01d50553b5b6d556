"""GROUPBY from the index must give the same reply as GROUPBY over rows."""

import json
from random import Random

import pytest

from starling.cluster.search.aggregation import grouping, pipeline
from tests.support.local import Local

TAGS = ["a", "a", "a", "Bb", "Bb", "Bb", "bb", "A", "a,Bb", " a", "a,", "", "Straße", "STRASSE"]
NUMBERS = [1, 2, 2.5, 7]
REDUCERS = ["COUNT 0", "SUM 1 @n", "MIN 1 @n", "max 1 @m", "AVG 1 @m", "AVG 1 @n"]


def write(local, rng, is_json):
    tags = TAGS + [None, True, ["a"], ["a", "Bb"], []] * is_json
    numbers = NUMBERS * 3 + ([None, [3], [None, 4, 5], []] if is_json else ["0" * 400 + "3"])
    fields = {name: rng.choice(tags if name in "tu" else numbers) for name in "tunm" if rng.random() < 0.9}
    local.call("DEL", key := f"k{rng.randrange(400)}")
    if is_json:
        local.call("JSON.SET", key, "$", json.dumps(fields))
    else:
        local.call("HSET", key, "other", 1, *(each for pair in fields.items() for each in pair))


@pytest.mark.both_builds
@pytest.mark.parametrize("is_json", [False, True])
def test_groups_from_the_index_equal_those_from_rows(monkeypatch, is_json):
    rng, local = Random(is_json), Local()
    kinds = {"t": "TAG", "u": "TAG INDEXEMPTY SORTABLE", "n": "NUMERIC", "m": "NUMERIC SORTABLE"}
    schema = " ".join(f"{'$.' * is_json}{name} AS {name} {kind}" for name, kind in kinds.items())
    local.call(*f"FT.CREATE i ON {'JSON' if is_json else 'HASH'} SCHEMA {schema}".split())
    monkeypatch.setattr(grouping, "_BLOCK_IDS", 150)
    for _ in range(40):
        for _ in range(30):
            write(local, rng, is_json)
        names = rng.sample(["@t", "@u"], rng.randint(0, 2))
        load = rng.choice(["", "LOAD 2 u n", "LOAD 6 u AS t m AS n"])
        reducers = " ".join(f"REDUCE {each}" for each in rng.sample(REDUCERS, rng.randint(0, 3)))
        stages = f"{load} GROUPBY {len(names)} {' '.join(names)} {reducers} DIALECT {rng.choice((2, 3))}"
        request, replies = ("FT.AGGREGATE", "i", rng.choice(["*", "@n:[0 9]"]), *stages.split()), []
        for documents in (0, 10**9):
            monkeypatch.setattr(grouping, "_DOCUMENTS_PER_GROUP", documents)
            replies.append(local.call(*request))
        assert replies[0] == replies[1] and replies[0][0] > 0, request


def test_one_document_is_read_for_each_group(monkeypatch):
    local, rows = Local(), []
    local.call(*["FT.CREATE", "i", "SCHEMA", "t", "TAG", "n", "NUMERIC"])
    for number in range(200):
        local.call("HSET", number, "t", f"Tag{number % 2}", "n", number)
    monkeypatch.setattr(pipeline, "reader", lambda *_, **__: lambda id_: rows.append(id_) or b"%d" % id_)
    reply = local.call(
        *["FT.AGGREGATE", "i", "*", "GROUPBY", "1", "@t", "REDUCE", "MAX", "1", "@n", "AS", "n"]
    )
    assert [row[-1] for row in reply[1:]] == [b"198", b"199"] and len(set(rows)) == 2
