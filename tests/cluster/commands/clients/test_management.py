"""The twin of cluster/commands/client.py."""

from __future__ import annotations

import pytest

from starling.protocol.resp.types import OK, ErrorReply, Verbatim
from tests.support.engine_harness import Client, EngineHarness


@pytest.fixture
def harness() -> EngineHarness:
    return EngineHarness()


def _fields(harness: EngineHarness) -> dict[str, str]:
    reply = harness.call("CLIENT", "INFO")
    assert isinstance(reply, Verbatim)
    return dict(word.split("=", 1) for word in reply.text.decode().split())


def test_names(harness: EngineHarness) -> None:
    assert harness.call("CLIENT", "GETNAME") is None
    assert harness.call("CLIENT", "SETNAME", "me") == OK
    assert (harness.call("CLIENT", "GETNAME"), _fields(harness)["name"]) == (b"me", "me")
    refusal = harness.call("CLIENT", "SETNAME", "a b")
    assert refusal == b"ERR Client names cannot contain spaces, newlines or special characters."
    assert harness.call("CLIENT", "GETNAME") == b"me"


def test_a_library_is_shown_once_it_has_told(harness: EngineHarness) -> None:
    assert "lib-name" not in _fields(harness)
    assert harness.call("CLIENT", "SETINFO", "lib-name", "redis-py") == OK
    assert (_fields(harness)["lib-name"], _fields(harness)["lib-ver"]) == ("redis-py", "")
    assert isinstance(harness.call("CLIENT", "SETINFO", "nosuch", "x"), ErrorReply)


def test_the_line_follows_the_client(harness: EngineHarness) -> None:
    fields = _fields(harness)
    assert (fields["flags"], fields["db"], fields["multi"], fields["cmd"]) == ("N", "0", "-1", "client|info")
    harness.call("SELECT", "2")
    harness.call("CLIENT", "NO-EVICT", "on")
    harness.clock.now_ms += 5000
    fields = _fields(harness)
    assert (fields["flags"], fields["db"], fields["age"], fields["idle"]) == ("e", "2", "5", "0")


@pytest.mark.parametrize(
    ("words", "error"),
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
def test_refusals(harness: EngineHarness, words: tuple[str, ...], error: bytes) -> None:
    refusal = harness.call("CLIENT", *words)
    assert isinstance(refusal, ErrorReply)
    assert refusal == error


def test_filters_of_kill_must_all_hold(harness: EngineHarness) -> None:
    other = Client(harness)
    own, id_ = str(harness.client.session.id), str(other.session.id)
    assert harness.call("CLIENT", "KILL", "ID", id_, "TYPE", "pubsub") == 0
    assert harness.call("CLIENT", "KILL", "ID", own) == 0, "nobody kills himself unless he says so"
    assert harness.call("CLIENT", "KILL", "ID", id_, "TYPE", "normal") == 1
    assert (other.closed, harness.client.closed) == (True, False)


def test_unblocking_who_does_not_wait(harness: EngineHarness) -> None:
    assert harness.call("CLIENT", "UNBLOCK", str(harness.client.session.id)) == 0
    assert harness.call("CLIENT", "UNBLOCK", "99") == 0
