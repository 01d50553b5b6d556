"""Tests that the storage of a large list behaves like a Python list."""

from __future__ import annotations

from collections.abc import Iterable
from random import Random
from types import SimpleNamespace

import pytest

import starling
from starling.cluster.store.values.elements import Elements
from starling.cluster.store.values.list import List
from starling.protocol.rdb.encode import quicklist_nodes
from starling.protocol.rdb.records import PLAIN_BYTES, ListRecord

SIZES = (0, 1, 3, 3, 3, 20, 63, 64, 126, 700, 4096, 9000)
"""Element sizes in bytes, for each width of a listpack entry's lengths. 9000 exceeds an 8 kB block."""


def elements_of(items: Iterable[bytes]) -> Elements:
    result = Elements()
    for item in items:
        result.push(item, False)
    return result


def change(random: Random, elements: Elements, expected: list[bytes]) -> None:
    """Applies one random change to both the storage under test and the Python list."""
    new = [bytes([random.choice(b"1a")]) * random.choice(SIZES) for _ in range(random.choice((1, 1, 3, 30)))]
    kind, flag = random.randrange(7) if expected else 0, random.random() < 0.5
    index = random.randrange(len(expected) or 1)
    if kind < 2:
        for element in new:
            elements.push(element, flag)
            expected.insert(0 if flag else len(expected), element)
    elif kind == 2:
        assert elements.insert(expected[index], new[0], flag)
        expected.insert(expected.index(expected[index]) + (not flag), new[0])
    elif kind == 3:
        elements.replace(index, new[0])
        expected[index] = new[0]
    elif kind == 4:
        matches = [at for at, each in enumerate(expected) if each == new[0]][:: -1 if flag else 1]
        assert elements.indexes(new[0], flag, 1, len(new), len(expected)) == matches[1 : 1 + len(new)]
        assert elements.remove(new[0], flag, len(new)) == len(matches[: len(new)])
        for at in sorted(matches[: len(new)], reverse=True):
            del expected[at]
    elif kind == 5:
        assert elements.pop(flag) == expected.pop(0 if flag else -1)
    else:
        elements.drop_end(len(new), flag)
        expected[:] = expected[len(new) :] if flag else expected[: -len(new)]


@pytest.mark.parametrize("seed", range(10))
def test_random_changes_match_a_python_list(seed: int) -> None:
    random = Random(seed)
    elements, expected = Elements(), list[bytes]()
    for _ in range(600):
        change(random, elements, expected)
        assert len(elements) == len(expected)
        start, stop = sorted(random.randrange(len(expected) + 1) for _ in range(2))
        assert elements.slice(start, stop) == expected[start:stop]
        if start < stop:
            assert elements.at(start) == expected[start]
    assert [*elements] == [*elements.copy()] == expected
    elements.free_some(len(expected))
    assert [*elements] == []
    assert elements.allocations()[:2] == Elements().allocations()[:2]


@pytest.mark.parametrize("plain_bytes", [1, 3, 700, PLAIN_BYTES])
@pytest.mark.parametrize("sizes", [SIZES, (1, 2, 18)])
def test_quicklist_nodes_depend_only_on_the_content(sizes: tuple[int, ...], plain_bytes: int) -> None:
    random, elements, written = Random(1), Elements(), list[int | bytes]()
    for _ in range(30_000 // max(sizes) + 100):
        elements.push(bytes([random.choice(b"1a")]) * random.choice(sizes), random.random() < 0.5)
    list(elements.write_nodes(SimpleNamespace(length=written.append, string=written.append), plain_bytes))
    nodes = quicklist_nodes(ListRecord([*elements], plain_bytes))
    assert written == [len(nodes), *(part for node in nodes for part in node)]


@pytest.mark.parametrize("sizes", [SIZES, (1, 2, 18)])
def test_packed_nodes_of_any_size_are_appended_whole(sizes: tuple[int, ...]) -> None:
    random, elements, expected = Random(1), Elements(), list[bytes]()
    for _ in range(20):
        count, node = random.randrange(50_000 // max(sizes)), List()
        node.extend([bytes([random.choice(b"1a")]) * random.choice(sizes) for _ in range(count)])
        elements.append_packed(node)
        expected += node.packed_elements()
        change(random, elements, expected)
    assert [elements.at(index) for index in range(len(elements))] == expected


def test_missing_elements_are_reported() -> None:
    elements = elements_of([b"a"])
    with pytest.raises(IndexError):
        elements.at(1)
    with pytest.raises(IndexError):
        Elements().pop(True)
    assert not elements.insert(b"b", b"c", True)


def test_changing_the_list_during_iteration_raises() -> None:
    elements = elements_of([b"a", b"b"])
    with pytest.raises(RuntimeError):
        for element in elements:
            elements.push(element, False)


@pytest.mark.skipif(not starling.IS_COMPILED, reason="only the compiled build packs elements")
@pytest.mark.parametrize("left", [False, True])
def test_short_elements_use_little_memory(left: bool) -> None:
    elements = Elements()
    for number in range(100_000):
        elements.push(b"e%05d" % (number % 100), left)
    assert sum(elements.allocations()[1:]) < 9 * len(elements)
    for number in range(99):
        elements.remove(b"e%05d" % number, left, 100_000)
    assert sum(elements.allocations()[1:]) < 15 * len(elements)
