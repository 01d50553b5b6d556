"""The columns of the `starling top` table, with their formatting and sort order."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

from starling.tools.lib.client.connection import show
from starling.tools.lib.live.rows import NodeRow, address_sort_key

_NAME_MAX = 26
_STATE_WIDTH = 11
"""The width of the node state column. It fits the usual states, so that the others do not shift."""


def short(number: int | None, step: int = 1000) -> str:
    """Formats a number in at most four characters: 999, 1.2k, 15k, 150k, 1.2M."""
    if number is None:
        return ""
    size = float(number)
    for unit in ("", "k", "M", "G", "T"):
        if size < 999.5 or unit == "T":
            break
        size /= step
    return f"{size:.1f}{unit}" if unit and size < 9.95 else f"{size:.0f}{unit}"


class Column(NamedTuple):
    """A column of the node table. `text` formats a node's cell, and `order` is its ascending sort key."""

    title: str
    text: Callable[[NodeRow], str]
    order: Callable[[NodeRow], Any]
    is_number: bool = True
    width_min: int = 0


def _descending(name: str) -> Callable[[NodeRow], int]:
    return lambda row: -1 * (-1 if getattr(row, name) is None else getattr(row, name))


def _role(row: NodeRow) -> str:
    if row.is_drained:
        return "drained" if row.is_spare else f"{_role(row._replace(is_drained=False))}, draining"
    if row.primary:
        return f"replica of {_short_primary(row)}"
    return "spare" if row.is_spare else "primary"


def _short_name(row: NodeRow) -> str:
    """Drops the domain of a hostname, as the subcommands allow, and then the start of a long name."""
    name = re.sub(r"\.[\w.-]*[A-Za-z][\w.-]*(?=:)", "", row.name)
    return name if len(name) <= _NAME_MAX else f"…{name[1 - _NAME_MAX :]}"


COLUMNS: tuple[Column, ...] = (
    Column("node", lambda row: row.name, lambda row: address_sort_key(row.node), is_number=False),
    Column(
        "state", lambda row: row.state, lambda row: row.state == "ok", is_number=False, width_min=_STATE_WIDTH
    ),
    Column(
        "role",
        _role,
        # Replicas sort directly below their primary, and spares below all shards.
        lambda row: (row.is_spare, address_sort_key(row.primary or row.node), row.primary is not None),
        is_number=False,
    ),
    Column(
        "slots", lambda row: "" if row.slots is None or row.is_spare else str(row.slots), _descending("slots")
    ),
    Column("keys", lambda row: short(row.keys), _descending("keys")),
    Column("memory", lambda row: short(row.memory_bytes, 1024), _descending("memory_bytes")),
    Column("req/s", lambda row: short(row.requests), _descending("requests")),
    Column("lag", lambda row: short(row.lag_bytes), _descending("lag_bytes")),
)
ZONE = Column("zone", lambda row: row.zone, lambda row: row.zone, is_number=False)
_INDEXES = Column(
    "indexes",
    lambda row: short(row.indexes.memory_bytes, 1024) if row.indexes else "",
    lambda row: -row.indexes.memory_bytes if row.indexes else 1,
)
_WAIT = Column("wait ms", lambda row: short(row.wait_ms), _descending("wait_ms"))
_WAIT_MIN_MS = 100
"""The column appears only for a wait that no healthy disk causes."""


_SHORT_NODE = COLUMNS[0]._replace(text=_short_name)
_SHORT_STATE = COLUMNS[1]._replace(width_min=0)
_SHORT_ROLE = COLUMNS[2]._replace(text=lambda row: re.sub(r" of [^,]+", "", _role(row)))


def layouts(rows: list[NodeRow]) -> Iterator[tuple[Column, ...]]:
    """Yields ever narrower sets of columns, all with the lag. Indexes and zone need a node that has one."""
    columns = (*COLUMNS, _INDEXES) if any(row.indexes for row in rows) else COLUMNS
    columns = (*columns, _WAIT) if any((row.wait_ms or 0) >= _WAIT_MIN_MS for row in rows) else columns
    columns = (*columns, ZONE) if any(row.zone for row in rows) else columns
    yield columns
    are_distinct = len({*map(_short_name, rows)}) == len({row.name for row in rows})
    for shorter in (_SHORT_STATE, _SHORT_ROLE, _SHORT_NODE if are_distinct else COLUMNS[0]):
        columns = tuple(shorter if each.title == shorter.title else each for each in columns)
        yield columns
    for title in ("indexes", "slots", "memory", "req/s", "keys"):
        columns = tuple(each for each in columns if each.title != title)
        yield columns


def _short_primary(row: NodeRow) -> str:
    """Returns the part of the primary's address that differs from the replica's address."""
    assert row.primary is not None
    (host, port), (own_host, own_port) = row.primary, row.node
    if host == own_host:
        return str(port)
    return host if port == own_port else show(row.primary)


def ordered(rows: list[NodeRow], column: Column) -> list[NodeRow]:
    """Sorts the rows by a column, breaking ties by address."""
    return sorted(rows, key=lambda row: (column.order(row), address_sort_key(row.node)))
