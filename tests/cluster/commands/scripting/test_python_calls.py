from __future__ import annotations

from collections.abc import Iterator

import pytest

from starling.cluster.scripting.libraries import PYTHON_LIBRARIES
from starling.cluster.scripting.python_functions import CallError, Redis, function
from starling.protocol.resp.types import ErrorReply, Reply
from tests.support.engine_harness import EngineHarness


@pytest.fixture
def harness() -> Iterator[EngineHarness]:
    @function()
    def increase(redis: Redis, keys: list[bytes], args: list[bytes]) -> Reply:
        for arg in args:
            redis.call("INCRBY", keys[0], arg)
        return redis.call("GET", keys[0])

    @function("no-writes")
    def look(redis: Redis, keys: list[bytes], _args: list[bytes]) -> Reply:
        try:
            redis.call("SET", keys[0], 1)
        except CallError as error:
            return b"refused: " + error.reply
        return None

    yield EngineHarness()
    PYTHON_LIBRARIES.pop("test_python_calls")


def test_a_function_calls_commands(harness: EngineHarness) -> None:
    assert harness.call("FCALL", "increase", 1, "k", 2, 3) == b"5"
    assert harness.call("FCALL_RO", "look", 1, "k") == (
        b"refused: ERR Write commands are not allowed from read-only scripts."
    )
    assert isinstance(harness.call("FCALL_RO", "increase", 1, "k", 1), ErrorReply)


def test_an_error_counts_once_and_keeps_earlier_writes(harness: EngineHarness) -> None:
    refused = harness.call("FCALL", "increase", 1, "k", 2, "x", 3)
    assert refused == b"ERR value is not an integer or out of range"
    assert harness.server.statistics.errors == {"ERR": 1}
    assert harness.call("GET", "k") == b"2"


def test_function_load_cannot_shadow_a_python_library(harness: EngineHarness) -> None:
    code = "#!lua name=mine\nredis.register_function('increase', function() return 1 end)"
    assert harness.call("FUNCTION", "LOAD", code) == b"ERR Function increase already exists"
    code = "#!lua name=test_python_calls\nredis.register_function('f', function() end)"
    for options in ([], ["REPLACE"]):
        refused = harness.call("FUNCTION", "LOAD", *options, code)
        assert refused == b"ERR Library 'test_python_calls' already exists"
    assert harness.call("FUNCTION", "FLUSH") == b"OK"
    assert harness.call("FCALL", "increase", 1, "k", 1) == b"1"
