"""Tests for FT.CONFIG and the search directives, beyond tests/parity/test_search_tooling.py."""

import pytest

from starling.cluster.commands.querying.slices import TIMED_OUT
from tests.cluster.commands.search.slow_node import SlowNode, run
from tests.support.search_shards import Shards


def test_ft_config_is_a_view_of_the_directives(local):
    run(local, "FT.CONFIG SET maxexpansions 7", "CONFIG SET search-timeout 9")
    assert list(run(local, "CONFIG GET search-max-prefix-expansions").values()) == [b"7"]
    assert (
        dict(run(local, "FT.CONFIG GET *")).items()
        >= {b"MAXPREFIXEXPANSIONS": b"7", b"TIMEOUT": b"9"}.items()
    )
    assert run(local, "FT.CONFIG HELP TIMEOUT")[0][::2][-1] == b"9"
    assert (
        local.raw("FT.CONFIG", "GET", "TIMEOUT", session=local.connect(3)) == b"%1\r\n+TIMEOUT\r\n$1\r\n9\r\n"
    )


@pytest.mark.parametrize(
    ("request_", "error"),
    [
        ("FT.CONFIG SET NOGC 1", b"NOGC is not supported"),
        ("FT.CONFIG SET ON_TIMEOUT RETURN", b"only FAIL is supported"),
        ("CONFIG SET search-on-timeout return", b"supports only search-on-timeout fail"),
        ("FT.CONFIG SET DEFAULT_DIALECT 0", b"outside acceptable bounds"),
        ("FT.CONFIG SET TIMEOUT 1 2", b"wrong number of arguments"),
    ],
)
def test_a_refused_setting_changes_nothing(local, request_, error):
    before = run(local, "FT.CONFIG GET *")
    assert error in run(local, request_) and run(local, "FT.CONFIG GET *") == before


def test_a_change_needs_the_permission_of_config_set():
    node = SlowNode().other
    run(node, "ACL SETUSER default -@all +@search +acl")
    assert run(node, "FT.CONFIG SET TIMEOUT 5").startswith(b"NOPERM")
    assert run(node, "FT.CONFIG GET TIMEOUT") == [[b"TIMEOUT", b"30000"]]
    assert run(node, "ACL SETUSER default +config|set", "FT.CONFIG SET TIMEOUT 5") == b"OK"


@pytest.mark.parametrize("query", ["FT.SEARCH i * LIMIT 0 0", "FT.AGGREGATE i * LIMIT 0 0"])
def test_a_query_overrides_the_default_timeout(query):
    node = SlowNode()
    run(node.other, "FT.CONFIG SET TIMEOUT 1")
    assert run(node.client, "MULTI", query, f"{query} TIMEOUT 0", "EXEC") == [TIMED_OUT, [600]]


def test_the_limits_of_results_and_cursors(local):
    run(local, "FT.CREATE i SCHEMA n NUMERIC", *(f"HSET {n} n {n}" for n in range(9)))
    assert run(local, "FT.CONFIG SET MAXSEARCHRESULTS -1", "FT.SEARCH i * NOCONTENT LIMIT 8 2000000") == [
        9,
        b"8",
    ]
    run(local, "CONFIG SET search-max-aggregate-results 2 search-cursor-max-idle 400000")
    assert len(run(local, "FT.AGGREGATE i * LOAD 1 n")) == 1 + 2
    _, id_ = run(local, "FT.AGGREGATE i * LOAD 1 n WITHCURSOR COUNT 3 MAXIDLE 900000")
    local.now_ms += 350_000
    assert len(run(local, f"FT.CURSOR READ i {id_}")[0]) == 1 + 3
    local.now_ms += 450_000
    assert b"Cursor not found" in run(local, f"FT.CURSOR READ i {id_}")


@pytest.mark.parametrize("setting", ["MAXSEARCHRESULTS 1000000", "MAXSEARCHRESULTS 1", "TIMEOUT 5000"])
def test_a_client_cannot_pass_its_own_limits(local, setting):
    run(local, "FT.CREATE i SCHEMA n NUMERIC", f"FT.CONFIG SET {setting}")
    for before in ((), ("NOCONTENT",)):
        assert local.call("FT.SEARCH", "i", "*", *before, "_LIMITS", "9 1 9").startswith(b"Unknown argument")


def test_the_settings_of_the_entry_node_hold_on_all_shards():
    shards = Shards()
    entry, other, _ = shards.hosts
    run(entry, "FT.CONFIG SET DEFAULT_DIALECT 2", "FT.CONFIG SET MINPREFIX 4")
    for command in ("FT.SEARCH", "FT.AGGREGATE"):
        assert run(entry, f"{command} idx @n>=5 LIMIT 0 0") == [20]
        assert run(entry, f"{command} idx @n>=5 LIMIT 0 0 DIALECT 1").startswith(b"Syntax error")
        assert run(other, f"{command} idx @n>=5 LIMIT 0 0").startswith(b"Syntax error")
        assert [run(each, f"{command} idx @tag:{{do*}} LIMIT 0 0") for each in (entry, other)] == [[0], [25]]
    assert run(entry, "FT.EXPLAIN idx @n>=5") == b"NUMERIC {5.000000 <= @n <= inf}\n"
