"""Tests for postings and the expansion of patterns."""

from fnmatch import fnmatchcase
from random import Random

import pytest
from pyroaring import BitMap

from starling.cluster.search.query.tree import Pattern
from starling.cluster.search.text import sorted_words
from starling.cluster.search.text import terms as terms_module
from starling.cluster.search.text.terms import Terms
from starling.cluster.spec.errors import CommandError


def finish(steps):
    try:
        while True:
            next(steps)
    except StopIteration as end:
        return end.value


def terms_of(words) -> Terms:
    terms = Terms()
    for id_, word in enumerate(words):
        terms.add(word, id_, 1)
    return terms


def edits(first: str, second: str) -> int:
    row = list(range(len(second) + 1))
    for a in first:
        above, row = row, [row[0] + 1]
        for at, b in enumerate(second):
            row.append(min(row[-1] + 1, above[at + 1] + 1, above[at] + (a != b)))
    return row[-1]


@pytest.mark.parametrize(
    ("kind", "distance"),
    [("prefix", 0), ("suffix", 0), ("infix", 0), ("wildcard", 0), ("fuzzy", 1), ("fuzzy", 2), ("fuzzy", 3)],
)
def test_an_expansion_equals_a_scan(kind, distance, monkeypatch):
    monkeypatch.setattr(sorted_words, "PAGE_WORDS", 50)
    rng = Random(1)
    words = sorted({"".join(rng.choices("abcé語", k=rng.randint(1, 6))) for _ in range(1100)})
    terms = terms_of(map(str.encode, words))
    fits = {"prefix": str.startswith, "suffix": str.endswith, "infix": str.__contains__}
    fits |= {"wildcard": fnmatchcase, "fuzzy": lambda word, text: edits(word, text) <= distance}
    for _ in range(8 if distance else 100):
        text = "".join(rng.choices("abé*?" if kind == "wildcard" else "abé", k=rng.randint(1, 5)))
        found = finish(terms.expand(Pattern(text.encode(), kind, distance)))
        assert found == [word.encode() for word in words if fits[kind](word, text)], text


def test_postings_grow_and_shrink_through_every_form():
    rng, terms, model = Random(2), Terms(), {}
    for id_ in range(400):
        for word in dict.fromkeys(b"%d" % rng.paretovariate(0.5) for _ in range(5)):
            terms.add(word, id_, 1 + id_ % 11)
            model.setdefault(word, BitMap()).add(id_)
    for dead in (BitMap(), BitMap(range(0, 400, 2)), BitMap(range(390)), BitMap(range(400))):
        finish(terms.sweep(dead))
        model = {word: ids - dead for word, ids in model.items() if ids - dead}
        assert {word: terms.postings.get(word) for words in terms.words.batches() for word in words} == model
        for word, ids in model.items():
            sets = terms.frequencies(word, 3)
            assert all(sum(amount for some, amount in sets if id_ in some) == 3 + id_ % 11 * 3 for id_ in ids)
        assert finish(terms.union([*model, b"none"])) == BitMap().union(BitMap(), *model.values())
    assert terms.memory_bytes() == 0


def test_words_can_change_during_an_expansion():
    words = [b"w%04d" % number for number in range(2400)]
    terms, pattern = terms_of(words), Pattern(b"w", "prefix")
    steps = terms.expand(pattern)
    next(steps)
    finish(terms.sweep(BitMap(range(600))))
    terms.add(b"w", 0, 1)
    assert finish(steps)[-1800:] == words[600:]
    assert finish(terms.expand(pattern)) == [b"w", *words[600:]]


def test_odd_patterns():
    terms = terms_of([b"a" * 5000, b"a*", b"\xff\xff1", b"b" * 61])
    assert finish(terms.expand(Pattern(b"*a" * 40 + b"*b", "wildcard"))) == []
    assert finish(terms.expand(Pattern(b"a\\*", "wildcard"))) == [b"a*"]
    assert finish(terms.expand(Pattern(b"\xff", "prefix"))) == [b"\xff\xff1"]
    assert finish(terms.expand(Pattern(b"b" * 60, "fuzzy", 1))) == [b"b" * 61]


@pytest.mark.parametrize(
    "pattern", [Pattern(b"a", "prefix"), Pattern(b"a" * 61, "fuzzy", 1), Pattern(b"?" * 1025, "wildcard")]
)
def test_a_limit_gives_an_error(monkeypatch, pattern):
    monkeypatch.setattr(terms_module, "MAX_EXPANSIONS", 2)
    with pytest.raises(CommandError, match=r"at most|more than 2 words"):
        finish(terms_of([b"a1", b"a2", b"a3"]).expand(pattern))


def test_postings_that_were_just_read_show_each_change():
    postings = Terms().postings
    for id_ in range(100):
        before = postings.get(b"word")
        postings.add(b"word", id_)
        assert postings.get(b"word") == BitMap(range(id_ + 1))
        assert len(before) == id_ or before is postings.by_word[b"word"]
        assert postings.has_any(b"word", BitMap([id_])) and not postings.has_any(b"word", BitMap([id_ + 1]))
    for id_ in range(100):
        postings.sweep(b"word", BitMap([id_]))
        assert postings.get(b"word") == BitMap(range(id_ + 1, 100))
