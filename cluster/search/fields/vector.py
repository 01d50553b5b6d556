"""The index of a VECTOR field, which is scanned instead of searched through a graph.

A FLAT query measures the distance of every vector. Any other estimates it from a compact code, and
measures only the vectors that could be near enough, given the error of their estimate. So data that
compresses badly makes a query slower instead of lowering its recall.
"""

from __future__ import annotations

import math

import numpy as np
from pyroaring import BitMap

from starling.cluster.search.budget import Budget
from starling.cluster.search.fields.base import FieldIndex
from starling.cluster.search.query.tree import Nearest, VectorNode, VectorRange
from starling.cluster.search.schema import Field, NotIndexable
from starling.cluster.search.steps import RUN, Steps, interruptible, sorted_in_steps
from starling.cluster.search.vectors.attributes import check_attributes
from starling.cluster.search.vectors.blocks import Blocks
from starling.cluster.search.vectors.codes import Encoder
from starling.cluster.search.vectors.kernels import (
    BLOCKS_PER_STEP,
    PREFERS_SPLIT_BLOCKS,
    Scan,
    blob_of_json,
    row_of,
)
from starling.cluster.search.vectors.space import Space
from starling.cluster.spec.errors import CommandError

_ALWAYS_EXACT = 1000
"""Measuring so many documents takes about as long as estimating them."""
_RANGE_MARGIN = 4.0
_MIN_EFFORT = 10
_FIRST_BATCH = 32
_ROWS_PER_STEP = 256
_ENTRY_BYTES = 250


class _Nearest:
    """The nearest documents so far. Ties are broken by key, and a distance of NaN comes last."""

    def __init__(self, keys: list[bytes], count: int, radius: float | None, budget: Budget) -> None:
        self._keys, self._count, self._accepts_nan, self.budget = keys, count, radius is None, budget
        self.limit = math.inf if radius is None else radius
        """No vector beyond this distance can change the result."""
        self._entries: dict[int, tuple[float, bool, bytes, int]] = {}
        self._held = 0

    def offer(self, found: list[tuple[float, int]]) -> Steps[None]:
        entries = self._entries
        for distance, id_ in found:
            if distance <= self.limit:
                entry = (distance, False, self._keys[id_], id_)
            elif self._accepts_nan and distance != distance:
                entry = (math.inf, True, self._keys[id_], id_)
            else:
                continue
            if id_ not in entries or entry < entries[id_]:  # A document is as near as its nearest vector.
                entries[id_] = entry
        self._hold(len(entries))
        if len(entries) > self._count + (self._count > _FIRST_BATCH) * self._count // 2:
            order = (yield from sorted_in_steps([*entries.values()]))[: self._count]
            self._entries, self.limit = {entry[3]: entry for entry in order}, order[-1][0]

    def _hold(self, entries: int) -> None:
        self.budget.hold_result((entries - self._held) * _ENTRY_BYTES)
        self._held = entries

    def distances(self) -> Steps[dict[int, float]]:
        order, found = (yield from sorted_in_steps([*self._entries.values()])), {}
        for distance, is_nan, _, id_ in order[: self._count]:
            found[id_] = math.nan if is_nan else distance
            if not len(found) % RUN:
                yield
        self._hold(0)
        return found


class VectorIndex(FieldIndex):
    def __init__(self, field: Field) -> None:
        assert field.vector is not None
        self._options = field.vector
        self._space = Space(field.vector)
        self._encoder = Encoder(self._space) if field.vector.algorithm != "FLAT" else None
        self._blocks = Blocks(self._space, self._encoder, may_split=PREFERS_SPLIT_BLOCKS)

    def from_hash(self, value: bytes) -> list[bytes]:
        if len(value) != self._space.row_bytes:
            raise NotIndexable(
                f"Could not add vector with blob size {len(value)} (expected size {self._space.row_bytes})"
            )
        return [value]

    def from_json(self, matches: list[bytes]) -> list[bytes] | None:
        return [blob_of_json(self._space, text) for text in interruptible(matches) if text != b"null"] or None

    def add(self, id_: int, prepared: list[bytes]) -> None:
        if len(prepared) > 1:
            self._blocks.several.add(id_)
        for blob in interruptible(prepared):
            self._blocks.append(id_, row_of(self._space, blob))

    def sweep(self, dead: BitMap) -> Steps[None]:
        return self._blocks.sweep(dead)

    def memory_bytes(self) -> int:
        return self._blocks.memory_bytes()

    def nearest(
        self, keys: list[bytes], node: Nearest, among: BitMap, budget: Budget
    ) -> Steps[dict[int, float]]:
        """Returns the distances of the nearest of some live documents, nearest first."""
        self._check(node)
        if not node.count:
            return {}
        given = node.options.get(b"EF_RUNTIME") or node.options.get(b"SEARCH_WINDOW_SIZE")
        effort = max(int(given or self._options.ef_runtime), _MIN_EFFORT)
        # By default this is 1.66, which an error exceeds with a probability of less than 5%.
        margin = math.sqrt(1.2 * math.log(effort))
        if len(among) <= effort or node.options.get(b"HYBRID_POLICY", b"").upper() == b"ADHOC_BF":
            margin = math.inf
        return (yield from self._search(node, among, margin, _Nearest(keys, node.count, None, budget)))

    def within(
        self, keys: list[bytes], node: VectorRange, among: BitMap, budget: Budget
    ) -> Steps[dict[int, float]]:
        """The same for all documents within the radius."""
        self._check(node)
        if node.radius < 0:
            raise _query_error(f"negative radius ({node.radius:g}) given in a range query")
        best = _Nearest(keys, len(among), self._space.rounded(node.radius), budget)
        return (yield from self._search(node, among, _RANGE_MARGIN, best))

    def _check(self, node: VectorNode) -> None:
        if len(node.vector) != self._space.row_bytes:
            raise _query_error(
                f"query vector blob size ({len(node.vector)}) does not match index's expected size "
                f"({self._space.row_bytes})."
            )
        check_attributes(node, self._options)

    def _search(
        self, node: VectorNode, among: BitMap, margin: float, best: _Nearest
    ) -> Steps[dict[int, float]]:
        stored, query = self._blocks, row_of(self._space, node.vector)
        wanted = stored.ids & among
        if len(wanted) > _ALWAYS_EXACT or wanted.intersect(stored.several):
            encoder = self._encoder if margin < math.inf and len(wanted) > _ALWAYS_EXACT else None
            best.budget.hold(
                size_bytes := wanted.max() + 4 * min(stored.row_count, BLOCKS_PER_STEP * stored.capacity)
            )
            yield from self._scan(
                Scan(self._space, stored.capacity, query, encoder, margin, _mask(wanted)), best
            )
            best.budget.free(size_bytes)
        else:
            scan, ids = Scan(self._space, stored.capacity, query, None, margin, b""), wanted.to_array()
            for start in range(0, len(ids), _ROWS_PER_STEP):
                if start:
                    yield
                yield from best.offer(
                    scan.measure_ids(ids[start : start + _ROWS_PER_STEP], stored.homes, stored.rows)
                )
        return (yield from best.distances())

    def _scan(self, scan: Scan, best: _Nearest) -> Steps[None]:
        blocks, batch = self._blocks.all.copy(), _FIRST_BATCH
        for start in range(0, len(blocks), BLOCKS_PER_STEP):
            scan.begin(blocks[start : start + BLOCKS_PER_STEP])
            while (found := scan.measure(batch, best.limit)) is not None:
                yield from best.offer(found)
                yield
                # Small batches come first, so that the limit is tight before most rows are looked at.
                batch = min(batch * 8, self._blocks.capacity * 2)
            yield


def _mask(ids: BitMap) -> bytes:
    """Returns a byte for each id up to the highest. It visits the ids or the gaps, whichever are fewer."""
    size = ids.max() + 1
    if len(ids) == size:
        return b"\1" * size
    is_dense = len(ids) * 2 > size
    mask = np.full(size, is_dense)
    mask[np.frombuffer((ids.flip(0, size) if is_dense else ids).to_array(), np.uint32)] = not is_dense
    return mask.tobytes()


def _query_error(problem: str) -> CommandError:
    return CommandError(f"Error parsing vector similarity query: {problem}")
