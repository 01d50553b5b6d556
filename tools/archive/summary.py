"""Counts the writes of a period by time, command and key prefix, in bounded memory."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field
from itertools import chain
from typing import Any

from starling.tools.lib.archives.catalog import show_time
from starling.tools.lib.archives.writes import Writes, only_key, written_keys
from starling.tools.lib.console.quoting import quoted
from starling.tools.lib.console.units import counted, show_duration

_WORDS = rb"(?:[^:\d]{0,64}+:)"
_PREFIX = re.compile(
    rb"[^:]{0,64}+:v?\d:(?:%b{1,3}|(?:[^:.\d]{1,64}+\.){0,4})|[^:]{0,64}+:%b{0,3}|\D{0,64}" % (_WORDS, _WORDS)
).match
"""The parts of a key before the first that looks like an id. Django's version in `:1:page:7` is none."""
_VERSIONED = re.compile(rb"([^:]*+:)(v?\d):").match
_VERSIONS_MAX = 2
_KINDS_MAX = 1000
_ROWS_MAX = 40
_STEPS_MAX = 30
_STEPS_MS = [1000 * each for each in (1, 2, 5, 10, 30, 60, 120, 300, 600, 1800, 3600, 21_600, 86_400)]
_BARS = " .:-=+*#%@"


@dataclass(slots=True)
class _Kind:
    first_ms: int
    last_ms: int = 0
    steps: Counter[int] = field(default_factory=Counter)


class Summary:
    """A kind of write is a command with the prefix of its first key, or with None if it has no key."""

    def __init__(self, from_ms: int, to_ms: int) -> None:
        fitting = (each for each in _STEPS_MS if to_ms - from_ms <= each * _STEPS_MAX)
        self._step_ms = step_ms = next(fitting, _STEPS_MS[-1])
        self._steps = range(from_ms // step_ms, to_ms // step_ms + 1)
        self._kinds: dict[tuple[bytes, bytes | None], _Kind] = {}

    def add(self, writes: Writes) -> None:
        names: list[Any] = []
        for _, command, argv in chain.from_iterable(writes.writes):
            at = only_key(argv[0])
            key = argv[at] if at else next(iter(written_keys(argv)), None)
            names.append((command, key and _PREFIX(key)[0]))  # type: ignore[index]
        step = writes.time_ms // self._step_ms
        for name, count in Counter(names).items() if len(names) > 1 else [(names[0], 1)]:
            kind = self._kinds.get(name) or self._new_kind(name[0], name[1], writes.time_ms)
            kind.last_ms = writes.time_ms
            kind.steps[step] += count

    def _new_kind(self, command: bytes, prefix: bytes | None, time_ms: int) -> _Kind:
        """If ids have got into the prefixes, further ones are cut to their first part, and then to none."""
        if prefix and len(self._kinds) >= _KINDS_MAX:
            prefix = prefix[: prefix.find(b":") + 1]
            if (command, prefix) not in self._kinds and len(self._kinds) >= 2 * _KINDS_MAX:
                prefix = b""
        return self._kinds.setdefault((command, prefix), _Kind(time_ms))

    def _merge_ids(self) -> None:
        """A digit in the second part of a key is an id, and no version, if that part has many values."""
        found = {name: _VERSIONED(name[1] or b"") for name in self._kinds}
        versions = Counter(head for head, _ in {each.groups() for each in found.values() if each})
        with_ids = {prefix for _, prefix in found} - {b":"}
        for name, parts in found.items():
            if parts and (versions[parts[1]] > _VERSIONS_MAX or parts[1] in with_ids):
                kind = self._kinds.pop(name)
                merged = self._kinds.setdefault((name[0], parts[1]), _Kind(kind.first_ms))
                merged.first_ms, merged.last_ms = (
                    min(merged.first_ms, kind.first_ms),
                    max(merged.last_ms, kind.last_ms),
                )
                merged.steps += kind.steps

    def as_json(self) -> dict[str, Any]:
        """The kinds without keys come first, since one flush matters more than many other writes."""
        self._merge_ids()
        ranked = sorted(
            self._kinds.items(), key=lambda each: (each[0][1] is not None, -each[1].steps.total())
        )
        kinds = [
            {
                "command": command.decode(errors="surrogateescape"),
                "prefix": None if prefix is None else prefix.decode(errors="surrogateescape"),
                "writes": kind.steps.total(),
                "first": show_time(kind.first_ms),
                "last": show_time(kind.last_ms),
                "by_time": [kind.steps[step] for step in self._steps],
            }
            for (command, prefix), kind in ranked
        ]
        totals = sum((each.steps for each in self._kinds.values()), Counter[int]())
        times = [{"from": show_time(step * self._step_ms), "writes": totals[step]} for step in self._steps]
        return {"writes": totals.total(), "step_ms": self._step_ms, "times": times, "kinds": kinds}

    def lines(self) -> Iterator[str]:
        summary = self.as_json()
        yield counted(summary["writes"], "write") + "."
        if not summary["writes"]:
            return
        yield f"\n{'writes':>11}  in the {show_duration(self._step_ms)} from"
        yield from (f"{each['writes']:>11,}  {each['from']}" for each in summary["times"])
        by_time = "by time".ljust(len(self._steps) + 2)
        yield f"\n{'writes':>11}  {'first':24}  {'last':24}  {by_time}  command and keys"
        for each in summary["kinds"][:_ROWS_MAX]:
            most = max(each["by_time"]) or 1
            bars = "".join(_BARS[-(-count * (len(_BARS) - 1) // most)] for count in each["by_time"])
            name = quoted(each["command"].encode(errors="surrogateescape"))[1:-1]
            if each["prefix"] is not None:
                name += " " + quoted(each["prefix"].encode(errors="surrogateescape") + b"*")
            yield f"{each['writes']:>11,}  {each['first']}  {each['last']}  {f'|{bars}|':7}  {name}"
        if rest := summary["kinds"][_ROWS_MAX:]:
            count = sum(each["writes"] for each in rest)
            yield f"{count:>11,}  of {counted(len(rest), 'other kind')}, which --json lists"
