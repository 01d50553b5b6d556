"""What nodes.conf says about this node's data files, so that a restart can check them (`savedData`).

The files cannot say it themselves: a truncated or restored AOF looks as valid as a complete one.
"""

from __future__ import annotations

from enum import StrEnum

from starling.protocol.position import Position, parse_position
from starling.protocol.values import value


class Coverage(StrEnum):
    """Which of the writes that this node has acknowledged are in its files."""

    DAMAGED = "damaged"
    """The AOF had a wrong checksum. The checksums that the node has appended since do not show that."""
    PARTIAL = "partial"
    """The AOF is a copy of the shard's data, but may lack the latest writes."""
    GROWING = "growing"
    """All, if the files reach `position` and the last position in the ack log."""
    FINAL = "final"
    """All, if the files reach `position`. The node has acknowledged nothing since."""


@value
class SavedData:
    """`source` is `LocalCopy.data_source` for the data in the files, which can be older than that in
    memory.
    """

    coverage: Coverage
    position: Position
    source: tuple[str, int] | None = None

    @property
    def is_complete(self) -> bool:
        return self.coverage in (Coverage.GROWING, Coverage.FINAL)

    def to_text(self) -> str:
        return "/".join((self.coverage, self.position.encode().decode(), *map(str, self.source or ())))


DAMAGED_FILES = SavedData(Coverage.DAMAGED, Position())


def from_text(text: str) -> SavedData | None:
    """Returns None for text that this release cannot read, which proves nothing."""
    try:
        coverage, encoded, *rest = text.split("/")
        source = (rest[0], int(rest[1])) if rest else None
        position = parse_position(encoded.encode())
        is_valid = position.id or coverage == Coverage.DAMAGED
        return SavedData(Coverage(coverage), position, source) if is_valid else None
    except (ValueError, IndexError):
        return None
