"""Tests INFO's sections and statistics. test_process.py checks its field names against Redis."""

from __future__ import annotations

import pytest

from starling.cluster.commands.server.info import ON_REQUEST, SECTIONS
from starling.protocol.resp.types import Verbatim
from tests.support.engine_harness import EngineHarness


@pytest.fixture
def harness() -> EngineHarness:
    return EngineHarness()


def _info(harness: EngineHarness, *sections: str) -> str:
    reply = harness.call("INFO", *sections)
    assert isinstance(reply, Verbatim)
    return reply.text.decode()


def _titles(text: str) -> list[str]:
    return [line[2:].lower() for line in text.split("\r\n") if line.startswith("# ")]


def test_sections_appear_once_in_a_fixed_order(harness: EngineHarness) -> None:
    assert _titles(_info(harness, "cpu", "server", "CPU")) == ["server", "cpu"]
    assert _titles(_info(harness, "everything")) == list(SECTIONS)
    assert _titles(_info(harness)) == [name for name in SECTIONS if name not in ON_REQUEST]
    assert _info(harness, "nosuch") == ""


def test_every_line_is_a_title_or_a_field(harness: EngineHarness) -> None:
    lines = [line for line in _info(harness, "all").split("\r\n") if line]
    assert not [line for line in lines if not line.startswith("# ") and ":" not in line]


def test_commandstats_and_errorstats(harness: EngineHarness) -> None:
    harness.stopwatch.step_usec = 10
    for args in (("SET", "k", "v"), ("INCR", "k"), ("GET",), ("SET", "k", "w")):
        harness.call(*args)
    text = _info(harness, "commandstats", "errorstats")
    assert "cmdstat_set:calls=2,usec=20,usec_per_call=10.00,rejected_calls=0,failed_calls=0\r\n" in text
    assert "cmdstat_incr:calls=1,usec=10,usec_per_call=10.00,rejected_calls=0,failed_calls=1\r\n" in text
    assert "cmdstat_get:calls=0,usec=0,usec_per_call=0.00,rejected_calls=1,failed_calls=0\r\n" in text
    assert "errorstat_ERR:count=2\r\n" in text


def test_keyspace_section_omits_empty_databases(harness: EngineHarness) -> None:
    assert "db" not in _info(harness, "keyspace")
    harness.call("SET", "k", "v")
    harness.call("SELECT", "2")
    harness.call("SET", "k", "v", "EX", "100")
    text = _info(harness, "keyspace")
    assert "db0:keys=1,expires=0" in text
    assert "db1:" not in text
    assert "db2:keys=1,expires=1" in text
