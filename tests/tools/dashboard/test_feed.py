from __future__ import annotations

import json
import threading

from starling.tools.dashboard.feed import Feed


def test_only_changed_parts_are_sent() -> None:
    feed = Feed()
    feed.publish({"a": 1, "b": 1})
    number, changes = feed.after(0, 0)
    assert changes == {"a": "1", "b": "1"}
    feed.publish({"a": 1, "b": 2})
    feed.publish({"a": 1, "b": 3})
    number, changes = feed.after(number, 0)
    assert changes == {"b": "3"}
    feed.publish({"a": 1})
    assert feed.after(number, 0) == (number, {})


def test_reader_waits_for_a_change() -> None:
    feed = Feed()
    found: list[dict[str, str]] = []
    with feed.reading():
        reader = threading.Thread(target=lambda: found.append(feed.after(0, 10)[1]))
        reader.start()
        feed.publish({"a": [1]})
        reader.join()
        assert [json.loads(changes["a"]) for changes in found] == [[1]]
        assert feed.readers == 1
    assert feed.readers == 0
