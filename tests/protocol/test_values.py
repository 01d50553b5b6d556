"""Tests for the decorators that stand in for `dataclass`."""

from __future__ import annotations

from dataclasses import asdict, field, replace

import pytest

from starling.protocol.values import component, mutable, value


@value
class Fact:
    node_id: str
    version: int
    slots: int = field(default=0, repr=False)


def test_values_hash_and_compare_by_their_fields() -> None:
    assert len({Fact("a", 1), Fact("a", 1), Fact("a", 2), Fact("a", 1, slots=3)}) == 3


def test_replace_returns_a_modified_copy() -> None:
    old = Fact("a", 1, slots=3)
    assert repr(replace(old, version=2)) == "Fact(node_id='a', version=2)"
    assert old.version == 1


def test_unknown_attributes_cannot_be_set() -> None:
    with pytest.raises(AttributeError):
        Fact("a", 1).epoch = 1  # type: ignore[attr-defined]


def test_methods_generated_late_handle_inheritance_factories_and_own_methods() -> None:
    @value
    class Base:
        name: str

        def __repr__(self) -> str:
            return "own"

    @value
    class Child(Base):
        items: tuple[int, ...] = field(default_factory=tuple)
        size: int = field(default=0, init=False)

        def __post_init__(self) -> None:
            self.size += len(self.items)

    assert (Child("a").items, Child(name="a", items=(1, 2)).size) == ((), 2)
    assert Child("a") == Child("a") != Base("a")
    assert (repr(Base("a")), repr(Child("a")).rpartition(".")[2]) == (
        "own",
        "Child(name='a', items=(), size=0)",
    )
    with pytest.raises(TypeError):
        Base()


def test_a_mutable_record_compares_by_its_fields_and_has_no_hash() -> None:
    @mutable
    class Counter:
        name: str
        seen: list[int] = field(default_factory=list)

    first, second = Counter("a"), Counter("a")
    assert first == second
    first.seen.append(1)
    assert (asdict(first), second.seen) == ({"name": "a", "seen": [1]}, [])
    with pytest.raises(TypeError):
        hash(first)


def test_a_pattern_can_be_the_first_use_of_a_class() -> None:
    @value
    class Pair:
        left: int
        right: int = 2

    assert Pair.__match_args__ == ("left", "right")
    assert Pair(1).right == 2


def test_a_component_takes_exactly_its_collaborators() -> None:
    @component
    class Part:
        _first: int
        second: int

        def __post_init__(self) -> None:
            self.total = self._first + self.second

    assert Part(1, 2).total == Part(1, second=2).total == 3
    assert Part(1, 2) != Part(1, 2)
    for arguments in ((1,), (1, 2, 3)):
        with pytest.raises((KeyError, ValueError)):
            Part(*arguments)
