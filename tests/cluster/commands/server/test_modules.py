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
def test_there_are_none_and_none_may_be_loaded(oracle: Oracle, request_: str) -> None:
    assert EngineHarness().client.raw(*request_.split()) == oracle.raw(*request_.split())


@pytest.mark.parametrize("request_", ["MODULE LOAD x", "MODULE LOADEX x CONFIG a 1", "MODULE UNLOAD x"])
def test_none_can_be_loaded_where_that_is_allowed(request_: str) -> None:
    harness = EngineHarness()
    harness.options.enable_module_command = "yes"
    assert harness.client.raw(*request_.split()).startswith((b"-ERR Error loading", b"-ERR Error unloading"))
