"""Tests the fault-injecting DEBUG subcommands, with process operations such as exit and restart faked.
tests/parity checks their replies.
"""

from __future__ import annotations

import pytest

from starling.protocol.resp.primitives import encode_command
from starling.protocol.resp.types import OK, ErrorReply
from tests.support.engine_harness import EngineHarness


@pytest.fixture
def harness(harness: EngineHarness) -> EngineHarness:
    harness.options.enable_debug_command = "yes"
    return harness


@pytest.mark.parametrize(
    ("name", "exit_code"), [("PANIC", -6), ("ASSERT", -6), ("OOM", -6), ("SEGFAULT", -11)]
)
def test_crash_subcommands_set_the_exit_code(harness: EngineHarness, name: str, exit_code: int) -> None:
    harness.call("DEBUG", name)
    harness.options.use_exit_on_panic = True
    harness.call("DEBUG", name)
    assert harness.host.changed == [f"crashed with {exit_code}", "crashed with 1"]


def test_restart_subcommands_restart_the_host(harness: EngineHarness) -> None:
    assert harness.call("DEBUG", "RESTART", "5") == OK
    harness.host.refuses = "no"
    error_reply = ErrorReply(b"ERR failed to restart the server. Check server logs.")
    assert harness.call("DEBUG", "CRASH-AND-RECOVER") == error_reply
    assert harness.host.changed == ["restarted after 5 ms gracefully", "restarted after 0 ms"]


def test_debug_replicate_reaches_only_replicas(harness: EngineHarness) -> None:
    harness.feeds()
    harness.call("DEBUG", "REPLICATE", "SET", "k", "v")
    assert harness.feeds().endswith(encode_command([b"SET", b"k", b"v"]))
    assert harness.call("EXISTS", "k") == 0
