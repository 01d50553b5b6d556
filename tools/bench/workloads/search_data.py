"""The documents, vectors and queries of the Search section. The same number always gives the same item."""

from __future__ import annotations

from collections.abc import Callable
from functools import cache
from random import Random
from typing import Any

lazy import numpy as np

from starling.tools.bench.workloads.datasets import Request

DIMENSIONS = 384
NEIGHBORS = 10
SCHEMA = "category TAG brand TAG SORTABLE owner TAG price NUMERIC SORTABLE stock NUMERIC body TEXT"
USERS = 1000
"""Queries take turns among so many owners, who have ten documents each."""
_WORDS, _STOPWORDS = 50_000, 10
"""A word that is drawn from the texts is then in 7% of them on average, as in English prose."""
_TOPICS = 300
_SYLLABLES = [first + second for first in "bdfgklmnprtvz" for second in "aiou"]


def request(template: str, *values: str | bytes) -> Request:
    """Splits a template at spaces, and replaces each `?` with the next value."""
    left = (each.encode() if isinstance(each, str) else each for each in values)
    return tuple(next(left) if each == "?" else each.encode() for each in template.split())


@cache
def _word(rank: int) -> str:
    number, base = rank * 7919, len(_SYLLABLES)
    return "".join(_SYLLABLES[number // base**position % base] for position in range(3))


def _words(random: Random, count: int) -> list[str]:
    """Their frequencies follow Zipf's law, without the first ranks, which an index drops as stopwords."""
    return [_word(int(_STOPWORDS * (_WORDS / _STOPWORDS) ** random.random())) for _ in range(count)]


def _drawn(number: int, count: int = 1) -> str:
    """Returns the union of some words, drawn as from a document."""
    return "|".join(_words(Random(number), count))


def product(key: int, number: int) -> Request:
    random = Random(number)
    body = " ".join(_words(random, random.randint(40, 80)))
    tags = f"category c{random.randrange(20)} brand b{random.randrange(20)} owner u{key // 10}"
    numbers = f"price {random.randrange(100_000) / 100} stock {random.randrange(100)}"
    return request(f"HSET doc:{key} {tags} {numbers} body ?", body)


def _search(query: str, options: str = "") -> Request:
    return request(f"FT.SEARCH idx ? {options} DIALECT 2", query)


def _prices(number: int, width: int) -> str:
    return f"@price:[{number * 37 % 900} {number * 37 % 900 + width}]"


def _groups(query: str, groups: str, reducers: str = "REDUCE COUNT 0") -> Request:
    return request(f"FT.AGGREGATE idx ? GROUPBY {groups} {reducers} TIMEOUT 0 DIALECT 2", query)


_SUMS = " ".join(f"REDUCE {function} 1 @price" for function in ("SUM", "AVG", "MIN", "MAX"))

QUERIES: dict[str, tuple[str, Callable[[int], Request]]] = {
    "tag": ("a tag of 5% of the documents", lambda n: _search(f"@category:{{c{n % 20}}}")),
    "tag-rare": ("one user's ten documents", lambda n: _search(f"@owner:{{u{n % USERS}}}")),
    "range": ("a range with 1% of the documents", lambda n: _search(_prices(n, 10))),
    "range-tag": ("a range and a tag", lambda n: _search(f"{_prices(n, 100)} @category:{{c{n % 20}}}")),
    "text": ("a word from the text", lambda n: _search(_drawn(n))),
    "text-any": ("any of five words", lambda n: _search(_drawn(n, 5))),
    "text-and": ("two common words", lambda n: _search(f"{_word(20 + n % 11)} {_word(31 + n % 17)}")),
    "text-phrase": ("a phrase", lambda n: _search(f'"{_word(20 + n % 11)} {_word(31 + n % 17)}"')),
    "text-prefix": ("a prefix", lambda n: _search(f"{_drawn(n)[:4]}*")),
    "text-fuzzy": ("a fuzzy word", lambda n: _search(f"%{_drawn(n)}%")),
    "sorted": ("a tag, sorted by a number", lambda n: _search(f"@category:{{c{n % 20}}}", "SORTBY price")),
    "sorted-all": ("all documents, sorted by a number", lambda _: _search("*", "SORTBY price DESC")),
    "aggregate": (
        "the averages of 20 groups",
        lambda n: _groups(_prices(n, 100), "1 @category", "REDUCE AVG 1 @price"),
    ),
    "aggregate-counts": ("the counts of 20 tags", lambda _: _groups("*", "1 @category")),
    "aggregate-sortable": ("the counts of 20 sortable tags", lambda _: _groups("*", "1 @brand")),
    "aggregate-total": ("the count of all documents", lambda _: _groups("*", "0")),
    "aggregate-sums": ("four reducers of 20 sortable tags", lambda _: _groups("*", "1 @brand", _SUMS)),
    "tagvals": ("the values of a tag field", lambda _: request("FT.TAGVALS idx category")),
}
"""The description of each query, and the function that returns its nth request."""


def embeddings(count: int) -> Any:
    """Returns a matrix of unit vectors that resemble sentence embeddings.

    They share a direction, gather around topics, and vary most along a few axes. Uniform random vectors have
    no near neighbors, which would be unfair to a graph.
    """
    random = np.random.default_rng(1)
    rotation = np.linalg.qr(random.normal(size=(DIMENSIONS, DIMENSIONS))).Q
    axes = (rotation * np.exp(-np.arange(DIMENSIONS) / 45)).T.astype(np.float32)
    topics = random.normal(0, 0.8, (_TOPICS, DIMENSIONS)) + random.normal(0, 0.4, DIMENSIONS)
    found = random.standard_normal((count, DIMENSIONS), np.float32)
    found += topics.astype(np.float32)[random.integers(_TOPICS, size=count)]
    found = found @ axes
    found /= np.linalg.norm(found, axis=1, keepdims=True)
    return found


def knn(vector: bytes, effort: int = 0, condition: str = "*") -> Request:
    query = (
        f"{condition}=>[KNN {NEIGHBORS} @vector $blob{f' EF_RUNTIME {effort}' if effort else ''} AS distance]"
    )
    return request(
        "FT.SEARCH idx ? PARAMS 2 blob ? SORTBY distance RETURN 1 distance DIALECT 2", query, vector
    )
