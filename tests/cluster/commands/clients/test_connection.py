from __future__ import annotations

import pytest

from starling.cluster.spec.options import ServerOptions
from starling.protocol.resp.types import LATER, OK, Verbatim
from tests.support.engine_harness import Client, EngineHarness
from tests.support.fast_path import takes_fast_path


def text(reply: object) -> str:
    assert isinstance(reply, Verbatim)
    return reply.text.decode()


def test_hello_reports_server_details_and_switches_protocol(harness: EngineHarness) -> None:
    reply = harness.call("HELLO", 3, "SETNAME", "me")
    assert isinstance(reply, dict)
    assert (reply[b"proto"], reply[b"mode"], reply[b"role"]) == (3, b"standalone", b"master")
    assert harness.call("CLIENT", "GETNAME") == b"me"
    assert harness.client.raw("GET", "k") == b"_\r\n"


def test_hello_with_a_password() -> None:
    options = ServerOptions()
    options.requirepass = "secret"
    harness = EngineHarness(options)
    assert harness.client.raw("HELLO", 3).startswith(b"-NOAUTH HELLO must be called with the client already")
    assert isinstance(harness.call("HELLO", 3, "AUTH", "default", "secret"), dict)
    assert harness.call("PING") == b"PONG"


def test_failed_hello_changes_nothing(harness: EngineHarness) -> None:
    assert harness.call("HELLO", 3, "SETNAME", "a b") == (
        b"ERR Client names cannot contain spaces, newlines or special characters."
    )
    assert harness.client.session.protocol == 2


def test_reset_restores_the_initial_connection_state(harness: EngineHarness) -> None:
    for argv in (("HELLO", 3, "SETNAME", "x"), ("SELECT", 3), ("WATCH", "k"), ("SUBSCRIBE", "c"), ("MULTI",)):
        harness.call(*argv)
    assert harness.call("RESET") == b"RESET"
    session = harness.client.session
    assert (session.protocol, session.name, session.database, session.queue) == (2, b"", 0, None)
    assert (session.channels, session.watched, takes_fast_path(session.context.server, session)) == (
        set(),
        {},
        True,
    )
    harness.call("SET", "k", "v")
    assert len(harness.server.databases[0]) == 1


def test_quit_replies_before_closing(harness: EngineHarness) -> None:
    assert harness.call("QUIT") == OK
    assert harness.client.session.close_after_reply


def test_client_list_and_its_filters(harness: EngineHarness) -> None:
    other = Client(harness)
    other.call("CLIENT", "SETNAME", "worker")
    other.call("MULTI")
    lines = text(harness.call("CLIENT", "LIST")).splitlines()
    assert len(lines) == 2
    fields = dict(field.split("=", 1) for field in lines[1].split(" "))
    assert (fields["id"], fields["name"], fields["flags"], fields["multi"]) == ("2", "worker", "x", "0")
    assert fields["cmd"] == "multi"
    assert text(harness.call("CLIENT", "LIST", "ID", 2, 99)) == lines[1] + "\n"
    assert text(harness.call("CLIENT", "LIST", "TYPE", "replica")) == ""
    assert harness.call("CLIENT", "SETINFO", "lib-name", "redis-py") == OK
    assert "lib-name=redis-py" in text(harness.call("CLIENT", "INFO"))


@pytest.mark.parametrize(
    ("args", "killed"),
    [
        (("ID", "2"), 1),
        (("ID", "1"), 0),
        (("ID", "1", "SKIPME", "no"), 1),
        (("TYPE", "normal"), 1),
        (("TYPE", "normal", "SKIPME", "no"), 2),
        (("TYPE", "pubsub"), 0),
        (("USER", "default", "ADDR", "127.0.0.1:5000"), 1),
        (("LADDR", "1.1.1.1:1"), 0),
    ],
)
def test_client_kill(args: tuple[str, ...], killed: int, harness: EngineHarness) -> None:
    other = Client(harness)
    assert harness.call("CLIENT", "KILL", *args) == killed
    me = harness.client
    assert other.closed + me.closed + me.session.close_after_reply == killed
    assert not me.closed


def test_client_pause_postpones_commands_until_unpaused(harness: EngineHarness) -> None:
    other = Client(harness)
    harness.call("CLIENT", "PAUSE", 100000)
    assert other.call("PING") is LATER
    harness.server.unpause("client")
    harness.engine.tick()
    assert other.got == [b"PONG"]


def test_publish_reaches_subscribers_as_pushes(harness: EngineHarness) -> None:
    listener = Client(harness)
    listener.call("HELLO", 3)
    assert listener.raw("SUBSCRIBE", "c") == b">3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n"
    listener.call("PSUBSCRIBE", "*")
    listener.got.clear()
    assert harness.call("PUBLISH", "c", "m") == 2
    assert listener.got == [[b"message", b"c", b"m"], [b"pmessage", b"*", b"c", b"m"]]
    assert harness.call("PUBSUB", "NUMSUB", "c", "d") == [b"c", 1, b"d", 0]
    assert harness.call("PUBSUB", "CHANNELS", "x*") == []
    assert harness.call("PUBSUB", "NUMPAT") == 1
    harness.engine.close(listener.session)
    assert harness.call("PUBLISH", "c", "m") == 0
