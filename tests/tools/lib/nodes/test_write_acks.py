"""Tests for the parser of cluster-write-acks."""

import pytest

from starling.tools.lib.nodes.write_acks import WriteAcks, parse_write_acks


@pytest.mark.parametrize(
    ("text", "is_on", "required"),
    [("auto", True, 0), ("AUTO", True, 0), ("2", True, 2), ("0", False, 0), ("", False, 0), (None, False, 0)],
)
def test_auto_turns_acks_on_and_requires_no_replica(text, is_on, required):
    assert parse_write_acks(text) == WriteAcks(is_on, required)
