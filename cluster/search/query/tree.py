"""The syntax tree of a query. Escapes and parameters are resolved, but nothing is folded to lower case."""

from __future__ import annotations

from starling.cluster.spec.search_directives import UNLIMITED

VAMANA_ATTRIBUTES = (b"SEARCH_WINDOW_SIZE", b"USE_SEARCH_HISTORY", b"SEARCH_BUFFER_CAPACITY")


class Node:
    def __init__(self) -> None:
        self.weight = 1.0


class Everything(Node):
    """`*`"""


class And(Node):
    """With a `slop`, at most so many other words lie between the children's. A phrase has 0."""

    def __init__(self, children: list[Node], slop: int | None = None, is_in_order: bool = False) -> None:
        self.weight = 1.0
        self.children, self.slop, self.is_in_order = children, slop, is_in_order


class Or(Node):
    """Without children, it matches nothing."""

    def __init__(self, children: list[Node]) -> None:
        self.weight = 1.0
        self.children = children


class Not(Node):
    def __init__(self, child: Node) -> None:
        self.weight = 1.0
        self.child = child


class Optional(Node):
    """`~` matches every document, and adds to the score of those that match the child."""

    def __init__(self, child: Node) -> None:
        self.weight = 1.0
        self.child = child


class Pattern:
    """A word or tag. `kind` is exact, prefix, suffix, infix, wildcard or fuzzy, which has a `distance`.

    It matches at most `limit` words of a field.
    """

    def __init__(self, text: bytes, kind: str = "exact", distance: int = 0, limit: int = UNLIMITED) -> None:
        self.text, self.kind, self.distance, self.limit = text, kind, distance, limit

    def with_text(self, text: bytes) -> Pattern:
        return Pattern(text, self.kind, self.distance, self.limit)


class Term(Node):
    """A word in some TEXT fields, or in any if `fields` is None. With a `language`, its stem matches too."""

    def __init__(
        self, pattern: Pattern, fields: tuple[bytes, ...] | None = None, language: str | None = None
    ) -> None:
        self.weight = 1.0
        self.pattern, self.fields, self.language = pattern, fields, language


class FieldNode(Node):
    """A condition on the field with this name."""

    def __init__(self, name: bytes) -> None:
        self.weight = 1.0
        self.name = name


class Missing(FieldNode):
    """`ismissing(@name)`"""


class Tags(FieldNode):
    def __init__(self, name: bytes, patterns: list[Pattern]) -> None:
        self.weight = 1.0
        self.name, self.patterns = name, patterns


class Range(FieldNode):
    """Both ends are included. An end beyond 2**53 is an int. An open end is given as the next number."""

    def __init__(self, name: bytes, low: float, high: float) -> None:
        self.weight = 1.0
        self.name, self.low, self.high = name, low, high


class Circle(FieldNode):
    def __init__(self, name: bytes, longitude: float, latitude: float, radius_m: float) -> None:
        self.weight = 1.0
        self.name, self.longitude, self.latitude, self.radius_m = name, longitude, latitude, radius_m


class VectorNode(FieldNode):
    """`options` has attributes such as EF_RUNTIME, by upper-case name. `distance_name` is b"" if unwanted."""

    def __init__(self, name: bytes, vector: bytes, options: dict[bytes, bytes], distance_name: bytes) -> None:
        self.weight = 1.0
        self.name, self.vector, self.options, self.distance_name = name, vector, options, distance_name


class VectorRange(VectorNode):
    def __init__(
        self, name: bytes, vector: bytes, options: dict[bytes, bytes], distance_name: bytes, radius: float
    ) -> None:
        super().__init__(name, vector, options, distance_name)
        self.radius = radius


class Nearest(VectorNode):
    """`child=>[KNN count ...]`, which can only be the root."""

    def __init__(
        self,
        name: bytes,
        vector: bytes,
        options: dict[bytes, bytes],
        distance_name: bytes,
        count: int,
        child: Node,
    ) -> None:
        super().__init__(name, vector, options, distance_name)
        self.count, self.child = count, child
