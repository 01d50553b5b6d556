"""Commands on keys of any type, compared with a real redis-server."""

from __future__ import annotations

import pytest

from tests.parity.compare import Command, play
from tests.parity.drive import Drive
from tests.parity.families.keys import FAMILY
from tests.support.oracle import Oracle

pytestmark = pytest.mark.parity


def test_keys(drive: Drive) -> None:
    drive(FAMILY)


def test_an_expired_key_is_gone(oracle: Oracle) -> None:
    gone: list[Command] = [
        (b"SET", b"a", b"1", b"PXAT", b"1"),
        (b"GET", b"a"),
        (b"SET", b"a", b"1"),
        (b"PEXPIREAT", b"a", b"1"),
        (b"EXISTS", b"a"),
        (b"DBSIZE",),
    ]
    play(oracle, gone)
