"""Compares ranges and sorted pages with a scan, while ids are added and swept between their steps."""

import random
from math import inf

import pytest
from pyroaring import BitMap

from starling.cluster.search import steps
from starling.cluster.search.budget import Budget, QueryMemory
from starling.cluster.search.collecting import best, sorting
from starling.cluster.search.fields import number_order, numeric
from starling.cluster.search.fields.sort_texts import SortTexts
from starling.cluster.search.query.tree import Range
from starling.cluster.search.schema import Field

IDS = 600
BUDGET = Budget(QueryMemory(lambda: 0))


class Churn:
    """The even ids stay, as those of a snapshot do, and the odd ones come and go."""

    def __init__(self, index, draw, rng):
        self.index, self._draw, self._rng = index, draw, rng
        self.values = {}
        self._sweep, self._swept = iter(()), []
        self._free = rng.sample(range(IDS), IDS)
        while self._free:
            self._add()

    def _add(self):
        id_ = self._free.pop()
        self.values[id_] = self._draw() if self._rng.random() < 0.9 else None
        if self.values[id_] is not None:
            self.index.add(id_, self.values[id_])

    def step(self):
        if self._free:
            self._add()
        if next(self._sweep, True):
            self._free += self._swept
            self._swept = [id_ for id_ in self.values if id_ % 2 and self._rng.random() < 0.5]
            for id_ in self._swept:
                del self.values[id_]
            self._sweep = self.index.sweep(BitMap(self._swept))

    def run(self, steps):
        try:
            while True:
                self.step()
                next(steps)
        except StopIteration as end:
            return end.value

    def check_that_all_is_freed(self):
        list(self._sweep)
        list(self.index.sweep(BitMap(self.values)))
        assert self.index.memory_bytes() == 0


@pytest.fixture(params=range(2))
def rng(request, monkeypatch):
    monkeypatch.setattr(number_order, "_BLOCK_MAX", 16)
    monkeypatch.setattr(number_order, "BLOCKS_PER_STEP", 2)
    monkeypatch.setattr(best, "RUN", 40)
    monkeypatch.setattr(steps, "RUN", 40)
    return random.Random(request.param)


def check_pages(churn, rng, value_of, expected_value, numbers=None):
    keys = [b"%d" % key for key in rng.sample(range(IDS), IDS)]
    for _ in range(60):
        ids = BitMap(rng.sample(range(0, IDS, 2), rng.choice((1, 5, 100, IDS // 2))))
        count, is_descending = rng.choice((1, 10, 100, IDS)), rng.random() < 0.5
        by_key = sorted(ids, key=keys.__getitem__, reverse=is_descending)
        present = [id_ for id_ in by_key if churn.values[id_] is not None]
        expected = sorted(present, key=expected_value, reverse=is_descending)
        expected += [id_ for id_ in by_key if churn.values[id_] is None]
        order = sorting.Order(value_of, is_descending, 32, numbers)
        assert churn.run(sorting.first_ids(keys, ids, count, order, BUDGET)) == expected[:count]
        order = sorting.Order(None, is_descending, 32)
        assert churn.run(sorting.first_ids(keys, ids, count, order, BUDGET)) == by_key[:count]


def test_numbers(rng):
    def number():
        return rng.choice((-inf, inf)) if rng.random() < 0.02 else rng.choice((rng.randrange(3), rng.gauss()))

    index = numeric.NumericIndex(Field(b"n", b"n", "NUMERIC"))
    churn = Churn(index, lambda: [number() for _ in range(rng.choice((1, 1, 3)))], rng)
    for _ in range(100):
        low, high, stable = number(), number(), BitMap(range(0, IDS, 2))
        expected = [id_ for id_ in stable if any(low <= each <= high for each in churn.values[id_] or ())]
        assert list(churn.run(index.match(Range(b"n", low, high))) & stable) == expected
    check_pages(churn, rng, index.first, lambda id_: churn.values[id_][0], index)
    churn.check_that_all_is_freed()


def test_texts(rng):
    index = SortTexts(Field(b"t", b"t", "TAG"))
    churn = Churn(index, lambda: rng.randbytes(rng.choice((0, 1, 253, 254, 255, 2000))), rng)
    check_pages(churn, rng, index.reader(churn.values.get), churn.values.get)
    churn.check_that_all_is_freed()
