from __future__ import annotations

import pytest

from tests.support.engine_harness import EngineHarness
from tests.support.oracle import Oracle


@pytest.mark.parity
@pytest.mark.parametrize(
    "request_",
    [
        "MODULE LIST x",
        "MODULE",
        "MODULE NOSUCH",
        "MODULE LOAD x",
        "MODULE LOADEX x",
        "MODULE UNLOAD x",
    ],
)
def test_module_replies_match_redis_without_modules(oracle: Oracle, request_: str) -> None:
    assert EngineHarness().client.raw(*request_.split()) == oracle.raw(*request_.split())


@pytest.mark.parametrize("request_", ["MODULE LOAD x", "MODULE LOADEX x CONFIG a 1", "MODULE UNLOAD x"])
def test_loading_fails_even_with_the_module_command_enabled(request_: str, harness: EngineHarness) -> None:
    harness.options.enable_module_command = "yes"
    assert harness.client.raw(*request_.split()).startswith((b"-ERR Error loading", b"-ERR Error unloading"))


def test_json_is_listed_as_the_module_that_clients_look_for(local) -> None:
    listed = [
        {b"name": name, b"ver": version, b"path": b"", b"args": []}
        for name, version in ((b"ReJSON", 20803), (b"search", 21005), (b"bf", 20802), (b"timeseries", 11202))
    ]
    assert local.call("MODULE", "LIST") == local.call("HELLO", 3)[b"modules"] == listed
    assert b"\r\nmodule:name=ReJSON,ver=20803,api=1," in local.raw("INFO", "modules")


def test_json_commands_are_described_as_those_of_the_module(local) -> None:
    names = local.call("COMMAND", "LIST", "FILTERBY", "MODULE", "ReJSON")
    assert b"json.set" in names
    assert names == local.call("COMMAND", "LIST", "FILTERBY", "PATTERN", "json.*")
    assert b"+write\r\n+denyoom\r\n+module\r\n" in local.raw("COMMAND", "INFO", "json.set")
    assert b"module\r\n$6\r\nReJSON\r\n" in local.raw("COMMAND", "DOCS", "json.set")
    for request in ("JSON.MGET a b $", "JSON.MSET a $ 1 b $ 2"):
        assert local.call("COMMAND", "GETKEYS", *request.split()) == [b"a", b"b"]
