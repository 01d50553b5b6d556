"""What the sections for cuckoo filters, count-min sketches and top-k share."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace
from itertools import batched

from starling.tools.bench.harness.peers import with_modules_server
from starling.tools.bench.harness.results import Plan, Rows
from starling.tools.bench.workloads.cases import Case
from starling.tools.bench.workloads.cpu import run_cases
from starling.tools.bench.workloads.datasets import Dataset, Request, scramble


@dataclass(frozen=True)
class Sketches(Dataset):
    """`create` and `add` are requests without their key and items."""

    create: str = ""
    add: str = ""
    counted: bool = False
    """Whether an increment follows each item."""

    def _collection(self, key: bytes, first: int) -> Iterator[Request]:
        name, *args = self.create.encode().split()
        yield (name, key, *args)
        name, *args = self.add.encode().split()
        for numbers in batched(range(first, first + self.size), 500, strict=False):
            pairs = ((self.member(number), 100 // (scramble(number) % 100 + 1)) for number in numbers)
            yield (name, key, *args, *(arg for pair in pairs for arg in pair[: 1 + self.counted]))


def run_beside_modules(cases: list[Case], plan: Plan) -> Rows:
    return run_cases(replace(plan, programs=with_modules_server(plan.programs)), cases)
