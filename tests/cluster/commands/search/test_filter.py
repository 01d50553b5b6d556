"""Tests for the index option FILTER, where tests/parity/test_search_tooling.py does not cover it."""

import re

import pytest

from starling.cluster.commands.search import deletion
from starling.protocol.search_definitions import Definitions
from starling.tools.lib.bulk.indexes.definitions import create
from tests.cluster.node.simulated import standalone


def run(local, *lines):
    return [local.call(*line.split()) for line in lines][-1]


def found(local, query="*"):
    return local.call("FT.SEARCH", "i", query, "NOCONTENT")[1:]


def test_a_document_follows_a_field_outside_the_schema(local):
    run(local, "HSET a t x age 20", "HSET b t x age 10", "FT.CREATE i FILTER @age>16 SCHEMA t TAG")
    assert found(local) == [b"a"]
    run(local, "HINCRBY b age 7", "HSET a age 1", "HSET c t x age 2")
    assert found(local) == found(local, "@t:{x}") == [b"b"]
    info = local.call("FT.INFO", "i")
    assert info[5][4:6] == [b"filter", b"@age>16"] and info[info.index(b"hash_indexing_failures") + 1] == 0
    assert sorted(run(local, "FT.DROPINDEX i DD", "KEYS *")) == [b"a", b"c"]


@pytest.mark.parametrize(
    ("text", "is_indexed"),
    [
        ("@state=='public'", False),
        ("@age<18", False),
        ("@t>=18", False),
        ("startswith(@state,'p')", False),
        ("@t=='x'&&@active", False),
        ("@state=='public'||@t=='y'", False),
        ("@state=='public'||@t=='x'", True),
        ("@deleted!=1", True),
        ("!@deleted&&!(@age<18)", True),
    ],
)
def test_a_condition_that_fails_is_false_unless_it_is_negative(local, text, is_indexed):
    run(local, "HSET a t x", f"FT.CREATE i FILTER {text} SCHEMA t TAG", "HSET b t x")
    assert found(local) == [b"a", b"b"] * is_indexed


@pytest.mark.parametrize("count", [2, deletion.ATOMIC_KEYS_MAX + 1])
@pytest.mark.parametrize("text", ["@type=='book'", "@type!='film'"])
def test_dd_spares_the_keys_whose_filter_fails(count, text):
    call = standalone(1)[0].hosts[0].call
    for number in range(count):
        call("HSET", f"book:{number}", "type", "book")
    call("HSET", "session", "token", "x")
    call("FT.CREATE", "i", "FILTER", text, "SCHEMA", "type", "TAG")
    assert (call("FT.DROPINDEX", "i", "DD"), call("KEYS", "*")) == (b"OK", [b"session"])


def test_documents_enter_and_leave_when_a_field_expires(local):
    run(local, "FT.CREATE i FILTER exists(@lease)&&!exists(@ban) SCHEMA t TAG", "HSET a t x lease 1 ban 1")
    run(local, "HPEXPIRE a 100 FIELDS 1 ban", "HPEXPIRE a 200 FIELDS 1 lease")
    for wanted in ([], [b"a"], []):
        assert found(local) == wanted
        local.now_ms += 100


def test_the_filter_holds_after_ft_alter_and_keeps_its_names(local):
    run(local, "HSET a n 1 m 5", "HSET b n 0 m 5", "FT.CREATE i FILTER @n==1 SCHEMA t TAG")
    assert found(local) == [b"a"]
    run(local, "FT.ALTER i SCHEMA ADD m AS n NUMERIC", "HSET c n 1 m 5", "HSET d n 2 m 1")
    assert found(local) == found(local, "@n:[5 5]") == [b"a", b"c"]


@pytest.mark.parametrize(
    ("text", "stored"),
    [
        ("@a||@b&&@c", "@a||(@b&&@c)"),
        ("@b&&@c||@a&&!@b&&2*3^2==18", "@b&&@c||(@a&&!@b&&2*(3^2)==18)"),
        ("-2^2^1<0||(@b&&@c)", "-(2^(2^1))<0||(@b&&@c)"),
    ],
)
def test_a_filter_has_the_usual_precedence_on_every_replica(local, text, stored):
    run(local, "HSET a a 1 b 0 c 0")
    text, stored = (re.sub(r"@\w", r"\g<0>==1", each) for each in (text, stored))
    run(local, f"FT.CREATE i FILTER {text} SCHEMA t TAG")
    assert found(local) == [b"a"]
    propagated = local.written[-1]
    assert propagated[3] == stored.encode()
    for command in ("FT.CREATE", "FT._CREATEIFNX"):
        run(local, "FT.DROPINDEX i")
        local.call(command, *propagated[1:])
        assert (found(local), local.written[-1]) == ([b"a"], propagated)


def test_a_stored_filter_keeps_its_documents(local):
    request = b"FT.CREATE i FILTER @a==1||@b==1&&@c==1 SCHEMA t TAG".split()
    run(local, "HSET a a 1 b 0 c 0", "HSET b a 1 b 0 c 1")
    local.server.search.adopt(Definitions([request]))
    assert found(local) == [b"b"]
    run(local, "FT.DROPINDEX i")
    create(local, [request], skips=False)  # As `starling restore` does.
    assert run(local, "FT.DROPINDEX i DD", "KEYS *") == [b"a"]
