"""The loops of a vector query. Row r of the block b in a list has the position b * capacity + r."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import numpy as np

from starling.cluster.search.vectors.blocks import Block
from starling.cluster.search.vectors.codes import GROUP, Encoder
from starling.cluster.search.vectors.space import Array, Space, quietly, vecdot

BLOCKS_PER_STEP = 4
PREFERS_SPLIT_BLOCKS = False

_LANES = 16
_ROUNDING = 1e-6
_SIGNS = np.where(np.arange(256) >> np.arange(8)[:, None] & 1, 1, -1).astype(np.float32)


def row_of(space: Space, blob: bytes) -> bytes:
    return space.row(blob)


def blob_of_json(space: Space, text: bytes) -> bytes:
    return space.blob_of_json(text)


class Scan:
    """Hands out the distances of the rows in some blocks, beginning with the most promising.

    `mask` has a nonzero byte at each wanted id. Without an `encoder`, every row
    is measured. With one, a row's *bound* is its estimated distance less `margin` standard errors.
    """

    def __init__(
        self, space: Space, capacity: int, query: bytes, encoder: Encoder | None, margin: float, mask: bytes
    ) -> None:
        self._space = space
        self._capacity = capacity
        self._query = space.numbers(query)
        self._rotated = encoder.rotated(query)[0] if encoder else np.empty(0)
        self._margin = margin
        self._mask = np.frombuffer(mask + b"\0", np.bool_)

    @quietly
    def begin(self, blocks: list[Block]) -> None:
        """Turns to other blocks, and computes their bounds."""
        bounds = np.full((len(blocks), self._capacity), np.nan)
        for block, found in zip(blocks, bounds, strict=True):
            found[: len(block.ids)] = -np.inf
            if len(self._rotated) and block.codes:
                estimated = self._estimate(block)
                found[: len(estimated)] = np.where(estimated < np.inf, estimated, -np.inf)
            found[: len(block.ids)][~self._mask.take(np.array(block.ids), mode="clip")] = np.nan
        self._blocks, self._bounds = blocks, bounds.ravel()

    @quietly
    def measure(self, count: int, limit: float) -> list[tuple[float, int]] | None:
        """Measures up to `count` more rows whose bounds are within the limit, or returns None if none is
        left.

        Returns the distance and id of those that are not beyond the limit.
        """
        positions = np.flatnonzero(self._bounds <= limit)
        if not len(positions):
            return None
        positions = positions[self._bounds[positions].argsort(kind="stable")[:count]]
        self._bounds[positions] = np.nan
        numbers, rows = np.divmod(positions, self._capacity)
        found: list[tuple[float, int]] = []
        for number in set(numbers.tolist()):
            block, chosen = self._blocks[number], rows[numbers == number]
            distances = self._distances(self._space.numbers(block.read(chosen)))
            is_near = ~(distances > limit)
            found += zip(
                distances[is_near].tolist(), np.array(block.ids)[chosen[is_near]].tolist(), strict=True
            )
        return found

    @quietly
    def measure_ids(
        self, ids: Sequence[int], homes: list[Any], rows: Sequence[int]
    ) -> list[tuple[float, int]]:
        """Like measure(), for some documents, given the block and the row of each id."""
        vectors = b"".join([homes[id_].read(slice(rows[id_], rows[id_] + 1)) for id_ in ids])
        return list(zip(self._distances(self._space.numbers(vectors)).tolist(), ids, strict=True))

    def _estimate(self, block: Block) -> Array:
        center = np.frombuffer(block.center, np.float32)
        offset = self._rotated - center
        square, size = offset @ offset, len(center) // 8
        product = self._rotated @ center
        base = square if self._space.is_l2 else 1 - product - _ROUNDING * (1 + abs(product))
        groups = np.frombuffer(bytes(block.codes), np.uint8).reshape(-1, size + 12, GROUP)
        tables = offset.reshape(size, 8) @ _SIGNS
        sums = tables.take(groups[:, :size] + 256 * np.arange(size)[:, None]).sum(axis=1)
        sums = np.hstack([sums[:, ::2], sums[:, 1::2]])
        terms, factors, errors = groups[:, size:].view(np.float32).reshape(-1, 3, GROUP).swapaxes(0, 1)
        return np.ravel(base + terms - factors * sums - errors * (self._margin * np.sqrt(square)))

    def _distances(self, vectors: Array) -> Array:
        if self._space.is_l2:
            vectors = vectors - self._query
            return _products(vectors, vectors)
        found = _products(vectors, self._query)
        if self._space.normalizes_on_read:
            found /= np.sqrt(_products(vectors, vectors) * _products(self._query, self._query))
        return 1 - found


def _products(left: Array, right: Array) -> Array:
    """Adds the last terms one by one, so that short vectors get the same rounding errors as in Redis."""
    head = left.shape[1] // _LANES * _LANES
    total = vecdot(left[:, :head], right[:, :head])
    for column in (left[:, head:] * right[:, head:]).T:
        total += column
    return total
