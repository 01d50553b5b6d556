"""Bitmaps and bit fields, compared with a real redis-server."""

from __future__ import annotations

import pytest

from tests.parity.compare import Command, play
from tests.parity.drive import Drive
from tests.parity.families.bitmaps import FAMILY
from tests.support.oracle import Oracle

pytestmark = pytest.mark.parity


def test_bitmaps(drive: Drive) -> None:
    drive(FAMILY)


def test_long_strings(oracle: Oracle) -> None:
    """Long strings are processed in chunks, and the chunk boundaries must not affect the results."""
    script: list[Command] = [(b"SETBIT", b"a", b"2097160", b"1"), (b"BITOP", b"NOT", b"b", b"a")]
    for name, value in ((b"a", b"1"), (b"b", b"0"), (b"a", b"0"), (b"b", b"1")):
        script += [
            (b"BITCOUNT", name),
            (b"BITPOS", name, value),
            (b"BITPOS", name, value, b"65536"),
            (b"BITPOS", name, value, b"1", b"-2"),
            (b"BITCOUNT", name, b"524287", b"-3", b"BIT"),
        ]
    script += [
        (b"SETBIT", b"c", b"524288", b"1"),
        (b"BITOP", b"XOR", b"d", b"a", b"b", b"c"),
        (b"BITOP", b"AND", b"e", b"a", b"c"),
        (b"BITOP", b"OR", b"f", b"a", b"c", b"none"),
        *((b"GET", name) for name in (b"b", b"d", b"e", b"f")),
    ]
    play(oracle, script)
