from __future__ import annotations

from starling.cluster.node.persistence.snapshots.child_progress import AOF, RDB, ChildTracker
from tests.cluster.node.single import SingleNode


def test_a_childs_progress_is_shown_until_it_ends(single: SingleNode) -> None:
    tracker = ChildTracker(single.world)
    progress = tracker.open(keys_total=200)
    assert tracker.info_fields()["current_save_keys_total"] == 200
    assert tracker.info_fields()["current_cow_size_age"] == 0
    progress.record_report(50, 4096)
    progress.record_report(100, 1024)
    single.simulation.run_for(2500)
    assert tracker.info_fields() == {
        "current_cow_peak": 4096,
        "current_cow_size": 1024,
        "current_cow_size_age": 2,
        "current_fork_perc": "50.00",
        "current_save_keys_processed": 100,
        "current_save_keys_total": 200,
        "rdb_last_cow_size": 0,
        "aof_last_cow_size": 0,
    }
    tracker.close(progress, RDB)
    tracker.close(progress, AOF)
    assert tracker.info_fields() == {"rdb_last_cow_size": 1024, "aof_last_cow_size": 0}


def test_the_newer_of_two_children_is_shown() -> None:
    tracker = ChildTracker(SingleNode().world)
    first, second = tracker.open(1), tracker.open(2)
    first.count(1)
    assert first.keys_done == 1
    assert tracker.info_fields()["current_save_keys_total"] == 2
    tracker.close(second, AOF)
    assert tracker.info_fields()["current_save_keys_total"] == 1
