from __future__ import annotations

import pytest

import starling.cluster.commands  # noqa: F401 - fills the table
from starling.cluster.session.acl.rules import apply, find_command
from starling.cluster.session.acl.selector import ANY, READ, WRITE, Denial, Reason, Selector, access_of


def make_selector(*rules: bytes) -> Selector:
    selector = Selector(all_channels=False)
    for rule in rules:
        apply(selector, rule)
    return selector


def denial(selector: Selector, request: str) -> Denial | None:
    argv = request.encode().split(b" ")
    spec = find_command(argv[0])
    assert spec is not None
    return selector.denial(spec, argv)


def test_key_spec_flags_map_to_read_and_write_access() -> None:
    assert access_of(("RW", "access", "update")) == ANY
    assert access_of(("RO", "access")) == READ
    assert access_of(("OW", "update")) == WRITE
    assert access_of(("RO",)) == 0


@pytest.mark.parametrize(
    ("request_line", "expected"),
    [
        ("get read:1", None),
        ("get write:1", Denial(Reason.KEY, 1)),
        ("set write:1 x", None),
        ("set write:1 x get", Denial(Reason.KEY, 1)),
        ("copy read:1 write:1", None),
        ("copy write:1 read:1", Denial(Reason.KEY, 1)),
        ("rename write:1 write:2", Denial(Reason.KEY, 1)),
        ("flushall", Denial(Reason.COMMAND, 0)),
        ("publish news x", None),
        ("publish talk x", Denial(Reason.CHANNEL, 1)),
        ("subscribe news talk", Denial(Reason.CHANNEL, 2)),
        ("psubscribe n*", None),
        ("psubscribe news", Denial(Reason.CHANNEL, 1)),
    ],
)
def test_requests_are_checked_for_commands_keys_and_channels(
    request_line: str, expected: Denial | None
) -> None:
    selector = make_selector(b"+@all", b"-flushall", b"%R~read:*", b"%W~write:*", b"&n*")
    assert denial(selector, request_line) == expected


def test_a_command_can_be_allowed_for_one_first_argument() -> None:
    selector = make_selector(b"+select|0", b"allkeys")
    assert denial(selector, "select 0") is None
    assert denial(selector, "select 1") == Denial(Reason.COMMAND, 0)


def test_a_copy_is_independent() -> None:
    selector = make_selector(b"+get", b"~a")
    other = selector.copy()
    apply(other, b"+set")
    apply(other, b"~b")
    assert denial(selector, "set a 1") == Denial(Reason.COMMAND, 0)
    assert denial(other, "set b 1") is None
    assert denial(selector, "get b") == Denial(Reason.KEY, 1)


@pytest.mark.parametrize(
    ("request_line", "position"),
    [
        ("georadius both 1 1 9 km store write store other", 9),
        ("georadius both 1 1 9 km storedist write storedist read", 9),
        ("georadiusbymember both m 9 km store write store read", 8),
        ("sort both store write store read", 5),
        ("migrate host 1  0 1 keys write keys both", 7),
        ("xreadgroup count 1 group streams c streams write >", 7),
        ("delex write ifeq guess", 1),
    ],
)
def test_repeated_or_misleading_keywords_cannot_bypass_key_permissions(
    request_line: str, position: int
) -> None:
    selector = make_selector(b"+@all", b"~both", b"~keys", b"%R~read", b"%W~write")
    assert denial(selector, request_line) == Denial(Reason.KEY, position)
