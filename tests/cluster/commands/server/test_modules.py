from __future__ import annotations

import pytest

from tests.support.engine_harness import EngineHarness
from tests.support.oracle import Oracle


@pytest.mark.parity
@pytest.mark.parametrize(
    "request_",
    [
        "MODULE LIST",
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
