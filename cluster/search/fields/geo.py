"""The index of a GEO field. It orders points by geohash, as the sorted sets of GEOADD do."""

from __future__ import annotations

from collections.abc import Sequence

from pyroaring import BitMap

from starling.cluster.search.fields.base import NUMBER_BYTES_MAX, FieldIndex
from starling.cluster.search.fields.json_values import scalars
from starling.cluster.search.fields.number_order import NumberOrder
from starling.cluster.search.query.tree import Circle
from starling.cluster.search.schema import Field, NotIndexable
from starling.cluster.search.steps import Steps, interruptible
from starling.cluster.store.json.scalars import unquoted
from starling.cluster.store.values import geoshapes
from starling.cluster.store.values.geohash import degrees_of, is_valid_point, lowest_score, score_at
from starling.protocol.doubles import parse_decimal

# The eastern and northern edges of the map are in no cell. These coordinates are in the last ones.
_EAST = 179.999999
_NORTH = 85.051128

_POLAR_LATITUDE = 86


class GeoIndex(FieldIndex):
    def __init__(self, _field: Field) -> None:
        self._order = NumberOrder()

    def from_hash(self, value: bytes) -> list[float]:
        return [_score(value)]

    def from_json(self, matches: list[bytes]) -> list[float] | None:
        return [_score(unquoted(text)) for text in interruptible(scalars(matches, "string"))] or None

    def add(self, id_: int, prepared: list[float]) -> None:
        for score in interruptible(prepared):
            self._order.add(score, id_)

    def match(self, node: Circle) -> Steps[BitMap]:
        shape = geoshapes.Circle(min(node.longitude, _EAST), min(node.latitude, _NORTH), node.radius_m)
        found = BitMap()
        # The shape's cells can miss a part of a circle that comes close to a pole.
        is_polar = abs(node.latitude) + degrees_of(node.radius_m, 0) > _POLAR_LATITUDE
        cells, steps = ({0}, 0) if is_polar else (set(shape.cells), shape.steps)
        for cell in cells:
            low, high = lowest_score(cell, steps), lowest_score(cell + 1, steps) - 1
            for block in self._order.blocks(low, high):
                span = block.span(low, high)
                found.update(_inside(shape, block.ids[span], block.numbers[span]))
                yield
        return found

    def sweep(self, dead: BitMap) -> Steps[None]:
        return self._order.sweep(dead)

    def records(self) -> int:
        return self._order.records()

    def bitmap_bytes(self) -> int:
        return self._order.bitmap_bytes()

    def memory_bytes(self) -> int:
        return self._order.memory_bytes()


def _inside(shape: geoshapes.Shape, ids: Sequence[int], scores: Sequence[float]) -> list[int]:
    return [ids[at] for at in range(len(ids)) if shape.distance_of(scores[at]) >= 0]


def _score(text: bytes) -> float:
    if len(text) > NUMBER_BYTES_MAX:
        raise NotIndexable("Invalid geo string")
    east, _, north = text.partition(b"," if b"," in text else b" ")
    try:
        longitude, latitude = parse_decimal(east), parse_decimal(north.lstrip())
    except ValueError:
        raise NotIndexable("Invalid geo string") from None
    if not is_valid_point(longitude, latitude):
        raise NotIndexable(f"Invalid geo coordinates: {longitude:f}, {latitude:f}")
    return score_at(min(longitude, _EAST), min(latitude, _NORTH))
