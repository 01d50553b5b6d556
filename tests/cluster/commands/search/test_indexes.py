"""Tests for the definitions of indexes, where tests/parity/test_search_definitions.py does not cover them."""

from __future__ import annotations

import contextlib
from random import Random

import pytest

from starling.cluster.search.definitions import parse_schema
from starling.cluster.spec.errors import CommandError
from starling.protocol.search_definitions import Definitions
from tests.cluster.search.changing import DEFINITIONS
from tests.support.local import Local


def run(local, *lines):
    return [local.call(*line.split()) for line in lines][-1]


@pytest.mark.parametrize(
    ("definition", "error"),
    [
        ("FILTER @a> SCHEMA a TAG", b"Syntax error at offset 3 near ''"),
        pytest.param(f"FILTER {'1+' * 8192}1 SCHEMA a TAG", b"FILTER is limited to 16384 bytes", id="long"),
        ("skipinitialscan SCHEMA a TAG", b"SKIPINITIALSCAN is not supported"),
        ("SCHEMA a GEOSHAPE", b"GEOSHAPE is not supported"),
        ("SCHEMA a TEXT PHONETIC dm:en", b"PHONETIC is not supported"),
        ("SCHEMA a VECTOR FLAT 6 TYPE FLOAT32 DIM 32769 DISTANCE_METRIC L2", b"DIM is limited to 32768"),
        ("ON JSON SCHEMA $[ AS a TAG", b"Invalid JSONPath '$[' in attribute 'a' in index 'i'"),
    ],
)
def test_a_definition_is_refused_with_its_reason(local, definition, error):
    assert run(local, f"FT.CREATE i {definition}") == error
    assert not local.server.search


def test_a_damaged_definition_is_parsed_or_refused():
    random, valid = Random(1), DEFINITIONS[1].encode().split()[2:]
    pool = [*valid, b"", b"\xff", b"1e999", b"-1", b"nan", b"9" * 5000, b"WEIGHT", b"STOPWORDS", b"SEPARATOR"]
    for _ in range(500):
        args = valid[: random.randrange(1, 2 * len(valid))]
        args[random.randrange(len(args))] = random.choice(pool)
        with contextlib.suppress(CommandError):
            assert parse_schema(b"i", args).fields


@pytest.mark.no_shadow("definitions are adopted without a command")
def test_the_catalog_recreates_its_definitions(local):
    run(local, "FT.CREATE i SCHEMA a TEXT", "FT.ALIASADD also i", "FT.ALTER also SCHEMA ADD weight NUMERIC")
    other = Local().server.search
    with pytest.raises(CommandError):
        other.adopt(Definitions([[b"FT.CREATE", b"bad", b"x"], *local.server.search.commands()]))
    assert other.find(b"also").schema == local.server.search.find(b"i").schema


@pytest.mark.parametrize("drop", ["FT.DROPINDEX i DD", "FT.DROP i"])
def test_deleted_documents_are_propagated_by_name(local, drop):
    run(local, "HSET a n 1", "HSET a2 n x", "HSET b n 1", "FT.CREATE i PREFIX 1 a SCHEMA n NUMERIC")
    assert run(local, "FT.DROP i KEEPDOC") == b"Unknown argument"
    assert sorted(run(local, drop, "KEYS *")) == [b"a2", b"b"]
    assert local.written[-3:-1] == [[b"FT._DROPINDEXIFX", b"i", b"_FORCEKEEPDOCS"], [b"DEL", b"a"]]


def test_only_a_flush_of_database_0_drops_the_definitions(local):
    assert run(local, "FT.CREATE i SCHEMA a TAG", "SELECT 1", "FLUSHDB", "FT._LIST") == [b"i"]
    assert run(local, "SELECT 0", "FLUSHDB", "FT._LIST") == []


def test_a_line_break_in_a_name_does_not_break_the_reply(local):
    local.call("FT.CREATE", "a\r\nb", "SCHEMA", "a", "TAG")
    assert local.raw("FT._LIST") == b"*1\r\n$4\r\na\r\nb\r\n"


def test_a_flush_of_only_an_index_counts_toward_the_save_points(local):
    local.call("FT.CREATE", "unused", "SCHEMA", "t", "TAG")
    changes = local.server.dirty
    local.call("FLUSHDB")
    assert local.server.dirty > changes
