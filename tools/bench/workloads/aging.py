"""The workloads that age a server's data: drifting sizes, scattered deletes and expiry, shrinking values."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from typing import TypeAlias

from starling.tools.bench.workloads.datasets import Dataset, Request, scramble
from starling.tools.bench.workloads.shapes import COLLECTIONS

Template: TypeAlias = Sequence[Request]
"""The requests for one key. Each has a placeholder for the key as its first argument."""

DELETE: Template = [(b"DEL", b"")]
EXPIRE: Template = [(b"PEXPIRE", b"", 1)]
TYPES = {"string": Dataset("string", 1), "appended": Dataset("string", 1), **COLLECTIONS}
_MB = 1 << 20
_KEY_BYTES = _ELEMENT_BYTES = 50
_REMOVE = {"hash": b"HDEL", "set": b"SREM", "zset": b"ZREM", "stream": b"XDEL"}


@dataclass(frozen=True)
class Phase:
    """Applies one of the templates to each numbered key, or with `spares_tenth` to a random nine of ten."""

    templates: Sequence[Template]
    numbers: range
    spares_tenth: bool = False

    def requests(self) -> Iterator[Sequence[Request]]:
        for number in _nine_of_ten(self.numbers) if self.spares_tenth else self.numbers:
            key = b"key:%d" % number
            yield [(each[0], key, *each[2:]) for each in self.templates[number % len(self.templates)]]


@dataclass(frozen=True)
class Aging:
    """One workload, and the settings of its servers."""

    phases: Sequence[Phase]
    limit_bytes: int = 0
    """How far `maxmemory` is above the empty server's `used_memory`, or 0 for no limit."""
    standalone: bool = False


def agings(keys: int) -> dict[str, Aging]:
    """Returns the workloads by ID. The sizes in the IDs hold if `keys` is a million."""
    mb = max(_MB * keys // 1_000_000, 1)
    found = {}
    for limit in (20, 100):
        count = keys * limit // 100
        phases = [Phase(_strings(50), range(count)), Phase(_strings(400), range(count, 2 * count))]
        found[f"aged:cache-{limit}mb"] = Aging(phases, limit * mb, standalone=True)
    phases = [Phase(_strings(200), range(2 * keys)), Phase([DELETE], range(2 * keys), spares_tenth=True)]
    found["aged:delete-2m"] = Aging(phases, standalone=True)
    for name in TYPES:
        phases = [fill(name, (2, 3, 5), 20 * mb)]
        for sizes in ((150, 300, 600), (10, 20, 30)):
            phases.append(fill(name, sizes, 20 * mb, phases[-1].numbers.stop))
        found[f"aged:drift:{name}"] = Aging(phases, 20 * mb)
        full = fill(name, (3, 5, 10, 20, 50), 60 * mb)
        removal = Phase([DELETE, EXPIRE], full.numbers, spares_tenth=True)
        found[f"aged:scatter:{name}"] = Aging([full, removal])
        lengths = (*range(20, 120, 5), 2000)
        full = fill(name, lengths, 60 * mb)
        shrink = Phase([_shrink(_value(name, size)) for size in lengths], full.numbers)
        found[f"aged:shrink:{name}"] = Aging([full, shrink])
    return found


def _nine_of_ten(numbers: range) -> Iterable[int]:
    return (number for number in numbers if scramble(number) % 10)


def _strings(length: int) -> list[Template]:
    return [list(Dataset("string", 1, value_bytes=(length, length)).requests())]


def _value(name: str, size: int) -> Dataset:
    """Returns a collection of `size` elements, or a string of about as many bytes as they have."""
    data = TYPES[name]
    if data.kind == "string":
        return replace(data, value_bytes=(size * _ELEMENT_BYTES,) * 2)
    if data.kind == "stream":  # Each entry takes a request, so longer ones load faster.
        return replace(data, size=size, value_bytes=(100, 300))
    return replace(data, size=size, member_suffix=b"0" * (12 if data.integers else 40))


def fill(name: str, sizes: Sequence[int], total_bytes: int, first: int = 0) -> Phase:
    """Writes new keys of the given sizes in turn, until their arguments add up to about `total_bytes`."""
    templates = [list(_value(name, size).requests()) for size in sizes]
    if name == "appended":  # Servers store a string differently once it has been edited.
        templates = [[*each, (b"APPEND", b"", b"more")] for each in templates]
    args = [arg for template in templates for request in template for arg in request[2:]]
    key_bytes = _KEY_BYTES + sum(len(arg) for arg in args if isinstance(arg, bytes)) // len(templates)
    return Phase(templates, range(first, first + total_bytes // key_bytes + 1))


def _shrink(data: Dataset) -> Template:
    """Removes nine tenths of a value."""
    if data.kind == "string":
        return _strings(data.value_bytes[0] // 10)[0]
    if data.kind == "list":
        return [(b"LTRIM", b"", 0, data.size // 10)]
    name_of = data.entry_id if data.kind == "stream" else data.member
    names = list(map(name_of, _nine_of_ten(range(1, data.size))))
    if data.field_ttl:
        return [(b"HPEXPIRE", b"", 1, b"FIELDS", len(names), *names)]
    return [(_REMOVE[data.kind], b"", *names)]
