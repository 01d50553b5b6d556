"""Tests for FUNCTION DUMP payloads. The parity tests compare them with those of redis-server."""

from __future__ import annotations

import pytest

from starling.protocol.rdb.encode import dump_payload
from starling.protocol.rdb.errors import BadFooter, CorruptPayload
from starling.protocol.rdb.functions import dump_functions, parse_functions


def test_libraries_round_trip() -> None:
    libraries = [b"#!lua name=a", b"x" * 5000, b""]
    for compress in (True, False):
        assert parse_functions(dump_functions(libraries, compress=compress)) == libraries


def test_a_damaged_payload_is_refused() -> None:
    payload = dump_functions([b"#!lua name=a"])
    for at in range(len(payload)):
        with pytest.raises(BadFooter):
            parse_functions(payload[:at])
    with pytest.raises(CorruptPayload, match="not a function"):
        parse_functions(dump_payload(b"a value"))
