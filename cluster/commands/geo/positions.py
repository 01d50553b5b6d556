"""GEOADD, GEODIST, GEOHASH and GEOPOS. The search commands are in search.py.

Source: https://redis.io/docs/latest/commands/?group=geo
"""

from __future__ import annotations

from typing import Final

from starling.cluster.commands.arguments import double
from starling.cluster.commands.sorted_sets.members import zadd
from starling.cluster.server.context import Context
from starling.cluster.spec.command import command
from starling.cluster.spec.errors import SYNTAX, CommandError
from starling.cluster.store.values.geohash import (
    LATITUDE_MAX,
    LONGITUDE_MAX,
    cell_at,
    coordinates_of,
    distance_m,
    geohash_text,
)
from starling.cluster.store.values.sorted_set import SortedSet
from starling.protocol.resp.types import NULL_ARRAY, DoubleText, Reply

UNITS_M: Final = {b"m": 1.0, b"km": 1000.0, b"ft": 0.3048, b"mi": 1609.34}

_DECIMALS = 17


def unit_m(text: bytes) -> float:
    """Returns the length of a distance unit in metres. Raises CommandError for an unknown unit."""
    metres = UNITS_M.get(text.lower())
    if metres is None:
        raise CommandError("ERR unsupported unit provided. please use M, KM, FT, MI")
    return metres


def parse_coordinates(longitude_text: bytes, latitude_text: bytes) -> tuple[float, float]:
    """Parses and validates a longitude and a latitude. Raises CommandError."""
    longitude, latitude = double(longitude_text), double(latitude_text)
    if abs(longitude) > LONGITUDE_MAX or abs(latitude) > LATITUDE_MAX:
        raise CommandError(f"ERR invalid longitude,latitude pair {longitude:f},{latitude:f}")
    return longitude, latitude


def format_distance(distance: float) -> bytes:
    """Formats a distance for a reply, with four decimals."""
    return b"%.4f" % distance


def format_coordinates(longitude: float, latitude: float) -> Reply:
    """Formats a longitude and a latitude for a reply, with up to 17 decimals each."""
    return [_format_degrees(longitude), _format_degrees(latitude)]


def _format_degrees(value: float) -> DoubleText:
    return DoubleText((b"%.*f" % (_DECIMALS, value)).rstrip(b"0").rstrip(b"."))


@command("GEOADD", "key condition=[NX | XX] change=[CH] "
         "longitude_latitude_member={longitude:double latitude:double member}+", group="geo", since="3.2.0",
         flags="WRITE DENYOOM", keys="RW UPDATE",
         complexity="O(log(N)) for each member in a sorted set of size N",
         history=(("6.2.0", "Accepts CH, NX and XX."),))  # fmt: skip
def geoadd(ctx: Context, key: bytes, *args: bytes) -> Reply:
    """Adds members with their coordinates to a sorted set, or updates their coordinates."""
    pos = 0
    while pos < len(args) and args[pos].lower() in (b"nx", b"xx", b"ch"):
        pos += 1
    flags = {arg.lower() for arg in args[:pos]}
    if (len(args) - pos) % 3 or flags >= {b"nx", b"xx"}:
        raise CommandError(SYNTAX)
    request = list(args[:pos])
    for first in range(pos, len(args), 3):
        request += [b"%d" % cell_at(*parse_coordinates(*args[first : first + 2])).bits, args[first + 2]]
    dirty = ctx.server.dirty
    reply = zadd(ctx, key, *request)
    if ctx.server.dirty != dirty:
        ctx.propagate_instead([[b"ZADD", key, *request]])
    return reply


@command("GEODIST", "key member1 member2 unit=[M | KM | FT | MI]", group="geo", since="3.2.0",
         flags="READONLY", keys="RO ACCESS", complexity="O(1)")  # fmt: skip
def geodist(ctx: Context, key: bytes, member: bytes, other: bytes, *args: bytes) -> Reply:
    """Computes the distance between two members."""
    if len(args) > 1:
        raise CommandError(SYNTAX)
    metres = unit_m(args[0]) if args else 1.0
    value = ctx.db.typed(key, SortedSet)
    scores = (value.score(member), value.score(other)) if value is not None else (None, None)
    if scores[0] is None or scores[1] is None:
        return None
    return format_distance(distance_m(*coordinates_of(scores[0]), *coordinates_of(scores[1])) / metres)


@command("GEOHASH", "key member+", group="geo", since="3.2.0", flags="READONLY", keys="RO ACCESS", arity=-2,
         complexity="O(1) for each member")  # fmt: skip
def geohash(ctx: Context, key: bytes, *members: bytes) -> Reply:
    """Returns the position of each member as a standard geohash string."""
    scores = _scores(ctx, key, members)
    return [None if score is None else geohash_text(score) for score in scores]


@command("GEOPOS", "key member+", group="geo", since="3.2.0", flags="READONLY", keys="RO ACCESS", arity=-2,
         complexity="O(1) for each member")  # fmt: skip
def geopos(ctx: Context, key: bytes, *members: bytes) -> Reply:
    """Returns the longitude and latitude of each member."""
    scores = _scores(ctx, key, members)
    return [NULL_ARRAY if score is None else format_coordinates(*coordinates_of(score)) for score in scores]


def _scores(ctx: Context, key: bytes, members: tuple[bytes, ...]) -> list[float | None]:
    value = ctx.db.typed(key, SortedSet)
    return [None if value is None else value.score(member) for member in members]
