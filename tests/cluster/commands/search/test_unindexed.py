"""Tests for FT._UNINDEXED."""

import pytest

from starling.cluster.search.indexing import unindexed
from tests.support.local import Local


def listed(local):
    local.call("FT.SEARCH", "i", "*")  # It indexes the latest writes.
    return local.call("FT._UNINDEXED")


@pytest.mark.parametrize("kind", ["HASH", "JSON"])
def test_a_document_is_listed_until_it_is_repaired_or_deleted(kind):
    def write(key, value):
        is_hash = kind == "HASH"
        local.call(*(("HSET", key, "n", value) if is_hash else ("JSON.SET", key, "$", f'{{"n": {value}}}')))

    local = Local()
    local.call("FT.CREATE", "i", "ON", kind, "SCHEMA", "n" if kind == "HASH" else "$.n", "NUMERIC")
    for key in "abc":
        write(key, '"text"')
        assert listed(local)[0][1:3] == [b"i", key.encode()]
    write("c", "1")
    [[documents, _, key, error]] = listed(local)
    assert (documents, key) == (2, b"b") and error.startswith(b"Invalid ")
    local.call("DEL", "b")
    local.call("SET", "a", "no document")
    assert listed(local) == []


def test_the_last_failure_is_listed_without_parsing_its_document(monkeypatch):
    local = Local()
    local.call("FT.CREATE", "i", "SCHEMA", "n", "NUMERIC")
    local.call("HSET", "a", "n", "text")
    monkeypatch.delattr(unindexed, "_error")
    assert listed(local) == [[1, b"i", b"a", b"Invalid numeric value: 'text'"]]
    local.call("HSET", "a", "n", "1")
    assert listed(local) == []


def test_only_fields_that_have_failed_are_parsed_again():
    local = Local()
    local.call("FT.CREATE", "i", "SCHEMA", "body", "TEXT", "n", "NUMERIC")
    for key in "ab":
        local.call("HSET", key, "body", "valid", "n", "text")
        listed(local)
    local.call("DEL", "b")
    local.call("FT.SEARCH", "i", "*")
    local.server.search.indexes[b"i"].contents.fields[b"body"] = object()  # It has no parser.
    assert local.call("FT._UNINDEXED") == [[1, b"i", b"a", b"Invalid numeric value: 'text'"]]


def test_a_repaired_document_that_the_filter_excludes_is_not_listed():
    local = Local()
    local.call("FT.CREATE", "i", "FILTER", "@state == 'open'", "SCHEMA", "n", "NUMERIC")
    for key in "ab":
        local.call("HSET", key, "state", "open", "n", "text")
        listed(local)
    local.call("HSET", "b", "state", "closed", "n", "1")
    assert listed(local) == [[1, b"i", b"a", b"Invalid numeric value: 'text'"]]
    local.call("DEL", "a")
    assert listed(local) == []
