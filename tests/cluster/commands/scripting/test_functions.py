"""Tests that function libraries are persisted with the data. tests/parity checks FUNCTION's replies."""

from __future__ import annotations

import pytest

from tests.cluster.node.single import SingleNode

LIBRARY = "#!lua name=lib\\nredis.register_function('f', function() return redis.call('incr', 'n') end)"


APPEND_ONLY = {"appendonly": "yes"}


@pytest.mark.parametrize("settings", [{}, APPEND_ONLY, APPEND_ONLY | {"aof_use_rdb_preamble": "no"}])
def test_libraries_survive_a_restart(settings: dict[str, str]) -> None:
    single = SingleNode(**settings)
    raw = single.connect()
    raw.send(f'FUNCTION LOAD "{LIBRARY}"\r\nFCALL f 0\r\n'.encode())
    if settings:
        raw.send(b"BGREWRITEAOF\r\n", wait_ms=500)
        raw.send(b"FCALL f 0\r\n")
    else:
        raw.send(b"FCALL f 0\r\nSAVE\r\n")
    single.restart()
    assert single.connect().send(b"FCALL f 0\r\n") == b":3\r\n"
