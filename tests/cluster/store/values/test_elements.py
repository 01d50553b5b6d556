"""Tests that the storage of a large list behaves like a Python list."""

from __future__ import annotations

from random import Random
from sys import getsizeof

import pytest

import starling
from starling.cluster.store.values.elements import Elements

SIZES = (0, 1, 3, 3, 3, 20, 253, 254, 700, 3000, 9000)
"""List element sizes in bytes. From 254 on, the stored length is wider, and 9000 exceeds an 8 kB block."""


def change(random: Random, elements: Elements, expected: list[bytes]) -> None:
    """Applies one random change to both the list storage under test and the Python list that it is compared
    with.
    """
    new = [random.randbytes(1) * random.choice(SIZES) for _ in range(random.choice((1, 1, 3, 30)))]
    index = random.randrange(len(expected) + 1)
    kind = random.randrange(9 if index < len(expected) else 5)
    if kind == 0:
        elements.extend(new)
        expected.extend(new)
    elif kind == 1:
        elements.extendleft(new)
        expected[:0] = new[::-1]
    elif kind == 2:
        elements.append(new[0])
        expected.append(new[0])
    elif kind == 3:
        elements.appendleft(new[0])
        expected.insert(0, new[0])
    elif kind == 4:
        elements.insert(index, new[0])
        expected.insert(index, new[0])
    elif kind == 5:
        elements[index] = expected[index] = new[0]
    elif kind == 6:
        del elements[index - len(expected)], expected[index - len(expected)]
    else:
        for _ in range(min(len(expected), len(new))):
            pair = (elements.pop(), expected.pop()) if kind == 7 else (elements.popleft(), expected.pop(0))
            assert pair[0] == pair[1]


@pytest.mark.parametrize("seed", range(20))
def test_random_changes_match_a_python_list(seed: int) -> None:
    random = Random(seed)
    elements, expected = Elements(), list[bytes]()
    for _ in range(600):
        change(random, elements, expected)
        assert len(elements) == len(expected)
        start, stop = sorted(random.randrange(len(expected) + 1) for _ in range(2))
        assert elements.slice(start, stop) == expected[start:stop]
        if expected:
            index = random.randrange(-len(expected), len(expected))
            assert elements[index] == expected[index]
            assert elements.index(expected[index]) == expected.index(expected[index])
    assert [*elements] == expected
    assert [*reversed(elements)] == expected[::-1]
    elements.clear()
    assert [*elements] == []


def test_missing_elements_raise() -> None:
    elements = Elements([b"a"])
    for index in (1, -2):
        with pytest.raises(IndexError):
            elements[index]
    for take in (Elements().pop, Elements().popleft):
        with pytest.raises(IndexError):
            take()
    with pytest.raises(ValueError, match=r"b'b'|not in deque"):
        elements.index(b"b")


def test_changing_the_list_during_iteration_raises() -> None:
    elements = Elements([b"%d" % number for number in range(10_000)])
    with pytest.raises(RuntimeError):
        for element in elements:
            elements.append(element)


@pytest.mark.skipif(not starling.IS_COMPILED, reason="only the compiled build packs elements")
@pytest.mark.parametrize("pushes_left", [False, True])
def test_short_elements_use_little_memory(pushes_left: bool) -> None:
    elements = Elements()
    for number in range(100_000):
        (elements.appendleft if pushes_left else elements.append)(b"%06d" % number)
    assert getsizeof(elements) < 9 * len(elements)
    for _ in range(99_000):
        elements.pop()
    assert getsizeof(elements) < 30_000
