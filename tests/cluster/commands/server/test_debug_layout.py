"""Errors are compared in tests/parity."""

from __future__ import annotations

from tests.support.engine_harness import EngineHarness


def test_tables_lengths_and_clients() -> None:
    served = EngineHarness()
    served.options.enable_debug_command = "yes"
    served.call("MSET", "k", "text", "{k}2", "x")
    served.call("HSET", "h", "f", "v" * 100)
    assert b" number of elements: 3\n different slots: 2\n" in served.client.raw("DEBUG", "HTSTATS", 0)
    assert b" number of elements: 1\n" in served.client.raw("DEBUG", "HTSTATS-KEY", "h")
    assert b"key_sds_len:1, " in served.client.raw("DEBUG", "SDSLEN", "k")
    assert b"val_sds_len:4, " in served.client.raw("DEBUG", "SDSLEN", "k")
    assert b"bits:64 " in served.client.raw("DEBUG", "STRUCTSIZE")
    assert b"passed" in served.client.raw("DEBUG", "STRINGMATCH-TEST")
    served.options.maxmemory_clients = 1 << 30
    assert b"0 -      32767: tot-mem: " in served.client.raw("DEBUG", "CLIENT-EVICTION")
