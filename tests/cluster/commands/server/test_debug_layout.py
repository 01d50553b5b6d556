"""Tests the DEBUG subcommands that report memory layout. tests/parity checks their errors."""

from __future__ import annotations

from tests.support.engine_harness import EngineHarness


def test_layout_subcommands_report_sizes(harness: EngineHarness) -> None:
    harness.options.enable_debug_command = "yes"
    harness.call("MSET", "k", "text", "{k}2", "x")
    harness.call("HSET", "h", "f", "v" * 100)
    assert b" number of elements: 3\n different slots: 2\n" in harness.client.raw("DEBUG", "HTSTATS", 0)
    assert b" number of elements: 1\n" in harness.client.raw("DEBUG", "HTSTATS-KEY", "h")
    assert b"key_sds_len:1, " in harness.client.raw("DEBUG", "SDSLEN", "k")
    assert b"val_sds_len:4, " in harness.client.raw("DEBUG", "SDSLEN", "k")
    assert b"bits:64 " in harness.client.raw("DEBUG", "STRUCTSIZE")
    assert b"passed" in harness.client.raw("DEBUG", "STRINGMATCH-TEST")
    harness.options.maxmemory_clients = 1 << 30
    assert b"0 -      32767: tot-mem: " in harness.client.raw("DEBUG", "CLIENT-EVICTION")
