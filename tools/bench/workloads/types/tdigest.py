"""Measures the CPU time of the TDIGEST commands and the memory of t-digests, beside a Redis with RedisBloom.

A row's ID ends with the number of observations in each digest. The largest have ten times the default
compression.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace

from starling.tools.bench.harness.peers import with_modules_server
from starling.tools.bench.harness.results import Plan, Rows
from starling.tools.bench.workloads.cases import Case, on, repeated
from starling.tools.bench.workloads.cpu import run_cases
from starling.tools.bench.workloads.datasets import Dataset, Request, scramble
from starling.tools.bench.workloads.shapes import measure_shapes

TITLE = "T-digests"


@dataclass(frozen=True)
class Digests(Dataset):
    compression: int = 100

    def value(self, number: int) -> bytes:
        """Returns a latency in milliseconds, from a distribution with a long tail."""
        return b"%.3f" % (20 / (1.001 - scramble(number) / 2**32) ** 0.5)

    def _collection(self, key: bytes, first: int) -> Iterator[Request]:
        yield (b"TDIGEST.CREATE", key, b"COMPRESSION", self.compression)
        # Digests of different sizes have their buffers filled to different levels.
        numbers = range(first, first + self.size + scramble(first) % min(self.size, 6 * self.compression))
        for start in range(0, len(numbers), 250):
            yield (b"TDIGEST.ADD", key, *map(self.value, numbers[start : start + 250]))


_SMALL: dict[str, Dataset] = {"20": Digests("tdigest", 2000, 20, siblings=2)}
_SIZES = _SMALL | {
    "2k": Digests("tdigest", 100, 2000, siblings=2),
    "20k": Digests("tdigest", 10, 20_000, siblings=2, compression=1000),
}
_QUANTILES = "TDIGEST.QUANTILE $key 0.5 0.9 0.99"

CASES = [
    *on(
        _SIZES,
        Case("tdigest.min", "TDIGEST.MIN $key"),
        Case("tdigest.max", "TDIGEST.MAX $key"),
        Case("tdigest.quantile", _QUANTILES),
        Case("tdigest.cdf", "TDIGEST.CDF $key $new"),
        Case("tdigest.rank", "TDIGEST.RANK $key $value"),
        Case("tdigest.revrank", "TDIGEST.REVRANK $key $value"),
        Case("tdigest.byrank", "TDIGEST.BYRANK $key $index"),
        Case("tdigest.byrevrank", "TDIGEST.BYREVRANK $key $index"),
        Case("tdigest.trimmed_mean", "TDIGEST.TRIMMED_MEAN $key 0.1 0.9"),
        Case("tdigest.info", "TDIGEST.INFO $key"),
        Case("tdigest.merge", "TDIGEST.MERGE $tmp 2 $key $key+1", "DEL $tmp"),
        Case("tdigest.reset", "TDIGEST.RESET $tmp", "DEL $tmp", "TDIGEST.MERGE $tmp 1 $key"),
        Case("tdigest.add", "TDIGEST.ADD $key $new", alters=True),
        Case("tdigest.add:ten", f"TDIGEST.ADD $key {repeated('$new', 10)}", alters=True),
        Case("tdigest.add:quantile", f"TDIGEST.ADD $key $new; {_QUANTILES}", alters=True),
    ),
    *on(_SMALL, Case("tdigest.create", "TDIGEST.CREATE $tmp", "DEL $tmp")),
]
_SHAPES = {f"tdigest.memory:{name}": replace(data, siblings=1) for name, data in _SIZES.items()}


def ids() -> list[str]:
    return [*(case.id for case in CASES), *_SHAPES]


def run(plan: Plan) -> Rows:
    """Measures the selected rows. Those of memory have five times `plan.keys` observations."""
    plan = replace(plan, programs=with_modules_server(plan.programs))
    yield from run_cases(plan, CASES)
    count = plan.keys * 5
    sized = {row_id: replace(data, keys=max(count // data.size, 1)) for row_id, data in _SHAPES.items()}
    yield from measure_shapes(plan, sized, per_key=True)
