from __future__ import annotations

import pytest

from starling.protocol.resp.types import ErrorReply
from tests.support.engine_harness import EngineHarness


@pytest.mark.parametrize(
    ("argv", "reply"),
    [
        (("foo",), b"ERR unknown command 'foo', with args beginning with: "),
        (("foo", "a", "b c"), b"ERR unknown command 'foo', with args beginning with: 'a' 'b c' "),
        (
            ("foo", "a" * 200, "b"),
            b"ERR unknown command 'foo', with args beginning with: '%b' " % (b"a" * 128),
        ),
        (("f\0oo",), b"ERR unknown command 'f', with args beginning with: "),
        (("",), b"ERR unknown command '', with args beginning with: "),
        (("config", "x"), b"ERR unknown subcommand 'x'. Try CONFIG HELP."),
    ],
)
def test_unknown_commands_get_redis_error_messages(argv: tuple[str, ...], reply: bytes) -> None:
    error = EngineHarness().call(*argv)
    assert isinstance(error, ErrorReply)
    assert error == reply


@pytest.mark.parametrize("name", ["POST", "Host:"])
def test_an_http_request_closes_the_connection(name: str, harness: EngineHarness) -> None:
    assert isinstance(harness.call(name, "/", "HTTP/1.1"), ErrorReply)
    assert harness.client.session.close_after_reply
