"""Tests the shared error replies and their helpers."""

from __future__ import annotations

import pytest

from starling.cluster.spec import errors
from starling.cluster.spec.errors import CommandError, c_string
from starling.protocol.resp.types import ErrorReply

TEXTS = [text for name, text in vars(errors).items() if name.isupper() and isinstance(text, str)]


@pytest.mark.parametrize("given", ["ERR caf\u00e9", "ERR caf\u00e9".encode()])
def test_command_error_encodes_its_reply(given: str | bytes) -> None:
    reply = CommandError(given).reply
    assert type(reply) is ErrorReply
    assert reply == "ERR caf\u00e9".encode()


@pytest.mark.parametrize("text", TEXTS)
def test_error_replies_start_with_a_code_and_have_one_line(text: str) -> None:
    code, _, rest = text.partition(" ")
    assert code.isupper()
    assert rest
    assert "\n" not in text


def test_a_quoted_argument_ends_at_nul_or_the_limit() -> None:
    assert c_string(b"a\0b") == b"a"
    assert c_string(b"abc\0d", 2) == b"ab"
