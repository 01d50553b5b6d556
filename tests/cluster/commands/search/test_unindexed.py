"""Tests for FT._UNINDEXED."""

import pytest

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
