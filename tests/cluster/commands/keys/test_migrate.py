"""Tests how MIGRATE parses its arguments."""

from __future__ import annotations

import pytest

from starling.cluster.commands.keys.migrate import migrate_keys
from starling.cluster.server.host import Migration
from starling.cluster.session.session import Session
from starling.protocol.resp.types import LATER, ErrorReply
from tests.support.local import Local


class Migrating(Local):
    """A node that records migration requests instead of performing them."""

    def __init__(self) -> None:
        super().__init__()
        self.requests: list[Migration] = []
        setattr(self.host, "migrate", self._migrate)  # noqa: B010
        self.call("MSET", "k", "1", "l", "2", "KEYS", "3")

    def _migrate(self, session: Session, request: Migration) -> None:
        assert session is self.session
        self.requests.append(request)


def migration(**changes: object) -> Migration:
    plain: dict[str, object] = {
        "host": "10.0.0.2",
        "port": 6380,
        "database": 0,
        "timeout_ms": 1000,
        "keys": (b"k",),
        "copy": False,
        "source_database": 0,
        "replace": False,
        "user": None,
        "password": None,
    }
    return Migration(**(plain | changes))  # type: ignore[arg-type]


@pytest.mark.parametrize(
    ("args", "expected"),
    [
        ("k 0 1000", migration()),
        ("k 3 5", migration(database=3, timeout_ms=5)),
        ("k 0 0", migration()),
        ("k 0 -7", migration()),
        ("k 0 1000 copy REPLACE", migration(copy=True, replace=True)),
        ("k 0 1000 AUTH keys", migration(password=b"keys")),
        ("k 0 1000 AUTH2 u p COPY", migration(user=b"u", password=b"p", copy=True)),
        ("'' 0 1000 KEYS k nothing l k", migration(keys=(b"k", b"l"))),
        ("'' 0 1000 AUTH keys KEYS KEYS", migration(keys=(b"KEYS",), password=b"keys")),
    ],
)
def test_arguments_are_parsed_into_a_migration(args: str, expected: Migration) -> None:
    node = Migrating()
    assert node.call("MIGRATE", "10.0.0.2", "6380", *_split(args)) is LATER
    assert node.requests == [expected]


def _split(args: str) -> list[str]:
    return ["" if arg == "''" else arg for arg in args.split()]


@pytest.mark.parametrize(
    ("args", "error"),
    [
        ("k 0 x", b"ERR value is not an integer or out of range"),
        ("k x 0", b"ERR value is not an integer or out of range"),
        ("k 0 1000 AUTH", b"ERR syntax error"),
        ("k 0 1000 AUTH2 u", b"ERR syntax error"),
        ("k 0 1000 WHAT", b"ERR syntax error"),
        (
            "k 0 1000 KEYS k",
            b"ERR When using MIGRATE KEYS option, the key argument must be set to the empty string",
        ),
    ],
)
def test_invalid_arguments_are_rejected(args: str, error: bytes) -> None:
    node = Migrating()
    assert node.call("MIGRATE", "10.0.0.2", "6380", *_split(args)) == ErrorReply(error)
    assert node.requests == []


def test_missing_keys_return_nokey() -> None:
    node = Migrating()
    assert node.call("MIGRATE", "h", "1", "none", "0", "10") == b"NOKEY"
    assert node.call("MIGRATE", "h", "1", "", "0", "10", "KEYS", "none") == b"NOKEY"
    assert node.requests == []


def test_migrate_is_rejected_in_a_transaction() -> None:
    node = Migrating()
    node.call("MULTI")
    node.call("MIGRATE", "h", "1", "k", "0", "10")
    assert node.call("EXEC") == [ErrorReply(b"ERR MIGRATE is not allowed in transactions")]
    assert node.requests == []


@pytest.mark.parametrize(
    ("request_line", "keys"),
    [
        ("MIGRATE h 1 k 0 10", [3]),
        ("MIGRATE h 1 '' 0 10 COPY KEYS a b", [8, 9]),
        ("MIGRATE h 1 '' 0 10 AUTH keys KEYS a", [9]),
        ("MIGRATE h 1 '' 0 10 AUTH2 keys keys KEYS a", [10]),
        ("MIGRATE h 1 '' 0 10", [3]),
        ("MIGRATE h 1 k 0 10 KEYS a", []),
        ("MIGRATE h", []),
    ],
)
def test_key_indexes(request_line: str, keys: list[int]) -> None:
    assert migrate_keys([arg.encode() for arg in _split(request_line)]) == keys
