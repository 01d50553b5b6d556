"""Bad input gets an error at once, and changes nothing."""

import os

import pytest

from starling.protocol.resp.types import OK, ErrorReply
from tests.support.json_requests import KEYS, JsonRequests

RUNS = int(os.environ.get("STARLING_JSON_RUNS", "600"))


def nested(depth):
    return "[" * depth + "]" * depth


@pytest.mark.slow
@pytest.mark.parametrize(
    "path", ["$" + "..*" * 40, "$" + "[0,0]" * 60, "$" + "..[?@" * 30 + "]" * 30], ids=range(3)
)
def test_no_path_takes_exponential_time(local, path):
    local.call("JSON.SET", "k", "$", nested(64))
    assert b"visits too many values" in local.call("JSON.GET", "k", path)


@pytest.mark.parametrize(
    ("path", "error"),
    [
        ("$" + ".a" * 40_000, b"longer than 65536 bytes"),
        ("$[?" + "(" * 20_000, b"nests more than 32"),
        ("$" + "[?@" * 20_000, b"nests more than 32"),
        ("$[?" + "||".join(f"@=~'{number}'" for number in range(65)) + "]", b"more than 64 regular"),
        (b"$['\xff']", b"Couldn't parse as UTF-8"),
        (
            "$.a[0",
            b'Error occurred on position 4, "$.a[ ---->>>> 0", expected one of the following: [\'start:',
        ),
        ("a.", b"position 4, \"$.a. <<<<----\", expected one of the following: <string>, '*'."),
    ],
    ids=range(7),
)
def test_invalid_paths(local, path, error):
    local.call("JSON.SET", "k", "$", '["a"]')
    assert error in local.call("JSON.DEL", "k", path)


def test_a_regular_expression_does_not_backtrack(local):
    local.call("JSON.SET", "k", "$", f'["{"a" * 5000}!","aa"]')
    assert local.call("JSON.GET", "k", "$[?(@=~'^(a+)+$')]") == b'["aa"]'
    assert local.call("JSON.GET", "k", f"$[?(@=~'{'(' * 2000}a{')' * 2000}')]") == b"[]"


def test_huge_numbers_in_paths(local):
    local.call("JSON.SET", "k", "$", "[1,2]")
    huge = "9" * 5000
    paths = (f"$[{huge}]", f"$[-{huge}:{huge}:{huge}]", f"$[?(@<{huge})]")
    assert [local.call("JSON.GET", "k", path) for path in paths] == [b"[]", b"[1]", b"[1,2]"]


@pytest.mark.parametrize(("name", "room"), [("SET", 28), ("MSET", 28), ("MERGE", 28), ("ARRAPPEND", 27)])
def test_writes_cannot_add_up_to_a_deeper_document(local, name, room):
    local.call("JSON.SET", "k", "$", nested(100))
    assert (
        local.call(f"JSON.{name}", "k", "$" + "[0]" * 99, nested(room + 1)) == b"ERR recursion limit exceeded"
    )
    local.call(f"JSON.{name}", "k", "$" + "[0]" * 99, nested(room))
    assert local.call("JSON.GET", "k") == nested(127).encode()


def test_a_short_request_cannot_ask_for_gigabytes(local):
    large, repeated = f'"{"x" * 1_000_000}"', "$[0" + ",0" * 600 + "]"
    local.call("JSON.SET", "k", "$", f"[{large}]")
    for name in ("GET", "MGET", "RESP"):
        assert local.call(f"JSON.{name}", "k", repeated) == b"ERR the JSON reply would exceed 512 MB"
    for name in ("SET", "MSET", "MERGE", "STRAPPEND"):
        assert (
            local.call(f"JSON.{name}", "k", repeated, large) == b"ERR the JSON document would exceed 512 MB"
        )


@pytest.mark.parametrize(
    ("request_", "error"),
    [
        ("NUMINCRBY k $[*] 9223372036854775806", b"ERR numeric overflow"),
        ("NUMINCRBY k $[0,0] 9223372036854775806", b"ERR numeric overflow"),
        ("NUMPOWBY k $[*] 9223372036854775807", b"ERR numeric overflow"),
        ("NUMMULTBY k $[*] 1e308", b"ERR result is not a number"),
        ("ARRINSERT k $[*] 1 0", b"ERR index out of bounds"),
        ("MSET k $[0] 5 k $[9] 5", b"ERR array index out of range"),
    ],
)
def test_an_error_at_a_later_match_changes_nothing(local, request_, error):
    local.call("JSON.SET", "k", "$", "[1,2,[3],[]]")
    assert local.call(*f"JSON.{request_}".split()) == error
    assert local.call("JSON.GET", "k") == b"[1,2,[3],[]]"


@pytest.mark.slow
def test_damaged_requests_leave_valid_documents(local):
    requests, errors = JsonRequests(3), 0
    for _ in range(3 * RUNS):
        argv, before = requests.request(), local.call("JSON.MGET", *KEYS, ".")
        while len(argv) > 2 and requests.chance(0.4):
            at = requests.randrange(2, len(argv))
            argv[at] = requests.damaged(argv[at].decode("latin-1")).encode("latin-1")
        local.session.protocol = requests.choice((2, 3))
        reply, after = local.call(*argv), local.call("JSON.MGET", *KEYS, ".")
        if isinstance(reply, ErrorReply):
            assert after == before and b"\n" not in reply and b"internal" not in reply.lower(), argv
            errors += 1
        for text in {*after} - {None, *before}:
            assert (local.call("JSON.SET", "copy", "$", text), local.call("JSON.GET", "copy")) == (
                OK,
                text,
            ), argv
    assert RUNS / 2 < errors < 2 * RUNS


@pytest.mark.slow
def test_a_filter_may_list_many_alternatives(local):
    local.call("JSON.SET", "k", "$", str([1] * 1000 + [-1]))
    assert (
        local.call("JSON.GET", "k", "$[?" + "||".join(f"@==-{each}" for each in range(250)) + "]") == b"[-1]"
    )


def test_repeated_matches_hold_bounded_memory(local):
    repeats = "[0" + ",0" * 99 + "]"
    local.call("JSON.SET", "k", "$", f'[["{"x" * 1000}"]]')
    assert b"visits too many values" in local.call("JSON.TYPE", "k", f"${repeats}{repeats}")
    local.call("JSON.SET", "k", "$", f'[["{"x" * 1_000_000}"]]')
    assert b"would exceed 512 MB" in local.call("JSON.STRAPPEND", "k", f"${repeats}{repeats}", '"a"')
