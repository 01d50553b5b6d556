"""Compares growing and shrinking containers with Python's lists and dicts."""

import json
import os
import tracemalloc
from random import Random

import pytest

from starling.cluster.store.json.branch import Branch, fitted, size_of, text_of
from starling.cluster.store.json.nodes import child, children, length, names_of, spliced, with_child, without

RUNS = int(os.environ.get("STARLING_JSON_RUNS", "600"))


def text(value) -> bytes:
    return json.dumps(value, separators=(",", ":")).encode()


def draw(random: Random):
    size = (
        random.choice((1010, 400)) + random.randrange(20) if random.random() < 0.1 else random.randrange(12)
    )
    return random.choice((size, "x" * size, '],"\\' * (size // 6), [7] * (size // 2), {"a": "x" * size}))


def check(node, model) -> None:
    expected = text(model)
    assert (text_of(node), size_of(node), length(node)) == (expected, len(expected), len(model))
    parts = node.parts if isinstance(node, Branch) else [node]
    assert all(len(part) <= 1024 for part in parts if isinstance(part, bytes))
    assert len(parts) <= 2 + len(expected) / 100


def test_an_array():
    random, node, model = Random(1), b"[]", []
    for turn in range(RUNS):
        start = random.choice((0, len(model), random.randint(0, len(model))))
        stop = min(len(model), start + random.randrange(2 if turn % 200 < 100 else 20))
        assert [*map(text_of, children(node, start, stop))] == [*map(text, model[start:stop])]
        if start < stop and random.random() < 0.4:
            model[start] = draw(random)
            node = with_child(node, start, fitted(text(model[start])))
            assert text_of(child(node, start)) == text(model[start])
        else:
            model[start:stop] = values = [draw(random) for _ in range(random.randrange(4))]
            node = spliced(node, start, stop, text(values), len(values))
        assert child(node, len(model)) is None
        check(node, model)


def test_an_object():
    random, node, model = Random(2), b"{}", {}
    for turn in range(RUNS):
        if model and random.random() < (0.2 if turn % 300 < 150 else 0.8):
            members, name = [*model.items()], random.choice([*model])
            members[[*model].index(name)] = members[-1]
            node, model = without(node, text(name)), dict(members[:-1])
            assert child(node, text(name)) is None
        else:
            name = str(random.randrange(120)) * (600 if random.random() < 0.02 else 1)
            model[name] = draw(random)
            node = with_child(node, text(name), text(model[name]))
        for name in random.sample([*model], min(3, len(model))):
            assert text_of(child(node, text(name))) == text(model[name])
        check(node, model)
    assert names_of(node) == [*map(text, model)]


@pytest.mark.parametrize("key", [1500, b'"1500"'])
def test_a_small_change_of_a_large_container_copies_little(key):
    values = ["x" * 50] * 3000
    node = fitted(text(values if key == 1500 else dict(enumerate(values))))
    child(node, key)
    tracemalloc.start()
    try:
        node = without(with_child(node, key, b"12345"), key)
        assert tracemalloc.get_traced_memory()[1] < size_of(node) / 10
    finally:
        tracemalloc.stop()
