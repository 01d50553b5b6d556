from __future__ import annotations

import time
from pathlib import Path

from starling.tools.lib.monitoring.timeline import Observation
from starling.tools.testing.event_log import EventLog

OLD = "7:M 01 Feb 2026 10:00:00.000 * Cluster state changed: fail\n"
NEW = """7:M 01 Mar 2026 10:00:02.000 * Cluster state changed: ok
7:M 01 Mar 2026 10:00:02.500 - Accepted 127.0.0.1:4711
"""


def test_text_merges_log_lines_of_all_nodes_since_begin(tmp_path: Path) -> None:
    event_log = EventLog()
    logs = [tmp_path / port / "node.log" for port in ("7000", "7001")]
    for log in logs:
        log.parent.mkdir()
        log.write_text(OLD)
        event_log.add_node_log(log)
    assert len(event_log.text().splitlines()) == 2
    event_log.begin()
    assert event_log.text() == ""
    for log, text in zip(logs, (NEW, NEW.replace(":02.000", ":01.000")), strict=True):
        log.write_text(OLD + text)
    event_log.note("kill 7000")
    lines = event_log.text().splitlines()
    assert lines[:2] == [
        "10:00:01.000 7001: Cluster state changed: ok",
        "10:00:02.000 7000: Cluster state changed: ok",
    ]
    assert lines[2].endswith(" test: kill 7000")


def test_format_events_lists_only_events_since_begin() -> None:
    event_log = EventLog()
    event_log.note("kill 7001")
    old_ms = int(time.time() * 1000) - 1000
    event_log.begin()
    event_log.note("kill 7000")
    new_ms = int(time.time() * 1000) + 1000
    observations = [
        Observation("b", 1, {"event": "promoted", "node": "b", "time": old_ms, "epoch": 1}),
        # A restarted node reports an old event with a new timestamp.
        Observation("a", 1, {"event": "promoted", "node": "b", "time": new_ms, "epoch": 1}),
        Observation("b", 2, {"event": "fail", "node": "a", "time": new_ms, "epoch": 1}),
        Observation("c", 2, {"event": "fail", "node": "a", "time": new_ms, "epoch": 1}),
    ]
    lines = event_log.format_events(observations, {"a": "7000"}).splitlines()
    assert [line[12:] for line in lines[1:]] == ["         test: kill 7000", "      2  7000 is FAIL"]
