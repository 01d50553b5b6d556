from __future__ import annotations

from starling.tools.dashboard.charts import Charts
from starling.tools.lib.live.rows import NodeRow


def row(node_id: str, slots: int | None, requests: int | None) -> NodeRow:
    return NodeRow(node_id, ("h", 1), None, "ok", slots, 0, 100, requests, None)


def test_each_primary_has_a_series_over_all_timestamps() -> None:
    charts = Charts()
    charts.add(1, [row("a", 10, 5), row("b", None, 7)])
    charts.add(1, [row("a", 10, 6)])
    charts.add(2, [row("a", 0, 8), row("b", 10, 9)])
    assert charts.to_json() == {
        "times": [1, 2],
        "requests": {"a": [5, None], "b": [None, 9]},
        "memory": {"a": [100, None], "b": [None, 100]},
    }


def test_only_the_top_nodes_are_charted() -> None:
    charts = Charts()
    charts.add(1, [row(f"{number:02}", 10, number) for number in range(30)])
    assert list(charts.to_json()["requests"]) == [f"{number}" for number in range(20, 30)]


def test_unsampled_time_is_a_gap_and_old_points_are_dropped() -> None:
    charts = Charts()
    for now_s in (1, 100, 102, 200):
        charts.add(now_s, [row("a", 10, now_s)])
    curves = charts.to_json()
    assert curves["times"] == [99, 100, 102, 199, 200]
    assert curves["requests"] == {"a": [None, 100, 102, None, 200]}


def test_history_is_bounded() -> None:
    charts = Charts()
    for now_s in range(1000):
        charts.add(now_s, [row("a", 10, 1)])
    assert charts.to_json()["times"] == list(range(820, 1000))
