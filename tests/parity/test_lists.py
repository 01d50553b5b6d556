"""Lists, compared with a real redis-server."""

from __future__ import annotations

import pytest

from tests.parity.compare import play
from tests.parity.drive import Drive
from tests.parity.families.lists import FAMILY
from tests.support.oracle import Oracle

pytestmark = pytest.mark.parity


def test_lists(drive: Drive) -> None:
    drive(FAMILY)


@pytest.mark.parametrize("protocol", [2, 3])
def test_ranges_of_a_long_list(oracle: Oracle, protocol: int) -> None:
    numbers = [b"%d" % number for number in range(3000)]
    ranges = [(0, 10), (1400, 1500), (1490, 2900), (2990, -1), (-20, -10), (-3000, 5), (2, 1), (3000, 4000)]
    play(
        oracle,
        [
            (b"RPUSH", b"a", *numbers),
            *((b"LRANGE", b"a", b"%d" % start, b"%d" % stop) for start, stop in ranges),
            (b"LINDEX", b"a", b"1500"),
            (b"LSET", b"a", b"1500", b"here"),
            (b"LINSERT", b"a", b"AFTER", b"here", b"there"),
            (b"LPOS", b"a", b"there", b"RANK", b"-1"),
            (b"LTRIM", b"a", b"1000", b"-1000"),
            (b"LRANGE", b"a", b"0", b"-1"),
        ],
        protocol,
    )
