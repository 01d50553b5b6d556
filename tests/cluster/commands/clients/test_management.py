"""Tests the CLIENT subcommands that name, list, kill and unblock connections."""

from __future__ import annotations

import pytest

from starling.protocol.resp.types import OK, ErrorReply, Verbatim
from tests.support.engine_harness import Client, EngineHarness


def _fields(harness: EngineHarness) -> dict[str, str]:
    reply = harness.call("CLIENT", "INFO")
    assert isinstance(reply, Verbatim)
    return dict(field.split("=", 1) for field in reply.text.decode().split())


def test_setname_and_getname(harness: EngineHarness) -> None:
    assert harness.call("CLIENT", "GETNAME") is None
    assert harness.call("CLIENT", "SETNAME", "me") == OK
    assert (harness.call("CLIENT", "GETNAME"), _fields(harness)["name"]) == (b"me", "me")
    error_reply = harness.call("CLIENT", "SETNAME", "a b")
    assert error_reply == b"ERR Client names cannot contain spaces, newlines or special characters."
    assert harness.call("CLIENT", "GETNAME") == b"me"


def test_client_info_shows_the_library_after_setinfo(harness: EngineHarness) -> None:
    assert _fields(harness)["lib-name"] == ""
    assert harness.call("CLIENT", "SETINFO", "lib-name", "redis-py") == OK
    assert (_fields(harness)["lib-name"], _fields(harness)["lib-ver"]) == ("redis-py", "")
    assert isinstance(harness.call("CLIENT", "SETINFO", "nosuch", "x"), ErrorReply)


def test_client_info_reflects_the_connection_state(harness: EngineHarness) -> None:
    fields = _fields(harness)
    assert (fields["flags"], fields["db"], fields["multi"], fields["cmd"]) == ("N", "0", "-1", "client|info")
    harness.call("SELECT", "2")
    harness.call("CLIENT", "NO-EVICT", "on")
    harness.clock.now_ms += 5000
    fields = _fields(harness)
    assert (fields["flags"], fields["db"], fields["age"], fields["idle"]) == ("e", "2", "5", "0")


@pytest.mark.parametrize(
    ("args", "error"),
    [
        (("LIST", "TYPE", "nosuch"), b"ERR Unknown client type 'nosuch'"),
        (("LIST", "ID", "x"), b"ERR Invalid client ID"),
        (("KILL", "ID", "0"), b"ERR client-id should be greater than 0"),
        (("KILL", "1.2.3.4:5"), b"ERR No such client"),
        (("KILL", "USER", "nosuch"), b"ERR No such user 'nosuch'"),
        (("KILL", "SKIPME", "maybe"), b"ERR syntax error"),
        (("PAUSE", "-1"), b"ERR timeout is negative"),
        (("PAUSE", "1", "SOME"), b"ERR CLIENT PAUSE mode must be WRITE or ALL"),
        (("UNBLOCK", "1", "WHY"), b"ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR"),
        (("REPLY", "maybe"), b"ERR syntax error"),
    ],
)
def test_invalid_arguments_are_rejected(harness: EngineHarness, args: tuple[str, ...], error: bytes) -> None:
    error_reply = harness.call("CLIENT", *args)
    assert isinstance(error_reply, ErrorReply)
    assert error_reply == error


def test_client_kill_requires_all_filters_to_match(harness: EngineHarness) -> None:
    other = Client(harness)
    own, id_ = str(harness.client.session.id), str(other.session.id)
    assert harness.call("CLIENT", "KILL", "ID", id_, "TYPE", "pubsub") == 0
    assert harness.call("CLIENT", "KILL", "ID", own) == 0, "SKIPME defaults to yes"
    assert harness.call("CLIENT", "KILL", "ID", id_, "TYPE", "normal") == 1
    assert (other.closed, harness.client.closed) == (True, False)


def test_unblocking_a_client_that_is_not_blocked_returns_zero(harness: EngineHarness) -> None:
    assert harness.call("CLIENT", "UNBLOCK", str(harness.client.session.id)) == 0
    assert harness.call("CLIENT", "UNBLOCK", "99") == 0
