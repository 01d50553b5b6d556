"""Geo commands, compared with a real redis-server."""

from __future__ import annotations

import pytest

from tests.parity.compare import Command, play
from tests.parity.drive import Drive
from tests.parity.families.geo import FAMILY
from tests.support.oracle import Oracle

pytestmark = pytest.mark.parity


def test_geo_commands(drive: Drive) -> None:
    drive(FAMILY)


def test_a_grid(oracle: Oracle) -> None:
    """Searches a worldwide grid from several centres, to exercise every geohash cell and boundary."""
    script: list[Command] = [
        (b"GEOADD", b"a", b"%d" % column, b"%d" % row, b"%d/%d" % (column, row))
        for row in range(-85, 86, 5)
        for column in range(-180, 180, 12)
    ]
    for number, (east, north) in enumerate(
        [(0, 0), (179, 3), (-179, -70), (90, 84), (13, 38), (-77, -40), (5, -85)]
    ):
        at = (b"FROMLONLAT", b"%d" % east, b"%d.%d" % (north, 0))
        for size in (10, 300, 1200, 2500, 4000, 9000, 20100, 40000):
            reach = b"%d" % (size + number)
            script += [
                (b"GEOSEARCH", b"a", *at, b"BYRADIUS", reach, b"km", b"WITHDIST"),
                (b"GEOSEARCH", b"a", *at, b"BYBOX", reach, b"%d" % (size // 2), b"mi"),
                (
                    b"GEOSEARCH",
                    b"a",
                    *at,
                    b"BYBOX",
                    b"%d" % (size // 3),
                    reach,
                    b"km",
                    b"WITHDIST",
                    b"COUNT",
                    b"7",
                    b"ANY",
                ),
            ]
    play(oracle, script)
