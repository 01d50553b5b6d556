"""Which databases a cluster spreads over its shards, and so which shard has a key."""

from __future__ import annotations

from typing import Final

from starling.protocol.keyslot import key_slot
from starling.protocol.values import value

HOME_SLOT: Final = 0
"""Every key of a whole database belongs to this slot. Its owner is the *home shard*."""
LISTED_MAX: Final = 64
_INDEX_MAX: Final = 2**31 - 1


@value
class Spread:
    """The *spread* databases, whose keys are divided by their hash slots. The others are *whole*.

    `listed` is sorted, or None for all databases. The value is false if no database is spread.
    """

    listed: tuple[int, ...] | None

    def __contains__(self, database: int) -> bool:
        return self.listed is None or database in self.listed

    def __bool__(self) -> bool:
        return self.listed != ()

    def __str__(self) -> str:
        return "all" if self.listed is None else ",".join(map(str, self.listed)) or "none"

    @property
    def has_whole(self) -> bool:
        """Whether some database is whole, so that HOME_SLOT must not move."""
        return self.listed is not None

    def slot(self, database: int, key: bytes) -> int:
        """Returns the slot whose owner has this key."""
        return key_slot(key) if database in self else HOME_SLOT


ALL_SPREAD: Final = Spread(None)
NONE_SPREAD: Final = Spread(())


def parse_spread(text: str) -> Spread:
    """Parses `all`, `none` or numbers with commas between them. Raises ValueError."""
    words = text.lower().replace(",", " ").split()
    if words in (["all"], ["none"]):
        return ALL_SPREAD if words == ["all"] else NONE_SPREAD
    if not words or not all(each.isascii() and each.isdigit() and len(each) <= 10 for each in words):
        raise ValueError("expected all, none or database numbers such as 1,2")
    listed = sorted({*map(int, words)})
    if len(listed) > LISTED_MAX or listed[-1] > _INDEX_MAX:
        raise ValueError(f"expected at most {LISTED_MAX} database numbers, each up to {_INDEX_MAX}")
    return Spread(tuple(listed))


@value
class DatedSpread:
    """A cluster's Spread, as the coordinator of `term` has set it in its record `number`.

    The greatest `version` wins, however a node learns of it. With term 0, the node only assumes the value.
    """

    term: int = 0
    number: int = 0
    spread: Spread = ALL_SPREAD

    @property
    def version(self) -> tuple[int, int]:
        return self.term, self.number

    def __str__(self) -> str:
        return f"{self.term}:{self.number}:{self.spread}"


UNDATED: Final = DatedSpread()


def parse_dated_spread(text: str) -> DatedSpread:
    """Parses the text of a DatedSpread. Raises ValueError."""
    term, number, spread = text.split(":")
    if not all(0 <= int(each) < 1 << 62 for each in (term, number)):
        raise ValueError("invalid version")
    return DatedSpread(int(term), int(number), parse_spread(spread))
