"""Tests for FT.EXPLAIN, where tests/parity/test_search_tooling.py does not cover it."""

import pytest

from starling.cluster.search import explaining
from tests.support.search_shards import Shards


@pytest.fixture
def explain(local):
    local.call("FT.CREATE", "i", "SCHEMA", "t", "TEXT", "code", "TEXT", "NOSTEM", "g", "TAG", "n", "NUMERIC")
    return lambda query, options="": local.call("FT.EXPLAIN", "i", query, *options.split())


def test_it_shows_what_starling_searches_for(explain):
    assert explain("@code:dogs") == b"@code:dogs\n"
    assert explain('"big the DÖGS"') == "EXACT {\n  big\n  dögs\n}\n".encode()
    assert explain("the") == b"<empty>\n"


def test_it_takes_the_options_of_both_query_commands(explain):
    for options in ("SORTBY n DESC NOCONTENT", "LOAD 1 n GROUPBY 1 @n", "INKEYS 1 a"):
        assert explain("dogs", f"VERBATIM {options}") == b"dogs\n"
    assert explain("dogs", "FOO") == b"Unknown argument `FOO` at position 1 for <main>"
    assert explain("(").startswith(b"Syntax error")


def test_a_line_break_in_a_parameter_cannot_end_a_line_of_the_reply(local, explain):
    reply = local.raw("FT.EXPLAINCLI", "i", "@g:{$p}", "PARAMS", 2, "p", "a\r\nb", "DIALECT", 2)
    assert reply == b"*5\r\n+TAG:@g {\r\n$4\r\n  a\r\r\n+b\r\n+}\r\n+\r\n"


def test_the_text_is_limited(explain, monkeypatch):
    assert explain("-" * 120 + "a1").count(b"NOT") == 120
    monkeypatch.setattr(explaining, "TEXT_BYTES_MAX", 100)
    assert explain("x " * 100) == b"ERR The explanation is longer than 100 bytes"


def test_each_shard_explains_for_a_user_who_may_query_the_index():
    shards = Shards()
    for host in shards.hosts:
        assert host.call("FT.EXPLAIN", "idx", "@tag:{a}") == b"TAG:@tag {\n  a\n}\n"
        assert host.call("FT.EXPLAINCLI", "idx", "*") == [b"<WILDCARD>", b""]
        assert host.call("FT.EXPLAIN", "other", "*") == b"other: no such index"
    host.call("ACL", "SETUSER", "default", "resetkeys", "~other:*")
    assert host.call("FT.EXPLAIN", "idx", "*").startswith(b"NOPERM")
