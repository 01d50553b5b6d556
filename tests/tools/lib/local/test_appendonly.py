"""Tests for the value of `appendonly` with which `up` loads a node's data."""

import os

import pytest

from starling.tools.lib.local.appendonly import value_at_start


@pytest.mark.parametrize(
    ("wanted", "previous", "snapshot_s", "expected"),
    [
        ("no", "", 1, "yes"),
        ("no", "", 3, "no"),
        ("no", "", None, "no"),
        ("no", "no", 1, "no"),
        ("no", "yes", None, "yes"),
        ("yes", "", 3, "no"),
        ("yes", "yes", 3, "yes"),
    ],
)
def test_the_newer_file_is_loaded_if_it_was_in_use(tmp_path, wanted, previous, snapshot_s, expected):
    rdb, aof = tmp_path / "dump.rdb", tmp_path / "appendonlydir/appendonly.aof.1.incr.aof"
    aof.parent.mkdir()
    for path, changed_s in ((aof, 2), (rdb, snapshot_s)):
        if changed_s:
            path.touch()
            os.utime(path, (changed_s, changed_s))
    assert value_at_start(wanted, previous, rdb, aof.parent) == expected
