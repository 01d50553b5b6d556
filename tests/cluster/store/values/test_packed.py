"""Tests for small collections that are stored as one serialized buffer, using a Python list as the
reference.
"""

from random import Random

import pytest

from starling.cluster.store.values.packed import Packed
from starling.protocol.rdb.packed import read_listpack, write_listpack

NUMBERS = [
    sign * (1 << bits) + more
    for bits in (0, 7, 12, 15, 23, 31, 62)
    for sign in (1, -1)
    for more in (-1, 0, 1)
]
ELEMENTS = list(
    dict.fromkeys(
        [
            *(
                b"%d" % number
                for number in (*NUMBERS, (1 << 63) - 1, -(1 << 63), 1 << 63, -(1 << 63) - 1, 10**19)
            ),
            *(b"", b"-", b"-0", b"007", b"+1", b"1.5", b" 1", b"a\0b", b"\xff" * 3),
            *(b"x" * size for size in (20, 21, 63, 64, 125, 126, 1000)),
        ]
    )
)

FEW = 20


def packed(elements: list[bytes]) -> Packed:
    collection = Packed()
    collection.extend(elements)
    return collection


@pytest.mark.parametrize("start", range(0, len(ELEMENTS), FEW))
def test_every_element_round_trips(start: int) -> None:
    elements = ELEMENTS[start : start + FEW]
    collection = packed(elements)
    assert collection.packed_elements() == elements
    assert collection.count() == len(elements)
    position = collection.position_of(0)
    for index, element in enumerate(elements):
        assert collection.position_of(index) == position == collection.find(element, 1)
        assert collection.element_at(position) == element
        position = collection.next_position(position)
    assert position == collection.end()


def test_a_field_search_skips_the_values() -> None:
    collection = packed([b"a", b"b", b"b", b"c"])
    assert collection.element_at(collection.next_position(collection.find(b"b", 2))) == b"c"
    assert collection.find(b"c", 2) == collection.find(b"d", 1) == Packed().find(b"a", 1) == -1


def test_random_replacements_match_a_list_and_do_not_affect_other_collections() -> None:
    random = Random(7)
    models: list[list[bytes]] = [[] for _ in range(5)]
    all_packed = [Packed() for _ in models]
    for _ in range(3000):
        number = random.randrange(len(models))
        model, collection = models[number], all_packed[number]
        index = random.randint(0, len(model))
        removed = random.randint(0, min(3, len(model) - index))
        texts = random.choices(ELEMENTS[:-2], k=random.randint(0, 3 if len(model) < FEW else 0))
        collection.remove_elements(collection.position_of(index), removed)
        for text in reversed(texts):
            collection.insert_elements(collection.position_of(index), text)
        model[index : index + removed] = texts
        assert collection.packed_elements() == model
        assert collection.count() == len(model)
    all_packed[0].remove_elements(all_packed[0].position_of(0), all_packed[0].count())
    assert (all_packed[0].packed_elements(), all_packed[0].count()) == ([], 0)
    assert all_packed[1].packed_elements() == models[1]


def test_random_edits_give_the_listpack_that_redis_would_have() -> None:
    random = Random(3)
    texts = [*ELEMENTS, *(b"y" * size for size in (4095, 4096, 16377, 16378))]
    model: list[bytes] = []
    collection = Packed()
    for _ in range(600):
        index, text = random.randint(0, len(model)), random.choice(texts)
        position = collection.position_of(index)
        assert collection.index_of(position) == index
        assert position == collection.skip(collection.first(), index)
        assert collection.previous_position(position) == collection.position_of(max(0, index - 1))
        if index == len(model) or random.random() < 0.4:
            collection.insert_elements(position, text, b"7")
            model[index:index] = text, b"7"
        elif random.random() < 0.5:
            collection.set_element(position, text)
            model[index] = text
            assert collection.equals(position, text)
            assert collection.length_at(position) == len(text)
        else:
            collection.remove_elements(position, 3)
            del model[index : index + 3]
        assert collection.elements_from(position, 4, 2) == model[index : index + 8 : 2]
    assert collection.listpack() == write_listpack(model)
    loaded = Packed()
    assert loaded.load_listpack(collection.listpack())
    assert loaded.packed_elements() == model


def test_a_damaged_listpack_is_refused_or_read_as_the_decoder_reads_it() -> None:
    random = Random(5)
    for _ in range(1500):
        data = bytearray(write_listpack(random.choices(ELEMENTS[:-3], k=3)))
        data[random.randrange(len(data))] = random.choice((0xF0, 0xF4, 0xFF, 0xEF, random.randrange(256)))
        collection = packed([b"old"])
        expected = read_listpack(bytes(data)) if collection.load_listpack(bytes(data)) else [b"old"]
        assert collection.packed_elements() == expected
        assert all(collection.find(element, 1) >= 0 for element in expected)


def test_an_integer_that_is_encoded_as_text_is_refused() -> None:
    assert not Packed().load_listpack(b"\x0a\0\0\0\x01\0\x817\x02\xff")


@pytest.mark.parametrize("step", [1, 2, 3])
def test_searches_in_a_long_collection_follow_its_changes(step: int) -> None:
    random, model, collection = Random(step), [], Packed()
    for turn in range(1500):
        index, text = random.randrange(len(model) + 1), b"%d" % random.randrange(80)
        action = random.choice(("append", "insert", "set", "remove" if turn % 500 > 200 else "append"))
        copied, before = Packed(), model.copy()
        copied.copy_packed(collection)
        if action == "remove":
            collection.remove_elements(collection.position_of(index), 4)
            del model[index : index + 4]
        elif action == "set" and index < len(model):
            collection.set_element(collection.position_of(index), text)
            model[index] = text
        else:
            index = index if action == "insert" else len(model)
            collection.insert_elements(collection.position_of(index), text)
            model.insert(index, text)
        assert (collection.packed_elements(), copied.packed_elements()) == (model, before)
        for wanted in (text, *(b"%d" % random.randrange(80) for _ in range(random.randrange(8)))):
            position = collection.find(wanted, step)
            found = collection.index_of(position) if position >= 0 else None
            assert found == (model[::step].index(wanted) * step if wanted in model[::step] else None)


def test_long_collections_are_not_decoded_on_access(monkeypatch: pytest.MonkeyPatch) -> None:
    collections = [packed([b"%d" % number for number in range(start, start + 100)]) for start in (0, 1)]
    monkeypatch.setattr("starling.cluster.store.values.packed.loads", None, raising=False)
    assert [each.index_of(each.find(b"50", 1)) for each in collections] == [50, 49]
