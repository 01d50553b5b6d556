import pytest

from starling.tools.lib.live.request_rate import RequestRate

INFO = {"run_id": "a", "total_commands_processed": "100", "connected_slaves": "1"}
ESTIMATE = 7


@pytest.mark.parametrize(
    ("run_id", "total", "at_s", "expected"),
    [
        ("a", 112, 2, 0),
        ("a", 312, 2, 100),
        ("a", 3, 2, ESTIMATE),
        ("b", 312, 2, ESTIMATE),
        ("a", 312, 60, ESTIMATE),
    ],
    ids=["idle", "busy", "reset", "restarted", "unwatched"],
)
def test_polls_and_heartbeats_are_not_counted(run_id, total, at_s, expected):
    rate = RequestRate()
    rate.update(INFO, 5, 0)
    later = {"run_id": run_id, "total_commands_processed": total, "instantaneous_ops_per_sec": ESTIMATE}
    rate.update(INFO | later, 15, at_s)
    assert rate.per_second == expected
