"""Tests for the plain labels of benchmark rows."""

from __future__ import annotations

import re
from collections import Counter

import pytest

from starling.tools.bench.reports.labels import label
from starling.tools.bench.reports.records import WORKLOADS, Record
from starling.tools.bench.workloads.catalog import row_ids


@pytest.mark.parametrize("section", row_ids())
def test_every_row_has_a_label_of_its_own_that_is_not_an_id(section: str) -> None:
    labels = Counter(label(Record(WORKLOADS, section, row_id)) for row_id in row_ids()[section])
    assert [text for text, count in labels.items() if count > 1 or re.search(r":\S|\$", text)] == []


@pytest.mark.parametrize(
    ("row_id", "expected"),
    [
        ("aged:drift:intset:resident", "Integer sets whose sizes change over time: memory"),
        ("deployed:acks:set:1:rate", "SET, 1 client, with write acks: throughput"),
        ("restore:zset-small", "RESTORE, on sorted sets of 10 elements"),
        ("memory:hash-field-ttl-5:ttl", "Hashes of 5 elements with key and field TTLs"),
        ("large:dump-list:peak", "DUMP, on lists: peak memory"),
    ],
)
def test_a_label_says_what_is_measured(row_id: str, expected: str) -> None:
    assert label(Record(WORKLOADS, "", row_id)) == expected
