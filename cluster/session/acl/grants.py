"""Precomputes what a user's selectors allow for one command, so that a check only has to match patterns.

This is a shortcut for allowed requests. It may demand more than the rules do, but never less. If it does not
cover a request, Selector.denial() decides.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from starling.cluster.session.acl.selector import ANY, CHANNELS, Selector, access_of
from starling.cluster.spec.command import CommandSpec, KeySpec
from starling.protocol.glob import Glob


class _Arguments:
    """Keys or channels of a request, each of which must match one of `patterns`.

    They are at the indexes that `finder` returns, or else from `first` to `last`, which counts from the end
    if it is negative. With a `count_index`, the argument at that index gives their number.
    """

    __slots__ = ("count_index", "finder", "first", "initials", "last", "patterns", "step")

    def __init__(
        self,
        patterns: list[Glob],
        first: int = 1,
        last: int = -1,
        step: int = 1,
        count_index: int = 0,
        finder: Callable[[list[bytes]], list[int]] | None = None,
    ) -> None:
        self.patterns, self.finder = patterns, finder
        self.initials = bytes(pattern.initial for pattern in patterns)
        """Rules out most patterns without a look at them."""
        self.first, self.last, self.step, self.count_index = first, last, step, count_index

    def match(self, argv: list[bytes]) -> bool:
        if self.finder is not None:
            for index in self.finder(argv):  # noqa: SIM110 - a generator would be slower
                if not self._matches(argv[index]):
                    return False
            return True
        index, last = self.first, self.last if self.last >= 0 else len(argv) + self.last
        if self.count_index:
            count = _count(argv[self.count_index]) if self.count_index < len(argv) else -1
            if count < 0:
                return False
            last = index + (count - 1) * self.step
        while index <= last and index < len(argv):
            if not self._matches(argv[index]):
                return False
            index += self.step
        return True

    def _matches(self, name: bytes) -> bool:
        for index, initial in enumerate(self.initials):
            if not initial or (name and initial == name[0]):
                pattern = self.patterns[index]
                if pattern.matches(name):
                    return True
        return False


def _count(text: bytes) -> int:
    """Parses a `numkeys` argument of up to six digits. Returns -1 for any other text."""
    if not 0 < len(text) <= 6:
        return -1
    count = 0
    for digit in text:
        if not 48 <= digit <= 57:
            return -1
        count = 10 * count + digit - 48
    return count


class Grants:
    """The requests for one command that a list of selectors certainly allows."""

    __slots__ = ("_by_flags", "_demands", "_key_flags", "_selectors", "_spec")

    def __init__(self, spec: CommandSpec, selectors: Sequence[Selector]) -> None:
        self._spec = spec
        self._key_flags = spec.key_flags
        self._selectors = [each for each in selectors if each.permits(spec.name) or "no_auth" in spec.flags]
        self._demands = self._demands_for(None if spec.key_flags is None else ANY)
        """For each selector, the arguments that it restricts."""
        self._by_flags: dict[str, list[list[_Arguments]]] = {}
        """The same for each result of the command's `key_flags`, as for SET with and without GET."""

    def cover(self, argv: list[bytes]) -> bool:
        """Returns True if one selector allows the request, and False if that is not certain."""
        if _is_one_met(self._demands, argv):
            return True
        if self._key_flags is None or not self._selectors:
            return False
        flags = self._key_flags(argv)
        demands = self._by_flags.get(flags)
        if demands is None:
            demands = self._by_flags[flags] = self._demands_for(
                access_of(flags.lower().split() or _ALL_FLAGS)
            )
        return _is_one_met(demands, argv)

    def _demands_for(self, access: int | None) -> list[list[_Arguments]]:
        """`access` replaces the permissions that the key specifications ask for, unless it is None."""
        return [_keys(each, self._spec, access) + _channels(each, self._spec) for each in self._selectors]


_ALL_FLAGS = ("access", "update")


def _is_one_met(demands: list[list[_Arguments]], argv: list[bytes]) -> bool:
    for restricted in demands:
        for arguments in restricted:
            if not arguments.match(argv):
                break
        else:
            return True
    return False


def _keys(selector: Selector, spec: CommandSpec, access: int | None) -> list[_Arguments]:
    if selector.all_keys:
        return []
    if spec.key_finder is not None:
        # Any key may belong to any specification, so it needs the permissions of all.
        flags = [flag for each in spec.key_specs for flag in each.flags]
        patterns = selector.key_patterns(access_of(flags) if access is None else access)
        return [_Arguments(patterns, finder=spec.key_finder)]
    found = []
    for each in spec.key_specs:
        flags = list(each.flags or spec.key_specs[-1].flags)
        if access is not None or "not_key" not in flags:
            found.append(
                _located(selector.key_patterns(access_of(flags) if access is None else access), each)
            )
    return found


def _located(patterns: list[Glob], key_spec: KeySpec) -> _Arguments:
    if key_spec.begin is None or key_spec.begin[0] != "index" or key_spec.find is None:
        return _Arguments(patterns, finder=key_spec.positions)
    start = int(key_spec.begin[1])
    if key_spec.find[0] == "keynum":
        count_offset, first_offset, step = map(int, key_spec.find[1:])
        return _Arguments(patterns, start + first_offset, step=step, count_index=start + count_offset)
    last, step, _ = map(int, key_spec.find[1:])
    return _Arguments(patterns, start, start + last if last >= 0 else last, step)


def _channels(selector: Selector, spec: CommandSpec) -> list[_Arguments]:
    if selector.all_channels or spec.name not in CHANNELS:
        return []
    positions, is_pattern = CHANNELS[spec.name]
    # A PSUBSCRIBE pattern must equal an allowed one, which matching cannot show.
    patterns = [] if is_pattern else [Glob(pattern) for pattern in selector.channels]
    return [_Arguments(patterns, positions.start, (positions.stop or 0) - 1)]
