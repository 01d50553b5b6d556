from __future__ import annotations

import pytest

from starling.tools.lib.live.rows import NodeRow, rows_of
from starling.tools.lib.nodes.index_usage import IndexUsage
from starling.tools.top.table import COLUMNS, layouts, ordered, short
from tests.tools.lib.live.helpers import four_nodes, monitored


@pytest.mark.parametrize(
    ("number", "text"),
    [(None, ""), (999, "999"), (1000, "1.0k"), (9960, "10k"), (15400, "15k"), (999_600, "1.0M")],
)
def test_numbers_are_shortened_to_four_characters(number: int | None, text: str) -> None:
    assert short(number) == text


def test_byte_counts_are_shortened_in_powers_of_1024() -> None:
    assert short(1536 * 1024, 1024) == "1.5M"


def test_each_column_formats_and_sorts_the_rows() -> None:
    fake = four_nodes()
    fake.nodes[2].flags.add("fail?")
    with monitored(fake) as monitor:
        rows = rows_of(monitor)
    shown = {row.node[1]: [column.text(row) for column in COLUMNS] for row in rows}
    assert shown[1] == ["127.0.0.1:1", "ok", "primary", "5461", "15", "1.0M", "1.0k", ""]
    assert shown[4] == ["127.0.0.1:4", "ok", "replica of 1", "", "0", "4.0M", "4.0k", "3.0k"]
    order = {column.title: [row.node[1] for row in ordered(rows, column)] for column in COLUMNS}
    assert order == {
        "node": [1, 2, 3, 4],
        "state": [2, 1, 3, 4],
        "role": [1, 4, 2, 3],
        "slots": [2, 1, 3, 4],
        "keys": [1, 2, 3, 4],
        "memory": [4, 3, 2, 1],
        "req/s": [4, 3, 2, 1],
        "lag": [4, 1, 2, 3],
    }


def test_index_memory_has_a_column_only_if_a_node_has_an_index() -> None:
    plain = NodeRow("a", ("h", 1), None, "ok", 1, 0, 100, 0, None)
    indexed = plain._replace(node=("h", 2), indexes=IndexUsage(1, 10, 3 << 20, 0, 100, 0))
    assert next(layouts([plain])) == COLUMNS
    column = next(layouts([plain, indexed]))[-1]
    assert [column.text(row) for row in ordered([plain, indexed], column)] == ["3.0M", ""]
