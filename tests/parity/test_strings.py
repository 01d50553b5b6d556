"""Strings and counters, compared with a real redis-server."""

from __future__ import annotations

import pytest

from tests.parity.compare import play
from tests.parity.drive import Drive
from tests.parity.families.strings import FAMILY
from tests.support.oracle import Oracle

pytestmark = pytest.mark.parity


def test_strings(drive: Drive) -> None:
    drive(FAMILY)


def test_a_string_that_would_be_too_long(oracle: Oracle) -> None:
    play(
        oracle,
        [
            (b"SETRANGE", b"a", b"536870911", b"xx"),
            (b"SETRANGE", b"a", b"536870912", b""),
            (b"SETRANGE", b"a", b"9223372036854775807", b"x"),
            (b"EXISTS", b"a"),
        ],
    )
