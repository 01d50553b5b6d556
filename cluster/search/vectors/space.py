"""Converts vectors between blobs, JSON arrays and the numbers that distances are computed from."""

from __future__ import annotations

import json
import math
from collections.abc import Callable
from typing import Any, TypeAlias, TypeVar

import numpy as np

from starling.cluster.search.schema import NotIndexable, VectorOptions

Array: TypeAlias = np.ndarray[Any, np.dtype[Any]]
_Function = TypeVar("_Function", bound=Callable[..., Any])

_STORED = {
    "FLOAT32": "<f4", "FLOAT64": "<f8", "FLOAT16": "<f2", "BFLOAT16": "<u2", "INT8": "i1", "UINT8": "u1",
}  # fmt: skip
_JSON_TYPES = {
    b'"': "String type can represent only TEXT, TAG, GEO or GEOMETRY field",
    b"{": "Object type can represent only GEOMETRY fields",
    **dict.fromkeys((b"t", b"f"), "Boolean type can be represent only TAG field"),
}


def quietly(function: _Function) -> _Function:
    """Decorates a function whose arithmetic may meet NaN or overflow, about which numpy would warn."""
    return np.errstate(all="ignore")(function)  # In numpy 1, nested calls cannot share an errstate.


def _vecdot(left: Array, right: Array) -> Array:
    """Returns the inner product of each pair of rows, for numpy 1, which lacks vecdot()."""
    products: Array = left[:, None, :] @ right[:, :, None]
    return products[:, 0, 0]


vecdot: Callable[[Array, Array], Array] = getattr(np, "vecdot", _vecdot)


class Space:
    """The vectors of one field. A *row* is a vector as the index stores it."""

    def __init__(self, options: VectorOptions) -> None:
        self.element = options.element
        self.dimensions = options.dimensions
        self._stored = np.dtype(_STORED[self.element])
        self._is_integer = self.element.endswith("INT8")
        self._computed = np.dtype("f8" if self.element == "FLOAT64" else "f4")
        self.row_bytes = self._stored.itemsize * self.dimensions
        self.is_l2 = options.metric == "L2"
        # The cosine is the inner product of unit vectors, which cannot be stored as integers.
        self.normalizes_on_write = options.metric == "COSINE" and not self._is_integer
        self.normalizes_on_read = options.metric == "COSINE" and self._is_integer

    def row(self, blob: bytes) -> bytes:
        return self._normalized(blob) if self.normalizes_on_write else blob

    @quietly
    def blob_of_json(self, text: bytes) -> bytes:
        if not text.startswith(b"["):
            reason = _JSON_TYPES.get(text[:1], "Numeric type can represent only NUMERIC field")
            raise NotIndexable(f"Invalid JSON type: {reason}")
        if text == b"[]":
            raise NotIndexable("Empty array for vector field on JSON document")
        length = text.count(b",") + 1
        if length != self.dimensions:
            raise NotIndexable(f"Invalid vector length. Expected {self.dimensions}, got {length}")
        values = json.loads(text)
        if self._is_integer:
            limits = np.iinfo(self._stored)
            allowed = range(limits.min, limits.max + 1)
            is_valid = [type(value) is int and value in allowed for value in values]
        else:
            is_valid = [type(value) is float or type(value) is int for value in values]
        if not all(is_valid):
            raise NotIndexable(f"Invalid vector element at index {is_valid.index(False)}")
        return self._packed(np.array(values, self._computed))

    def numbers(self, rows: bytes | bytearray) -> Array:
        """Returns a matrix, which may share the memory of `rows`."""
        found: Array = np.frombuffer(rows, self._stored).reshape(-1, self.dimensions)
        if self.element == "BFLOAT16":
            return (found.astype(np.uint32) << 16).view(np.float32)
        return found.astype(self._computed, copy=False)

    def points(self, rows: bytes | bytearray) -> Array:
        """Like numbers(), but always with unit vectors for the cosine."""
        found = self.numbers(rows)
        return found / np.linalg.norm(found, axis=1, keepdims=True) if self.normalizes_on_read else found

    @quietly
    def rounded(self, distance: float) -> float:
        return float(self._computed.type(distance))

    @quietly
    def _normalized(self, blob: bytes) -> bytes:
        vector = self.numbers(blob)[0]
        wide = vector.astype(np.float64)
        # Without the cast, numpy 1 would widen the result if the length overflows the type.
        return self._packed(vector / self._computed.type(math.sqrt(wide.dot(wide))))

    def _packed(self, vector: Array) -> bytes:
        if self.element == "BFLOAT16":
            bits = vector.view(np.uint32)
            vector = (bits + 0x7FFF + (bits >> 16 & 1)) >> 16  # Rounds to the nearest, and ties to even.
        return vector.astype(self._stored, copy=False).tobytes()
