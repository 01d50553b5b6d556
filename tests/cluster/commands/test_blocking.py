"""Tests timeout parsing and the behaviour shared by all blocking commands."""

from __future__ import annotations

import pytest

from starling.cluster.commands.blocking import NEGATIVE_TIMEOUT, NOT_A_FLOAT_TIMEOUT, timeout_ms, timeout_s
from starling.cluster.spec.errors import CommandError
from starling.protocol.resp.types import LATER, NULL_ARRAY
from tests.support.engine_harness import NOW_MS, Client, EngineHarness


@pytest.mark.parametrize(
    ("text", "left_ms"),
    [("0", 0), ("1", 1000), ("0.0001", 1), ("1.5", 1500), ("0x10", 16000), ("1e3", 10**6), ("-0.0001", 0)],
)
def test_a_timeout_in_seconds_is_rounded_up_to_a_deadline(text: str, left_ms: int) -> None:
    deadline_ms = timeout_s(EngineHarness().client.session.context, text.encode())
    assert deadline_ms == (NOW_MS + left_ms if left_ms else 0)


@pytest.mark.parametrize("text", [b"-1", b"inf", b"-inf", b"1e20", b"9223372036854775"])
def test_negative_infinite_and_huge_timeouts_are_refused(text: bytes) -> None:
    with pytest.raises(CommandError, match=NEGATIVE_TIMEOUT if text[:1] == b"-" else "out of range"):
        timeout_s(EngineHarness().client.session.context, text)


@pytest.mark.parametrize("text", [b"x", b"", b"nan", b"1e-5000"])
def test_non_numeric_timeouts_are_rejected(text: bytes) -> None:
    with pytest.raises(CommandError, match=NOT_A_FLOAT_TIMEOUT):
        timeout_s(EngineHarness().client.session.context, text)


def test_a_timeout_in_milliseconds_becomes_a_deadline() -> None:
    context = EngineHarness().client.session.context
    assert timeout_ms(context, b"250") == NOW_MS + 250
    assert timeout_ms(context, b"0") == 0
    with pytest.raises(CommandError, match=NEGATIVE_TIMEOUT):
        timeout_ms(context, b"-1")


def test_commands_do_not_block_in_a_transaction(harness: EngineHarness) -> None:
    harness.call("MULTI")
    harness.call("BLPOP", "k", 0)
    harness.call("BLMOVE", "k", "d", "LEFT", "RIGHT", 0)
    assert harness.call("EXEC") == [NULL_ARRAY, None]
    assert not harness.server.waiters


def test_info_and_client_list_show_blocked_clients(harness: EngineHarness) -> None:
    waiting = Client(harness)
    assert waiting.call("BZPOPMIN", "k", 0) is LATER
    assert b"blocked_clients:1\r\n" in harness.client.raw("INFO", "clients")
    line = harness.client.raw("CLIENT", "LIST", "ID", waiting.session.id)
    assert b" flags=b " in line
    assert b" cmd=bzpopmin " in line
