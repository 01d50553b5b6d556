"""Encodes coordinates as sorted set scores: 52-bit geohashes that interleave longitude and latitude.

Nearby points usually have nearby scores, because all hashes with a common prefix form a rectangular cell.
Each step of a hash adds two bits, which halve the longitude and latitude ranges. A score has 26 steps.

All arithmetic is done in the same order as in Redis, so that results agree to the last bit.

Source: https://redis.io/docs/latest/commands/geoadd/ and https://en.wikipedia.org/wiki/Geohash
"""

from __future__ import annotations

import math
from typing import Final, NamedTuple

LONGITUDE_MAX: Final = 180.0
LATITUDE_MAX: Final = 85.05112878
"""The latitude limit of the Web Mercator projection."""

STEPS: Final = 26

_EARTH_RADIUS_M = 6372797.560856
_DEGREE = math.pi / 180.0
_EVEN_BITS = 0x5555555555555555
_ODD_BITS = 0xAAAAAAAAAAAAAAAA
_MASK_32 = (1 << 32) - 1
_ALPHABET = "0123456789bcdefghjkmnpqrstuvwxyz"
_TEXT_LENGTH = 11


class Area(NamedTuple):
    """A bounding box, in degrees of longitude and latitude."""

    west: float
    south: float
    east: float
    north: float


class Cell(NamedTuple):
    """A geohash cell: the rectangle of all points whose geohash starts with `bits`.

    `steps` is its precision, the number of bits for each of longitude and latitude.
    """

    bits: int
    steps: int

    def area(self) -> Area:
        """Returns the cell's bounding box."""
        cells = float(1 << self.steps)
        north_part, east_part = _squash(self.bits), _squash(self.bits >> 1)
        return Area(
            _between(LONGITUDE_MAX, east_part / cells),
            _between(LATITUDE_MAX, north_part / cells),
            _between(LONGITUDE_MAX, (east_part + 1 & _MASK_32) / cells),
            _between(LATITUDE_MAX, (north_part + 1 & _MASK_32) / cells),
        )

    def moved(self, east: int, north: int) -> Cell:
        """Returns a neighbouring cell. `east` and `north` are each -1, 0 or 1."""
        longitude_mask, latitude_mask = (bits >> (64 - 2 * self.steps) for bits in (_ODD_BITS, _EVEN_BITS))
        east_part, north_part = self.bits & _ODD_BITS, self.bits & _EVEN_BITS
        if east:
            east_part = _stepped(east_part, latitude_mask, east) & longitude_mask
        if north:
            north_part = _stepped(north_part, longitude_mask, north) & latitude_mask
        return Cell(east_part | north_part, self.steps)

    def scores(self) -> tuple[float, float]:
        """Returns the range [low, high) of the sorted set scores (52-bit geohashes) of the points inside the
        cell.
        """
        shift = 2 * (STEPS - self.steps)
        return float(self.bits << shift), float((self.bits + 1) << shift)


def _stepped(part: int, gaps: int, direction: int) -> int:
    """Adds `direction` (1 or -1) to the longitude or latitude part of a geohash, which occupies every second
    bit.

    The bits in between (the mask `gaps`) are set to 1 so that a carry propagates across them.
    """
    return part + gaps + 1 if direction > 0 else (part | gaps) - (gaps + 1)


def _between(bound: float, part: float) -> float:
    return -bound + part * (bound + bound)


def _spread(value: int) -> int:
    """Moves bit i of a 32-bit value to bit 2i."""
    value = (value | value << 16) & 0x0000FFFF0000FFFF
    value = (value | value << 8) & 0x00FF00FF00FF00FF
    value = (value | value << 4) & 0x0F0F0F0F0F0F0F0F
    value = (value | value << 2) & 0x3333333333333333
    return (value | value << 1) & _EVEN_BITS


def _squash(value: int) -> int:
    """Moves bit 2i to bit i and drops the odd bits. It is the inverse of _spread()."""
    value &= _EVEN_BITS
    value = (value | value >> 1) & 0x3333333333333333
    value = (value | value >> 2) & 0x0F0F0F0F0F0F0F0F
    value = (value | value >> 4) & 0x00FF00FF00FF00FF
    value = (value | value >> 8) & 0x0000FFFF0000FFFF
    return (value | value >> 16) & _MASK_32


def cell_at(
    longitude: float, latitude: float, steps: int = STEPS, latitude_max: float = LATITUDE_MAX
) -> Cell:
    """Returns the cell that contains a point. The coordinates must be within the valid range."""
    north_part = (latitude + latitude_max) / (latitude_max + latitude_max) * (1 << steps)
    east_part = (longitude + LONGITUDE_MAX) / (LONGITUDE_MAX + LONGITUDE_MAX) * (1 << steps)
    return Cell(_spread(int(north_part)) | _spread(int(east_part)) << 1, steps)


def coordinates_of(score: float) -> tuple[float, float]:
    """Decodes a sorted set score (a 52-bit geohash) to the (longitude, latitude) at the centre of its
    cell.
    """
    area = Cell(_unsigned(score), STEPS).area()
    longitude, latitude = (area.west + area.east) / 2, (area.south + area.north) / 2
    return (
        max(-LONGITUDE_MAX, min(LONGITUDE_MAX, longitude)),
        max(-LATITUDE_MAX, min(LATITUDE_MAX, latitude)),
    )


def _unsigned(score: float) -> int:
    """Converts a score to uint64 as Redis's C cast does, even out of range, since ZADD can set any score."""
    if score >= 1 << 64:
        return 0
    return int(score) & ((1 << 64) - 1) if score >= -(1 << 63) else 1 << 63


def geohash_text(score: float) -> bytes:
    """Returns the 11-character string that GEOHASH reports for a sorted set score.

    The point is encoded again, because standard geohashes use latitudes from -90 to 90 and scores do not.
    """
    bits = cell_at(*coordinates_of(score), latitude_max=90.0).bits
    letters = [_ALPHABET[bits >> (2 * STEPS - 5 * at) & 31] for at in range(1, _TEXT_LENGTH)]
    # 52 bits give ten characters and two spare bits, which Redis drops.
    return "".join((*letters, "0")).encode()


def distance_m(longitude: float, latitude: float, other_longitude: float, other_latitude: float) -> float:
    """Returns the great-circle distance between two points in metres."""
    across = math.sin((other_longitude * _DEGREE - longitude * _DEGREE) / 2)
    if across == 0:
        return latitude_distance_m(latitude, other_latitude)
    here, there = latitude * _DEGREE, other_latitude * _DEGREE
    along = math.sin((there - here) / 2)
    return (
        2.0
        * _EARTH_RADIUS_M
        * math.asin(math.sqrt(along * along + math.cos(here) * math.cos(there) * across * across))
    )


def latitude_distance_m(latitude: float, other_latitude: float) -> float:
    """Returns the north-south distance between two latitudes in metres."""
    return _EARTH_RADIUS_M * abs(other_latitude * _DEGREE - latitude * _DEGREE)


def degrees_of(length_m: float, latitude: float = 0.0) -> float:
    """Converts a distance to degrees of latitude or, if `latitude` is given, to degrees of longitude there.

    Returns NaN if `latitude` is not finite.
    """
    if not math.isfinite(latitude):
        return math.nan
    return length_m / _EARTH_RADIUS_M / math.cos(latitude * _DEGREE) / _DEGREE
