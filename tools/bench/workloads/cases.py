"""Describes a row of CPU time as request templates, and turns them into batches of encoded requests.

A template is one or more requests, separated by semicolons. An argument may contain one placeholder:

    $key, $key+1        an existing key; another one in the same hash slot
    $tmp, $tmp+1        a key in that slot that does not exist, and that no other request uses
    $member, $member+3  an existing member or field; the one three positions later
    $fresh, $new        a member that does not exist; a value that differs from the stored one

_FIELDS lists the others. No two requests of a batch get the same element, unless the case is skewed.
"""

from __future__ import annotations

import math
import random
import re
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from functools import cache
from itertools import accumulate, count
from typing import NamedTuple

from starling.tools.bench.workloads.connections import Chunk, pipelines
from starling.tools.bench.workloads.datasets import AREA_KM, TTL_S, Dataset, Request, scramble

PIPELINE = 16
NO_DATA = Dataset("string", 0)
_BATCH_MAX = 10_000
_FRESH = 50_000_000
"""Above the number of every member in a data set."""
_PLACEHOLDER = re.compile(r"(.*?)\$([a-z_]+)(?:\+(\d+))?(.*)")
_SPAN = re.compile(r"\$(?:member|value|score|index|id)\+(\d+)")


@dataclass(frozen=True)
class Case:
    """One row. Only `request` is timed; `before` and `undo` keep the data steady from batch to batch."""

    id: str
    request: str = ""
    undo: str = ""
    before: str = ""
    data: Dataset = NO_DATA
    mix: tuple[tuple[int, str], ...] = ()
    """Weighted templates that take the place of `request`. Their keys and members are Zipf-distributed."""
    setup: tuple[tuple[str, ...], ...] = ()
    """Requests that are sent once, such as SCRIPT LOAD."""
    policy: str = ""
    """The maxmemory-policy."""
    evicts: bool = False
    """Whether maxmemory is set to the size of the data set."""
    listener: str = ""
    """The subscription of an extra client, which receives one message per request."""
    alters: bool = False
    """Whether the data keeps its size but not its content, so that the next row must load it again."""
    misses: bool = False
    """Whether the requests are meant to find or change nothing."""
    depth: int = PIPELINE
    """The pipeline depth of the timed requests. The requests of one template are always sent together."""


class Draw(NamedTuple):
    """What one use of a template works on. `serial` increases with every use."""

    key: int
    element: int
    serial: int


def _number(data: Dataset, draw: Draw, offset: int) -> int:
    return draw.key * data.size + draw.element + offset


_FIELDS: dict[str, Callable[[Dataset, Draw, int], bytes]] = {
    "key": lambda data, draw, offset: data.key(draw.key, offset),
    "tmp": lambda data, draw, offset: b"{%b}:t%d" % (data.key(draw.key), draw.serial * 10 + offset),
    "cold": lambda data, draw, _: data.key(scramble(draw.serial) % (data.keys * 5)),  # 4 in 5 do not exist.
    "member": lambda data, draw, offset: data.member(_number(data, draw, offset)),
    "value": lambda data, draw, offset: data.value(_number(data, draw, offset)),
    "fresh": lambda data, draw, offset: data.member(_FRESH + draw.serial * 10 + offset),
    "new": lambda data, draw, offset: data.value(_FRESH + draw.serial * 10 + offset),
    "document": lambda data, draw, _: data.document(draw.key),
    "index": lambda _, draw, offset: b"%d" % (draw.element + offset),
    "last": lambda data, _, __: b"%d" % (data.size - 1),
    "size": lambda data, _, __: b"%d" % data.size,
    "score": lambda data, draw, offset: data.score(draw.element + offset),
    "id": lambda data, draw, offset: data.entry_id(draw.element + offset),
    "next_id": lambda data, draw, _: data.entry_id(_FRESH + draw.serial),
    "lon": lambda data, draw, _: data.position(_number(data, draw, 0))[0],
    "lat": lambda data, draw, _: data.position(_number(data, draw, 0))[1],
    "km": lambda data, _, __: b"%.2f" % (AREA_KM * math.sqrt(10 / data.size / math.pi)),  # About 10 members.
    "n": lambda _, draw, offset: b"%d" % (scramble(draw.serial + offset) % 1000 + 1),
    "serial": lambda _, draw, offset: b"%d" % (draw.serial + offset),
    "ttl": lambda _, draw, __: b"%d" % (TTL_S + scramble(draw.serial) % TTL_S),
    "at": lambda _, draw, __: b"%d" % (time.time() + TTL_S + scramble(draw.serial) % TTL_S),
    # Values are lowercase ASCII, in which each byte starts with the bits 0 and 1.
    "bit": lambda data, draw, offset: b"%d" % (scramble(draw.serial) % data.value_bytes[0] * 8 + offset),
}


class Batch(NamedTuple):
    """The encoded requests of a case: those that are timed, and those that run before and after them."""

    before: list[Chunk]
    timed: list[Chunk]
    undo: list[Chunk]


class Batches:
    """Makes the batches of one case. `constants` gives values to extra placeholders, which take turns."""

    def __init__(self, case: Case, constants: dict[str, Sequence[bytes]]) -> None:
        self._case = case
        self._constants = constants
        self._random = random.Random(case.id)
        self._serials = count(1)
        templates = " ".join((case.request, case.before, case.undo, *(text for _, text in case.mix)))
        span = 1 + max(map(int, _SPAN.findall(templates)), default=0)
        self._elements = range(0, max(case.data.size - span, 0) + 1, span)
        # A batch adds or removes at most a tenth of a collection, or one request's worth of a small one.
        distinct = case.data.keys * max(len(self._elements) // 10, 1)
        self._largest = _BATCH_MAX if case.mix else min(distinct, _BATCH_MAX)

    def make(self, uses: int) -> list[Batch]:
        """Returns batches in which the case's template is used that many times in all."""
        return [self._batch(min(self._largest, uses - done)) for done in range(0, uses, self._largest)]

    def _batch(self, uses: int) -> Batch:
        case = self._case
        if case.mix:
            return Batch([], list(pipelines(self.mixed(uses), case.depth)), [])
        draws = self._distinct(uses)
        return Batch(
            list(pipelines(self._fill(case.before, draws))),
            list(pipelines(self._fill(case.request, draws), case.depth)),
            list(pipelines(self._fill(case.undo, draws))),
        )

    def _distinct(self, uses: int) -> list[Draw]:
        keys = self._random.sample(range(self._case.data.keys), min(uses, self._case.data.keys))
        elements = self._elements
        turns = self._random.sample(range(len(elements)), -(-uses // len(keys)))
        pairs = ((key, elements[(turn + scramble(key)) % len(elements)]) for turn in turns for key in keys)
        return [Draw(*next(pairs), next(self._serials)) for _ in range(uses)]

    def mixed(self, uses: int) -> Iterator[Sequence[Request]]:
        """Draws that many templates from the case's mix, and returns the requests of each."""
        weights, templates = zip(*self._case.mix, strict=True)
        chosen = self._random.choices(templates, weights, k=uses)
        keys = self._skewed(range(self._case.data.keys), uses)
        elements = self._skewed(self._elements, uses)
        draws: dict[str, list[Draw]] = {template: [] for template in templates}
        for template, key, element in zip(chosen, keys, elements, strict=True):
            draws[template].append(Draw(key, element, next(self._serials)))
        filled = {template: iter(self._fill(template, draws[template])) for template in templates}
        return (next(filled[template]) for template in chosen)

    def _skewed(self, numbers: range, uses: int) -> list[int]:
        return self._random.choices(numbers, cum_weights=_zipf(len(numbers)), k=uses)

    def _fill(self, template: str, draws: list[Draw]) -> Iterable[Sequence[Request]]:
        """Returns the template's requests for each draw."""
        requests = [
            zip(*[self._column(arg, draws) for arg in request.split()], strict=True)
            for request in template.split(";")
            if request
        ]
        return zip(*requests, strict=True)

    def _column(self, arg: str, draws: list[Draw]) -> list[bytes]:
        """Returns one argument's value for each draw."""
        match = _PLACEHOLDER.fullmatch(arg)
        if match is None:
            return [arg.encode()] * len(draws)
        if values := self._constants.get(match[2]):
            return [values[draw.serial % len(values)] for draw in draws]
        field, data, offset = _FIELDS[match[2]], self._case.data, int(match[3] or 0)
        prefix, suffix = match[1].encode(), match[4].encode()
        return [prefix + field(data, draw, offset) + suffix for draw in draws]


@cache
def _zipf(size: int) -> list[float]:
    """Returns cumulative weights under which the nth item is chosen 1/n times as often as the first."""
    return list(accumulate(1 / rank for rank in range(1, size + 1)))


def repeated(args: str, times: int) -> str:
    """Repeats arguments with increasing offsets: "$member" becomes "$member+0 $member+1" and so on."""
    return " ".join(re.sub(r"\$[a-z_]+", rf"\g<0>+{offset}", args) for offset in range(times))


def on(sizes: dict[str, Dataset], *cases: Case) -> list[Case]:
    """Returns each case once per data set, with the data set's name appended to its ID."""
    return [
        replace(case, id=f"{case.id}:{name}", data=data) for name, data in sizes.items() for case in cases
    ]
