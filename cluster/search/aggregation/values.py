"""The values in a row: numbers, strings, null and lists. A missing property is not in the row at all."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from math import nan
from typing import Any, TypeAlias

from starling.cluster.search.collecting.loading import number_text
from starling.cluster.search.fields.numeric import READ_NUMBER_BYTES_MAX
from starling.cluster.search.integers import EXACT_LIMIT, exact_number
from starling.cluster.spec.errors import QUOTED_BYTES_MAX, CommandError
from starling.cluster.store.json.nodes import kind_of
from starling.cluster.store.json.scalars import unquoted
from starling.protocol.resp.types import Reply

Value: TypeAlias = "float | bytes | Items | None"
Row: TypeAlias = "dict[bytes, Value]"
Rows: TypeAlias = "Iterator[Row | None]"
"""The output of a stage. None ends a step, and the later stages pass it on."""

ID: Any = object()
"""Until GROUPBY, a row has the id of its document under this key, which no name can equal. A row that
came from a shard has the values that later stages read from its document there instead.
"""
RANK: Any = object()
"""On a shard, a row also has a value that orders it among the matches of all shards."""
PIECES: Any = object()
"""A row that stands for a group of documents has their pieces for the reducers (grouping.py)."""

_LITERALS: dict[bytes, Value] = {b"true": 1.0, b"false": 0.0, b"null": None}
_UNDERSCORE = ord("_")
"""`in` finds an integer in bytes several times faster than a string."""
_LONG_INTEGER_BYTES = 16
"""A shorter integer fits a double."""
_INTEGER_LIMIT = 1e39
_SHORT_NUMBER_BYTES = 11
"""number_text() gives the exact value of any number that is written with so few bytes."""
_VALUE_BYTES = 72
"""An object's header, and its entry in a dict."""


class Items(tuple[Value, ...]):
    """A list, which knows its size so that counting a row's memory does not visit the elements."""

    size_bytes: int


class ShownNumber(float):
    """A loaded number that the reply shows as it is stored."""

    shown: bytes


class LongInteger(ShownNumber):
    """An integer, such as a 64-bit id, that can share its double with others, but compares exactly."""

    exact: int

    def __eq__(self, other: object) -> bool:
        return bool(self.exact == exact_of(other))

    def __ne__(self, other: object) -> bool:
        return bool(self.exact != exact_of(other))

    def __lt__(self, other: float) -> bool:
        return bool(self.exact < exact_of(other))

    def __le__(self, other: float) -> bool:
        return bool(self.exact <= exact_of(other))

    def __gt__(self, other: float) -> bool:
        return bool(self.exact > exact_of(other))

    def __ge__(self, other: float) -> bool:
        return bool(self.exact >= exact_of(other))

    def __hash__(self) -> int:
        return hash(self.exact)


class ShownString(bytes):
    """The first match of a JSON path in dialect 3, where the reply shows all matches."""

    shown: bytes


def exact_of(value: Any) -> Any:
    return value.exact if type(value) is LongInteger else value


def computed(number: Any) -> float:
    """Returns the Value for an int or a number, without the text that it was loaded from."""
    if type(number) is float:
        return number
    exact = exact_of(number)
    if type(exact) is not int or not EXACT_LIMIT <= abs(exact) < _INTEGER_LIMIT:
        return float(exact)
    result = LongInteger(exact)
    result.exact, result.shown = exact, b"%d" % exact
    return result


def shown_as(value: Value, shown: bytes) -> Value:
    result: ShownNumber | ShownString
    if isinstance(value, float):
        result = ShownNumber(value)
        if abs(value) >= EXACT_LIMIT:  # In dialect 3, the value is the first of an array.
            number = computed(exact_number(value, shown.partition(b",")[0].strip(b"[]")))
            result = number if isinstance(number, LongInteger) else result
    else:
        result = ShownString(to_string(value))
    result.shown = shown
    return result


def loaded_number(number: float, text: bytes) -> Value:
    """Keeps the stored text if the reply would otherwise lose some of its digits."""
    if len(text) <= _SHORT_NUMBER_BYTES or (abs(number) < EXACT_LIMIT and number_text(number) == text):
        return number
    return shown_as(number, text)


def items_of(values: Iterable[Value], size_bytes: int | None = None) -> Items:
    items = Items(values)
    items.size_bytes = 4 * _VALUE_BYTES + (sum(map(size_of, items)) if size_bytes is None else size_bytes)
    return items


def size_of(value: Any) -> int:
    kind = type(value)
    if kind is bytes:
        return _VALUE_BYTES + len(value)
    if kind is float or value is None:
        return _VALUE_BYTES
    return int(value.size_bytes) if kind is Items else 5 * _VALUE_BYTES + 2 * len(value.shown)


def json_value(text: bytes) -> Value:
    """An array or object stays text."""
    kind = kind_of(text)
    if kind == "string":
        return unquoted(text)
    return loaded_number(float(text), text) if kind == "number" else _LITERALS.get(text, text)


def to_number(value: Value) -> float | None:
    if isinstance(value, float):
        return value
    if not isinstance(value, bytes) or len(value) > READ_NUMBER_BYTES_MAX:
        return None
    if _UNDERSCORE in value or value[-1:].isspace():
        return None
    try:
        number = float(value or b"0")
    except ValueError:
        return None
    return number if len(value) < _LONG_INTEGER_BYTES else computed(exact_number(number, value))


def to_string(value: Value) -> bytes:
    if isinstance(value, float):
        return b"%d" % value.exact if isinstance(value, LongInteger) else number_text(value)
    return value if isinstance(value, bytes) else b""


def to_reply(value: float | bytes | None) -> Reply:
    if type(value) is bytes or value is None:
        return value
    return value.shown if isinstance(value, (ShownNumber, ShownString)) else to_string(value)


def identity(value: Value) -> Value:
    """Returns a dict key. NaN differs from itself, but a dict finds the same object."""
    return nan if isinstance(value, float) and value != value else value


def order_of(value: Value) -> tuple[int, Any]:
    """Returns a key by which any two values compare. Lists compare by their first element, as in Redis."""
    if isinstance(value, float):
        if isinstance(value, LongInteger):
            return 2, value.exact
        return (2, value) if value == value else (1, 0)
    if isinstance(value, bytes):
        return 3, value
    return (0, 0) if value is None else (4, order_of(value[0] if value else None))


def comparable(left: Value, right: Value, *, is_strict: bool) -> tuple[Any, Any]:
    """Converts the operands of a comparison. Beside a number, a string stands for a number."""
    if left is None or right is None:
        return left is not None, right is not None
    if not isinstance(left, float) and not isinstance(right, float):
        return order_of(left), order_of(right)
    numbers = to_number(left), to_number(right)
    if is_strict and None in numbers:
        text = to_string(left if numbers[0] is None else right)
        raise CommandError(f"Error converting string '{printable(text)}' to number")
    return numbers


def printable(text: bytes) -> str:
    return text[:QUOTED_BYTES_MAX].decode(errors="replace")
