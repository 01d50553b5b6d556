"""Hashes, compared with a real redis-server."""

from __future__ import annotations

import pytest

from tests.parity.compare import play
from tests.parity.drive import Drive
from tests.parity.families.hashes import FAMILY
from tests.support.oracle import Oracle

pytestmark = pytest.mark.parity


def test_hashes(drive: Drive) -> None:
    drive(FAMILY)


@pytest.mark.parametrize("fields", [512, 513])
@pytest.mark.parametrize("protocol", [2, 3])
def test_a_hash_that_grows_is_converted_and_stays_so(oracle: Oracle, fields: int, protocol: int) -> None:
    args = [b"%d" % number for number in range(fields) for _ in range(2)]
    play(
        oracle,
        [
            (b"HSET", b"a", *args),
            (b"OBJECT", b"ENCODING", b"a"),
            (b"HGETALL", b"a"),
            (b"HDEL", b"a", *args[:1000]),
            (b"OBJECT", b"ENCODING", b"a"),
            (b"HDEL", b"a", *args),
            (b"EXISTS", b"a"),
        ],
        protocol,
    )


def test_sums_of_long_doubles(oracle: Oracle) -> None:
    steps = [b"0.1", b"0.2", b"1e-17", b"123456789012345678", b"0x1p-3", b"-5.00000000000000001", b"1e300"]
    play(oracle, [(b"HINCRBYFLOAT", b"a", b"f", step) for step in steps * 3])
