"""Words in one piece of memory, compared with a plain list of them."""

from collections.abc import Sequence
from random import Random

import pytest

from starling.cluster.store.values.packed import Packed
from starling.cluster.store.values.ranking import Ranking

NUMBERS = [
    sign * (1 << bits) + more
    for bits in (0, 7, 12, 15, 23, 31, 62)
    for sign in (1, -1)
    for more in (-1, 0, 1)
]
WORDS = list(
    dict.fromkeys(
        [
            *(
                b"%d" % number
                for number in (*NUMBERS, (1 << 63) - 1, -(1 << 63), 1 << 63, -(1 << 63) - 1, 10**19)
            ),
            *(b"", b"-", b"-0", b"007", b"+1", b"1.5", b" 1", b"a\0b", b"\xff" * 3),
            *(b"x" * size for size in (20, 21, 239, 240, 255, 256, 1000)),
        ]
    )
)

FEW = 20


def packed(elements: Sequence[bytes | float]) -> Packed:
    made = Packed()
    assert made.replace_elements(made.end(), 0, elements)
    return made


@pytest.mark.parametrize("start", range(0, len(WORDS), FEW))
def test_each_word_comes_back_as_it_was(start: int) -> None:
    elements = WORDS[start : start + FEW]
    made = packed(elements)
    assert made.packed_elements() == elements
    assert made.count() == len(elements)
    position = made.position_of(0)
    for index, element in enumerate(elements):
        assert made.position_of(index) == position == made.find(element, 1)
        assert made.element_at(position) == element
        position = made.next_position(position)
    assert position == made.end()


def test_only_every_second_word_is_looked_at_for_a_field() -> None:
    made = packed([b"a", b"b", b"b", b"c"])
    assert made.element_at(made.next_position(made.find(b"b", 2))) == b"c"
    assert made.find(b"c", 2) == made.find(b"d", 1) == Packed().find(b"a", 1) == -1


def test_words_are_replaced_anywhere_and_one_does_not_disturb_another() -> None:
    random = Random(7)
    models: list[list[bytes]] = [[] for _ in range(5)]
    all_packed = [Packed() for _ in models]
    for _ in range(3000):
        number = random.randrange(len(models))
        model, made = models[number], all_packed[number]
        index = random.randint(0, len(model))
        gone = random.randint(0, min(3, len(model) - index))
        texts = random.choices(WORDS[:-2], k=random.randint(0, 3 if len(model) < FEW else 0))
        made.replace_elements(made.position_of(index), gone, texts)
        model[index : index + gone] = texts
        assert made.packed_elements() == model
        assert made.count() == len(model)
    all_packed[0].replace_elements(all_packed[0].position_of(0), all_packed[0].count(), ())
    assert (all_packed[0].packed_elements(), all_packed[0].count()) == ([], 0)
    assert all_packed[1].packed_elements() == models[1]


def test_too_many_words_or_too_long_ones_are_refused_and_nothing_changes() -> None:
    made = packed([b"a", b"b"])
    for refused in ([b"x"] * 200, [b"x" * 9000]):
        assert not made.replace_elements(made.position_of(1), 1, refused)
        assert made.packed_elements() == [b"a", b"b"]


def test_members_with_scores_are_ranked_as_a_large_sorted_set_ranks_them() -> None:
    items = sorted(
        (score, member)
        for score in (float("-inf"), -1.5, 1.0, 2.5e300, float("inf"))
        for member in (b"", b"1", b"ab")
    )
    made = packed([element for score, member in items for element in (member, score)])
    ranking = Ranking(items)
    for score, member in [*items, (0.5, b"a"), (1.0, b"aa"), (1.0, b"zz"), (1.0, b"0")]:
        for inclusive in (False, True):
            assert made.packed_rank(score, member, inclusive) == ranking.rank(
                score, member, inclusive=inclusive
            )
    for start, stop in ((0, 100), (3, 7), (7, 7), (0, -1), (40, 50)):
        assert made.scored(start, stop) == ranking.slice(start, stop)
    assert made.score_at(made.next_position(made.position_of(0))) == float("-inf")
