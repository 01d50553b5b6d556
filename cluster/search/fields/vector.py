"""The index of a VECTOR field, which is scanned instead of searched through a graph.

A FLAT query measures the distance of every vector. An HNSW query estimates it from a compact code, and
measures only the vectors that could be near enough, given the error of their estimate. So data that
compresses badly makes a query slower instead of lowering its recall.
"""

from __future__ import annotations

import math
from typing import TYPE_CHECKING

import numpy as np
from pyroaring import BitMap
from sortedcontainers import SortedList

from starling.cluster.search.fields.base import FieldIndex, NotIndexable
from starling.cluster.search.query.tree import Nearest, VectorNode, VectorRange
from starling.cluster.search.schema import Field
from starling.cluster.search.steps import Steps
from starling.cluster.search.vectors.attributes import check_attributes
from starling.cluster.search.vectors.blocks import Blocks
from starling.cluster.search.vectors.codes import Encoder
from starling.cluster.search.vectors.kernels import BLOCKS_PER_STEP, PREFERS_SPLIT_BLOCKS, Scan, row_of
from starling.cluster.search.vectors.space import Space
from starling.cluster.spec.errors import CommandError

if TYPE_CHECKING:
    from starling.cluster.search.indexing.snapshot import Snapshot

_ALWAYS_EXACT = 1000
"""Measuring so many documents takes about as long as estimating them."""
_RANGE_MARGIN = 4.0
_MIN_EFFORT = 10
_FIRST_BATCH = 32
_RESULTS_PER_STEP = 256


class _Best:
    """The nearest documents so far. Ties are broken by key, and a distance of NaN comes last."""

    def __init__(self, keys: list[bytes], count: int, radius: float | None) -> None:
        self._keys = keys
        self._count = count
        self._accepts_nan = radius is None
        self.limit = math.inf if radius is None else radius
        """No vector beyond this distance can change the result."""
        self._entries: dict[int, tuple[float, bool, bytes, int]] = {}
        self._order = SortedList()

    def offer(self, found: list[tuple[float, int]]) -> None:
        entries, order = self._entries, self._order
        for distance, id_ in sorted(found):
            if distance <= self.limit:
                entry = (distance, False, self._keys[id_], id_)
            elif self._accepts_nan and math.isnan(distance):
                entry = (math.inf, True, self._keys[id_], id_)
            else:
                continue
            if id_ in entries:  # A document is as near as the nearest of its vectors.
                if entries[id_] <= entry:
                    continue
                order.remove(entries[id_])
            entries[id_] = entry
            order.add(entry)
            if len(entries) > self._count:
                del entries[order.pop()[-1]]
            if len(entries) == self._count:
                self.limit = order[-1][0]

    def distances(self) -> Steps[dict[int, float]]:
        found = {}
        for distance, is_nan, _, id_ in self._order:
            found[id_] = math.nan if is_nan else distance
            if len(found) % _RESULTS_PER_STEP == 0:
                yield
        return found


class VectorIndex(FieldIndex):
    def __init__(self, field: Field) -> None:
        assert field.vector is not None
        self._options = field.vector
        self._space = Space(field.vector)
        self._encoder = Encoder(self._space) if field.vector.algorithm == "HNSW" else None
        self._blocks = Blocks(self._space, self._encoder, may_split=PREFERS_SPLIT_BLOCKS)

    def from_hash(self, value: bytes) -> list[bytes]:
        if len(value) != self._space.row_bytes:
            raise NotIndexable(
                f"Could not add vector with blob size {len(value)} (expected size {self._space.row_bytes})"
            )
        return [value]

    def from_json(self, matches: list[bytes]) -> list[bytes] | None:
        return [self._space.blob_of_json(text) for text in matches if text != b"null"] or None

    def add(self, id_: int, prepared: list[bytes]) -> None:
        for blob in prepared:
            self._blocks.append(id_, row_of(self._space, blob))

    def sweep(self, dead: BitMap) -> Steps[None]:
        return self._blocks.sweep(dead)

    def memory_bytes(self) -> int:
        return self._blocks.memory_bytes()

    def nearest(self, snapshot: Snapshot, node: Nearest, among: BitMap) -> Steps[dict[int, float]]:
        """Returns the distances of the nearest of some live documents, nearest first."""
        self._check(node)
        if not node.count:
            return {}
        effort = max(int(node.options.get(b"EF_RUNTIME", self._options.ef_runtime)), _MIN_EFFORT)
        # By default this is 1.66, which an error exceeds with a probability of less than 5%.
        margin = math.sqrt(1.2 * math.log(effort))
        if len(among) <= effort or node.options.get(b"HYBRID_POLICY", b"").upper() == b"ADHOC_BF":
            margin = math.inf
        return (yield from self._search(node, among, margin, _Best(snapshot.keys, node.count, None)))

    def within(self, snapshot: Snapshot, node: VectorRange, among: BitMap) -> Steps[dict[int, float]]:
        """The same for all documents within the radius."""
        self._check(node)
        if node.radius < 0:
            raise _query_error(f"negative radius ({node.radius:g}) given in a range query")
        best = _Best(snapshot.keys, len(among), self._space.rounded(node.radius))
        return (yield from self._search(node, among, _RANGE_MARGIN, best))

    def _check(self, node: VectorNode) -> None:
        if len(node.vector) != self._space.row_bytes:
            raise _query_error(
                f"query vector blob size ({len(node.vector)}) does not match index's expected size "
                f"({self._space.row_bytes})."
            )
        check_attributes(node, self._options)

    def _search(self, node: VectorNode, among: BitMap, margin: float, best: _Best) -> Steps[dict[int, float]]:
        wanted = self._blocks.ids & among
        if not wanted:
            return {}
        encoder = self._encoder if margin < math.inf and len(wanted) > _ALWAYS_EXACT else None
        blocks, capacity, batch = self._blocks.all.copy(), self._blocks.capacity, _FIRST_BATCH
        scan = Scan(self._space, capacity, row_of(self._space, node.vector), encoder, margin, _mask(wanted))
        for start in range(0, len(blocks), BLOCKS_PER_STEP):
            scan.begin(blocks[start : start + BLOCKS_PER_STEP])
            while (found := scan.measure(batch, best.limit)) is not None:
                for at in range(0, len(found) or 1, _RESULTS_PER_STEP):
                    best.offer(found[at : at + _RESULTS_PER_STEP])
                    yield
                # Small batches come first, so that the limit is tight before most rows are looked at.
                batch = min(batch * 8, capacity * 2)
            yield
        return (yield from best.distances())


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
