"""Tests HGETDEL, HGETEX and HSETEX.

The parity tests use Redis 7.0, which lacks these commands. The expected results come from
https://redis.io/docs/latest/commands/hsetex/ and related pages.
"""

from __future__ import annotations

import pytest

from starling.protocol.resp.types import ErrorReply, Reply
from tests.cluster.commands.preparing import prepared
from tests.support.local import NOW_MS, Local

EXPIRES_AT = str(NOW_MS + 10_000)


def run(local: Local, text: str) -> Reply:
    local.written.clear()
    local.events.clear()
    return local.call(*text.split())


def effects(local: Local) -> tuple[str, str]:
    """Returns the propagated commands and the keyspace events, each joined into one string."""
    commands = [b" ".join(argv).decode() for argv in local.written if argv[0] not in (b"MULTI", b"EXEC")]
    return "; ".join(commands), b" ".join(event for _, event, _ in local.events).decode()


@pytest.fixture
def local() -> Local:
    return prepared("HSET h a 1 b 2 c 3")


@pytest.mark.parametrize(
    ("command", "reply", "commands", "events"),
    [
        ("HGETDEL h FIELDS 3 a none a", [b"1", None, None], "HDEL h a", "hdel"),
        ("HGETDEL h FIELDS 3 a b c", [b"1", b"2", b"3"], "HDEL h a b c", "hdel del"),
        ("HGETDEL h FIELDS 1 none", [None], "", ""),
        ("HGETDEL none FIELDS 2 a b", [None, None], "", ""),
        ("HGETEX h FIELDS 2 a none", [b"1", None], "", ""),
        ("HGETEX h EX 10 FIELDS 2 a none", [b"1", None], f"HPEXPIREAT h {EXPIRES_AT} FIELDS 1 a", "hexpire"),
        ("HGETEX h pxat 1 FIELDS 1 a", [b"1"], "HDEL h a", "hdel"),
        ("HGETEX h pxat 1 FIELDS 2 a a", [b"1", None], "HDEL h a", "hdel"),
        ("HGETEX h PX 0 FIELDS 3 a b c", [b"1", b"2", b"3"], "HDEL h a b c", "hdel del"),
        ("HGETEX h PERSIST FIELDS 1 a", [b"1"], "", ""),
        ("HGETEX none EX 10 FIELDS 1 a", [None], "", ""),
        ("HSETEX h FIELDS 2 a 5 d 6", 1, "HSET h a 5 d 6", "hset"),
        (
            "HSETEX n PX 10000 FIELDS 1 a 5",
            1,
            f"HSET n a 5; HPEXPIREAT n {EXPIRES_AT} FIELDS 1 a",
            "hset hexpire",
        ),
        ("HSETEX n PX 0 FIELDS 1 a 5", 1, "HSET n a 5; HDEL n a", "hset hdel del"),
        ("HSETEX h FNX EX 10 FIELDS 2 d 1 a 1", 0, "", ""),
        ("HSETEX h EX 10 fxx FIELDS 2 a 1 d 1", 0, "", ""),
        ("HSETEX none FXX FIELDS 1 a 1", 0, "", ""),
    ],
)
def test_replies_propagation_and_events(
    local: Local, command: str, reply: Reply, commands: str, events: str
) -> None:
    assert run(local, command) == reply
    assert effects(local) == (commands, events)


def test_keepttl_keeps_field_expiry_and_persist_clears_it(local: Local) -> None:
    run(local, "HSETEX h EX 10 FIELDS 2 a 1 b 2")
    assert run(local, "HSETEX h KEEPTTL FIELDS 2 a 5 d 6") == 1
    assert effects(local) == (f"HSET h a 5 d 6; HPEXPIREAT h {EXPIRES_AT} FIELDS 1 a", "hset")
    assert run(local, "HPTTL h FIELDS 3 a b d") == [10_000, 10_000, -1]
    assert run(local, "HGETEX h PERSIST FIELDS 2 a d") == [b"5", b"6"]
    assert effects(local) == ("HPERSIST h FIELDS 1 a", "hpersist")
    run(local, "HSETEX h FIELDS 1 b 7")
    assert run(local, "HPTTL h FIELDS 2 a b") == [-1, -1]


def test_an_expired_field_counts_as_missing(local: Local) -> None:
    run(local, "HSETEX h PX 5 FIELDS 1 a 1")
    local.now_ms += 10
    assert run(local, "HSETEX h FXX FIELDS 1 a 2") == 0
    assert run(local, "HGETDEL h FIELDS 2 a b") == [None, b"2"]


ARITY = "wrong number of arguments for 'hsetex' command"
TIMES = "Only one of EX, PX, EXAT, PXAT or KEEPTTL arguments can be specified"
CONDITIONS = "Only one of FXX or FNX arguments can be specified"


@pytest.mark.parametrize(
    ("command", "error"),
    [
        (
            "HGETEX h PERSIST 1 FIELDS 1 a",
            "Mandatory argument FIELDS is missing or not at the right position",
        ),
        ("HGETEX h PXAT 1 1", "Mandatory argument FIELDS is missing or not at the right position"),
        ("HGETEX h FIELDS 2 a", "The `numfields` parameter must match the number of arguments"),
        ("HGETEX h FIELDS 0 a", "Number of fields must be a positive integer"),
        ("HGETEX h PX -1 FIELDS 1 a", "invalid expire time, must be >= 0"),
        (f"HGETEX h EX {1 << 48} FIELDS 1 a", "invalid expire time in 'hgetex' command"),
        ("HGETDEL h EX 1 a", "Mandatory argument FIELDS is missing or not at the right position"),
        ("HSETEX h FIELDS 2 a b c", ARITY),
        ("HSETEX h FIELDS 1 a b unknown", ARITY),
        ("HSETEX h FNX EX 1 FIELDS", ARITY),
        ("HSETEX h FNX EX 1 KEEPTTL", TIMES),
        ("HSETEX h gt FIELDS 1 a b", "unknown argument: gt"),
        ("HSETEX h fxx fxx FIELDS 1 a b", CONDITIONS),
        ("HSETEX h fnx fxx FIELDS 1 a b", CONDITIONS),
        ("HSETEX h EX 1 KEEPTTL FIELDS 1 a b", TIMES),
        ("HSETEX h ex fields 1 a b", "value is not an integer or out of range"),
        ("HSETEX h FIELDS 0 a b", "invalid number of fields"),
        ("HSETEX h FIELDS x a b", "invalid number of fields"),
        ("HSETEX h FNX EX 1 FXX", CONDITIONS),
        ("HSETEX h FNX EX 10 11", "unknown argument: 11"),
        ("HSETEX h KEEPTTL FNX FXX FNX", CONDITIONS),
    ],
)
def test_invalid_arguments_are_rejected(local: Local, command: str, error: str) -> None:
    assert run(local, command) == ErrorReply(f"ERR {error}".encode())
    assert effects(local) == ("", "")


def test_duplicate_options_are_reported_before_missing_fields(local: Local) -> None:
    assert run(local, "HSETEX h FNX EX 1 EX") == ErrorReply(f"ERR {TIMES}".encode())
    assert run(local, "HSETEX h EX 1 FNX FNX") == ErrorReply(f"ERR {CONDITIONS}".encode())


def test_wrong_type_is_rejected(local: Local) -> None:
    local.call("SET", "s", "1")
    for command in ("HGETDEL s FIELDS 1 a", "HGETEX s FIELDS 1 a", "HSETEX s FIELDS 1 a 1"):
        reply = run(local, command)
        assert isinstance(reply, ErrorReply)
        assert reply.startswith(b"WRONGTYPE")


def test_options_may_follow_the_fields(local: Local) -> None:
    assert run(local, "HSETEX h FIELDS 1 a FIELDS EX 10 FXX") == 1
    assert effects(local)[0] == f"HSET h a FIELDS; HPEXPIREAT h {EXPIRES_AT} FIELDS 1 a"
    assert run(local, "HEXPIRE h 20 FIELDS 2 a b NX") == [0, 1]
    assert run(local, "HGETEX h FIELDS 1 a PERSIST") == [b"FIELDS"]
    assert effects(local)[0] == "HPERSIST h FIELDS 1 a"


def test_hsetex_nx_and_xx_test_the_key(local: Local) -> None:
    assert [run(local, f"HSETEX h {option} FIELDS 1 new 1") for option in ("NX", "XX")] == [0, 1]
    assert [run(local, f"HSETEX other {option} FIELDS 1 a 1") for option in ("XX", "NX")] == [0, 1]
