"""The writes that RedisJSON 2.8 gets wrong, and what a write does beyond its document.
tests/parity/test_json.py has the others.
"""

import pytest

from starling.cluster.session.session import Kind
from starling.protocol.resp.types import OK


@pytest.mark.parametrize(
    ("before", "request_", "after", "propagated"),
    [
        ('{"a":1,"b":2}', "NUMINCRBY|k|$.*|1", '{"a":2,"b":3}', ["NUMINCRBY k $.* 1"]),
        ('{"a":1,"b":2}', "NUMINCRBY|k|$[?(@>1)]|1", '{"a":1,"b":3}', ['NUMINCRBY k $["b"] 1']),
        ('{"a":1,"ab":2}', "DEL|k|$.*", "{}", ['DEL k $["a"]', 'DEL k $["ab"]']),
        ("[1,2,3]", "DEL|k|$[0,2,0]", "[2]", ["DEL k $[2]", "DEL k $[0]"]),
        ("{}", r'SET|k|$["a\"b"]|1', r'{"a\"b":1}', ["SET k $['a\"b'] 1"]),
        ("{}", "MSET|k|$[' a']|1|k|$[' b']|2", '{" a":1," b":2}', ['SET k $ {" a":1," b":2}']),
        ('{"a":1}', 'SET|k|$[" a"]|2', '{"a":1," a":2}', ['SET k $ {"a":1," a":2}']),
        ('["1","d"]', r'DEL|k|$[?(@=~"\\d")]', '["d"]', ["DEL k $[0]"]),
        ('{"a":{"a":1}}', "SET|k|$..a|[]", '{"a":[]}', ['SET k $["a"] []']),
        ('{"a":1}', "MSET|k|$|[]|k|$.a|2", "[]", ["SET k $ []"]),
        ("[4]", "NUMPOWBY|k|$[0]|0.5", "[2.0]", ["SET k $[0] 2.0"]),
        ("[[1],[2,3]]", "DEL|k|$[*][-2]", "[[1],[3]]", ["DEL k $[1][0]"]),
        ("[1,2,3]", "NUMINCRBY|k|$[-9,-1]|1", "[1,2,4]", ["NUMINCRBY k $[2] 1"]),
        ("[1,2,3]", "DEL|k|$[-3]", "[2,3]", ["DEL k $[-3]"]),
        ("[1,2]", "ARRPOP|k|FORMAT|EXPAND|$|0", "[2]", ["ARRPOP k $ 0"]),
    ],
)
def test_replicas_get_commands_that_every_version_applies_alike(local, before, request_, after, propagated):
    local.session.protocol = 3
    local.call("JSON.SET", "k", "$", before)
    local.written.clear()
    local.call(*f"JSON.{request_}".split("|"))
    assert local.call("JSON.GET", "k") == after.encode()
    assert [b" ".join(argv)[5:].decode() for argv in local.written if len(argv) > 2] == propagated


@pytest.mark.parametrize("path", ["$[-10]", "$[-4]", "[-4]", ".[-4]", "$[-4,-5]", "$..[-4]", "$[?(@[-4])]"])
@pytest.mark.parametrize("first", ["[1]", "1", '"a"', "true", '{"a":1}'])
def test_an_index_before_the_start_is_like_one_after_the_end(local, path, first):
    local.call("JSON.SET", "k", "$", text := f"[{first},2,3]".encode())
    local.written.clear()
    requests = (
        "GET, TYPE, RESP, STRLEN, ARRLEN, OBJKEYS, DEL, FORGET, CLEAR, TOGGLE, SET 0, SET 0 XX, "
        "MSET 0, MERGE 0, "
        'NUMINCRBY 1, NUMMULTBY 2, STRAPPEND "b", ARRAPPEND 0, ARRINSERT 0 0, ARRPOP, ARRTRIM 1 1, ARRINDEX 1'
    )
    for name, *args in map(str.split, requests.split(", ")):
        before, after = (
            local.raw(f"JSON.{name}", "k", each, *args) for each in (path, path.replace("-", ""))
        )
        assert before.replace(b"[-", b"[").replace(b",-", b",") == after, name
    assert (local.call("JSON.GET", "k"), local.written) == (text, [])


@pytest.mark.no_shadow("the writes of a primary are passed on by its link")
def test_an_index_before_the_start_is_replayed_as_it_ran(local):
    local.session.kind = Kind.PRIMARY
    local.call("JSON.SET", "k", "$", "[1,2,3]")
    assert local.call("JSON.DEL", "k", "$[-10]") == 1
    assert local.call("JSON.GET", "k") == b"[2,3]"


def test_many_changes_are_propagated_as_the_document(local):
    local.call("JSON.SET", "k", "$", str([*range(300)]))
    assert local.call("JSON.DEL", "k", "$[?(@>0)]") == 299
    assert local.written[-1] == [b"JSON.SET", b"k", b"$", b"[0]"]


@pytest.mark.no_shadow("the writes of a primary are passed on by its link")
def test_what_a_primary_has_executed_is_beyond_the_limits(local):
    local.session.kind = Kind.PRIMARY
    assert local.call("JSON.SET", "k", "$", f"[{2**63 - 1},{'[' * 200}{']' * 200}]") == OK
    assert local.call("JSON.NUMINCRBY", "k", "[0]", 1) == b"%d" % -(2**63)
    assert local.call("JSON.DEL", "k", f"$[0{' ' * 70_000}]") == 1


def test_replacing_the_root_keeps_the_ttl(local):
    local.call("JSON.SET", "k", "$", "1")
    local.call("EXPIRE", "k", 50)
    local.call("JSON.SET", "k", "$", "2")
    local.call("JSON.MSET", "k", "$", "3")
    assert local.call("TTL", "k") == 50


def test_only_a_change_is_reported(local):
    for request in (
        'SET k $ {"a":[]}',
        "SET k $.a 1 NX",
        "ARRPOP k $.a",
        "CLEAR k $.a",
        "DEL k $.b",
        "FORGET k",
    ):
        local.call(*f"JSON.{request}".split())
    assert local.events == [(b"k", b"json.set", 1), (b"k", b"json.del", 1)]


def test_a_script_changes_a_document(local):
    script = (
        "redis.call('JSON.SET', KEYS[1], '$', cjson.encode({a = 1})) return redis.call('JSON.RESP', KEYS[1])"
    )
    assert local.call("EVAL", script, 1, "k") == [b"{", b"a", 1]


def test_debug_memory_reports_the_size_of_the_text(local):
    local.call("JSON.SET", "k", "$", '[1, "abc"]')
    replies = [
        local.call("JSON.DEBUG", "MEMORY", key, path) for key in ("k", "none") for path in (".", "$[*]")
    ]
    assert replies == [9, [1, 5], 0, []]
