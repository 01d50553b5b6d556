"""Compresses vectors to one bit per dimension, from which a distance and its error can be estimated.

This is the estimator of RaBitQ (Gao and Long, 2024). A vector is a center c plus a residual r. Its code is
the signs s of r after a random rotation, with a factor f such that f*s - r is orthogonal to r. For any v,
f*<v, s> then estimates <v, r> with a standard error of at most |v| * |f*s - r| / sqrt(bits). For a query q:

    L2:  |q - c|^2  + |r|^2  - 2 * <q - c, r>
    IP:  1 - <q, c> - <c, r> -     <q - c, r>

Only the last term is estimated. A poor center makes the stated error larger, so it costs time but no recall.
"""

from __future__ import annotations

import math
from hashlib import shake_128

import numpy as np

from starling.cluster.search.vectors.space import Array, Space, quietly, vecdot

GROUP = 32
"""So many rows are encoded together, in the layout that SIMD instructions need.

A group has the first byte of each code, then the second, and so on, for the rows 0, 16, 1, 17 and so on. Then
follow all middle terms, all factors and all errors, as floats in the order of the rows.
"""

_MIN_BITS = 64
_CENTER_TOLERANCE = 1.1
"""Each center costs every query some time, so one is kept until its variance is this many times the best."""


def _cosine_transform(size: int) -> Array:
    """Returns the orthogonal matrix of the DCT-IV, which spreads each input over all outputs."""
    points = np.arange(size) + 0.5
    return np.asarray(np.cos(np.outer(points, points) * math.pi / size) * math.sqrt(2 / size), np.float32)


class Encoder:
    def __init__(self, space: Space) -> None:
        self._space = space
        # A vector is rotated as a nearly square grid, because a full matrix would take longer than the scan.
        size = max(space.dimensions, _MIN_BITS)
        width = math.isqrt(size) // 8 * 8
        height = -(-size // width)
        self.bits = height * width
        self.left, self.right = _cosine_transform(height), _cosine_transform(width)
        noise = np.frombuffer(shake_128().digest(2 * self.bits), np.int8).reshape(2, height, width)
        self.flips = np.where(noise < 0, -1, 1).astype(np.float32)

    @quietly
    def rotated(self, rows: bytes | bytearray) -> Array:
        points = self._space.points(rows)
        grids: Array = np.zeros((len(points), self.bits), np.float32)
        grids[:, : self._space.dimensions] = points
        grids = grids.reshape(len(points), len(self.left), -1)
        for flips in self.flips:
            grids = self.left @ (grids * flips) @ self.right
        return grids.reshape(-1, self.bits)

    @quietly
    def center(self, sample: bytes, previous: bytes) -> bytes:
        """Returns a rotated center for rows like those of the sample, if possible the previous one."""
        points = self.rotated(sample)
        points = points[np.isfinite(points).all(axis=1)]
        mean: Array = points.sum(axis=0) / max(len(points), 1)
        tolerated = _CENTER_TOLERANCE * np.square(points - mean).sum()
        if previous and np.square(points - np.frombuffer(previous, np.float32)).sum() <= tolerated:
            return previous
        return mean.tobytes()

    @quietly
    def group(self, rows: bytes | bytearray, center: bytes) -> bytes:
        origin = np.frombuffer(center, np.float32)
        residuals = self.rotated(rows) - origin
        squares = vecdot(residuals, residuals)
        factors = squares / np.abs(residuals).sum(axis=1)
        errors = np.sqrt(np.square(factors) - squares / self.bits)
        if self._space.is_l2:
            terms = [squares, 2 * factors, 2 * errors]
        else:
            terms = [-(residuals @ origin), factors, errors]
        signs = np.packbits(residuals > 0, axis=1, bitorder="little")
        return signs.reshape(2, GROUP // 2, -1).T.tobytes() + np.array(terms, np.float32).tobytes()
