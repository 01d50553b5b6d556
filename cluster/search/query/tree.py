"""The syntax tree of a query. Escapes and parameters are resolved, but nothing is folded to lower case."""

from __future__ import annotations

from dataclasses import dataclass, field


@dataclass(slots=True, eq=False)
class Node:
    weight: float = field(default=1.0, kw_only=True)


@dataclass(slots=True, eq=False)
class Everything(Node):
    """`*`"""


@dataclass(slots=True, eq=False)
class And(Node):
    """With a `slop`, at most so many other words lie between the children's. A phrase has 0."""

    children: list[Node]
    slop: int | None = None
    is_in_order: bool = False


@dataclass(slots=True, eq=False)
class Or(Node):
    """Without children, it matches nothing."""

    children: list[Node]


@dataclass(slots=True, eq=False)
class Not(Node):
    child: Node


@dataclass(slots=True, eq=False)
class Optional(Node):
    """`~` matches every document, and adds to the score of those that match the child."""

    child: Node


@dataclass(frozen=True, slots=True)
class Pattern:
    """A word or tag. `kind` is exact, prefix, suffix, infix, wildcard or fuzzy, which has a `distance`."""

    text: bytes
    kind: str = "exact"
    distance: int = 0


@dataclass(slots=True, eq=False)
class Term(Node):
    """A word in some TEXT fields, or in any if `fields` is None. With a `language`, its stem matches too."""

    pattern: Pattern
    fields: tuple[bytes, ...] | None = None
    language: str | None = None


@dataclass(slots=True, eq=False)
class FieldNode(Node):
    """A condition on the field with this name."""

    name: bytes


@dataclass(slots=True, eq=False)
class Missing(FieldNode):
    """`ismissing(@name)`"""


@dataclass(slots=True, eq=False)
class Tags(FieldNode):
    patterns: list[Pattern]


@dataclass(slots=True, eq=False)
class Range(FieldNode):
    """Both ends are included. An open end is given as the next double."""

    low: float
    high: float


@dataclass(slots=True, eq=False)
class Circle(FieldNode):
    longitude: float
    latitude: float
    radius_m: float


@dataclass(slots=True, eq=False)
class VectorNode(FieldNode):
    """`options` has attributes such as EF_RUNTIME, by upper-case name. `distance_name` is b"" if unwanted."""

    vector: bytes
    options: dict[bytes, bytes]
    distance_name: bytes


@dataclass(slots=True, eq=False)
class VectorRange(VectorNode):
    radius: float


@dataclass(slots=True, eq=False)
class Nearest(VectorNode):
    """`child=>[KNN count ...]`, which can only be the root."""

    count: int
    child: Node
