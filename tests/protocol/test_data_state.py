"""Tests when data counts as stale."""

import pytest

from starling.protocol.data_state import DataEvent, DataStatus


@pytest.mark.parametrize(
    ("events", "is_stale"),
    [
        ("FALL_BEHIND", True),
        ("DROP LOAD_FULL_SYNC", True),
        ("DROP LOAD_FULL_SYNC CATCH_UP", False),
        ("DROP CATCH_UP", True),
        ("ABANDON_SCRIPT CATCH_UP", True),
        ("DOUBT SERVE", False),
        ("FAIL_TO_APPLY", False),
        ("FAIL_TO_APPLY FALL_BEHIND", True),
        ("FALL_BEHIND FAIL_TO_APPLY", True),
        ("FALL_BEHIND FAIL_TO_APPLY CATCH_UP", False),
    ],
)
def test_data_is_stale_unless_it_keeps_up(events, is_stale):
    status = DataStatus()
    for name in events.split():
        status.apply(DataEvent[name])
    assert status.is_stale == is_stale
