"""Tests INFO's sections, field names and statistics."""

from __future__ import annotations

import pytest

from starling.cluster.commands.server.info import ON_REQUEST, SECTIONS
from starling.cluster.store.field_expiry import COUNTED_ITEMS_MAX
from starling.protocol.resp.types import Verbatim
from tests.cluster.node.simulated import info_fields
from tests.support.engine_harness import EngineHarness
from tests.support.oracle import Oracle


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


def test_the_search_fields_have_a_section_of_their_own(harness: EngineHarness) -> None:
    text = _info(harness, "search")
    assert "search_number_of_indexes:0" in text and "module:" not in text
    assert _info(harness, "search", "modules") == _info(harness, "modules")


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


def fields(reply: object) -> dict[str, str]:
    assert isinstance(reply, Verbatim)
    return info_fields(reply.text)


@pytest.mark.parity
def test_info_has_the_fields_of_redis_in_their_order(oracle: Oracle) -> None:
    measured = ("cmdstat_", "errorstat_", "latency_", "db")
    theirs = oracle.call("INFO", "everything").text.decode().split("\r\n")
    reply = EngineHarness().call("INFO", "everything")
    assert isinstance(reply, Verbatim)
    names = [row.split(":")[0] for row in theirs if not row.startswith(measured)]
    ours = [row.split(":")[0] for row in reply.text.decode().split("\r\n") if not row.startswith(measured)]
    ours = [name for name in ours if name in names]
    persistence = {name for name in names if name.startswith("rdb_")} | {"rdb_last_save_time"}
    assert [name for name in ours if name not in persistence] == [
        name for name in names if name not in persistence
    ]


def test_info_reflects_executed_commands(harness: EngineHarness) -> None:
    for argv in (("SET", "k", "v"), ("SET", "j", "v", "EX", "9"), ("GET", "k"), ("GET", "no"), ("NOSUCH",)):
        harness.call(*argv)
    info = fields(harness.call("INFO", "everything"))
    assert info["db0"] == "keys=2,expires=1,avg_ttl=9000,subexpiry=0"
    assert (info["keyspace_hits"], info["keyspace_misses"]) == ("1", "1")
    assert info["errorstat_ERR"] == "count=1"
    assert info["cmdstat_set"].startswith("calls=2,")
    assert (info["redis_mode"], info["cluster_enabled"], info["role"]) == ("standalone", "0", "master")
    assert "cmdstat_set" not in fields(harness.call("INFO"))
    assert list(fields(harness.call("INFO", "cluster"))) == ["cluster_enabled"]
    assert fields(harness.call("INFO", "nosuch")) == {}


def test_config_resetstat(harness: EngineHarness) -> None:
    harness.call("GET", "k")
    harness.call("NOSUCH")
    harness.call("CONFIG", "RESETSTAT")
    info = fields(harness.call("INFO", "everything"))
    assert (info["keyspace_misses"], info["total_error_replies"]) == ("0", "0")
    assert "cmdstat_get" not in info


def test_subexpiry_samples_fewer_hashes_when_other_databases_have_some():
    harness, looked_up = EngineHarness(), []
    for number in range(100):
        harness.call("HSETEX", f"hash{number}", "EX", "9", "FIELDS", "1", "field", "value")
    database = harness.server.databases[0]

    def find(key):
        looked_up.append(key)
        return database.stored(key).value

    assert database.field_expiry.count(find, 2 * COUNTED_ITEMS_MAX) == 100
    assert len(looked_up) == 50
