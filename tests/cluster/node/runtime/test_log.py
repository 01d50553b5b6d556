from __future__ import annotations

import json
import re
from datetime import datetime

import pytest

from starling.cluster.node.runtime.log import Log, Throttle
from starling.cluster.spec.options import ServerOptions


def test_a_line_has_the_redis_format() -> None:
    lines: list[str] = []
    log = Log(lines.append, lambda: 1_795_227_016_058, 77)
    log.role = "M"
    log("notice", "Ready to accept connections")
    assert re.fullmatch(
        r"77:M \d\d [A-Z][a-z]{2} 2026 \d\d:\d\d:\d\d\.058 \* Ready to accept connections", lines[0]
    )


def test_levels_have_marks_and_lower_levels_are_suppressed() -> None:
    lines: list[str] = []
    log = Log(lines.append, lambda: 0, 1)
    for level in ("debug", "verbose", "notice", "warning"):
        log(level, "x")
    assert [line.split()[-2] for line in lines] == ["*", "#"]
    log.level = "debug"
    lines.clear()
    for level in ("debug", "verbose", "notice", "warning"):
        log(level, "x")
    assert [line.split()[-2] for line in lines] == [".", "-", "*", "#"]


def test_line_breaks_are_escaped_and_long_lines_truncated() -> None:
    lines: list[str] = []
    Log(lines.append, lambda: 0, 1)("warning", "a\r\nb" + "x" * 5000)
    assert "\n" not in lines[0]
    assert len(lines[0]) < 1200


def test_a_throttle_reports_how_many_lines_it_suppressed() -> None:
    lines: list[str] = []
    now_ms = [0]
    throttle = Throttle(Log(lines.append, lambda: 0, 1), lambda: now_ms[0])
    for _ in range(5):
        throttle("warning", "bad frame")
    assert len(lines) == 1
    now_ms[0] = 1000
    throttle("warning", "bad frame")
    assert lines[1].endswith("bad frame (4 more since the last such line)")


def configured(lines: list[str], settings: dict[str, str]) -> Log:
    options, log = ServerOptions(), Log(lines.append, lambda: 1_795_227_016_058, 77)
    options.change(settings)
    log.configure(options)
    log.role = "S"
    return log


def test_structured_formats_are_those_of_valkey() -> None:
    lines: list[str] = []
    configured(lines, {"log-format": "logfmt", "log-timestamp-format": "milliseconds"})("notice", 'a "b"')
    assert lines.pop() == r'pid=77 role=replica timestamp="1795227016058" level=notice message="a \"b\""'
    configured(lines, {"log-format": "json", "log-timestamp-format": "iso8601"})("warning", "text")
    fields = json.loads(lines.pop())
    assert datetime.fromisoformat(fields.pop("timestamp")).timestamp() == 1_795_227_016.058
    assert fields == {"pid": 77, "role": "replica", "level": "warning", "message": "text"}
    configured(lines, {"loglevel": "nothing"})("warning", "text")
    assert lines == []


@pytest.mark.parametrize(
    "text",
    [
        "Unhandled error in cron: KeyError(b'private')",
        """  KeyError: b"it's private\"""",
        "Internal error in get:\nTraceback:\n  File \"x.py\", line 1\nKeyError: 'private'",
        "Failed to apply a command: xack: NOGROUP No such key 'a' or group 'private'",
        "Fatal error loading the DB: RDB has duplicated key 'a'private' in DB 0",
    ],
)
def test_user_data_can_be_hidden(text: str) -> None:
    lines: list[str] = []
    log = configured(lines, {"hide-user-data-from-log": "yes"})
    log("warning", text)
    log("warning", "Can't open 'users.acl'")
    assert "private" not in lines[0]
    assert text[:12] in lines[0]
    assert ('File "x.py", line 1' in lines[0]) == ("x.py" in text)
    assert lines[1].endswith("Can't open 'users.acl'")


@pytest.mark.parametrize("message", ["the cause", "the cause" + "x" * 100_000])
def test_a_long_traceback_keeps_its_end(message: str) -> None:
    lines: list[str] = []
    frames = "".join(f'  File "{"folder/" * 10}x.py", line {number}\n' for number in range(500))
    configured(lines, {})("warning", f"Internal error in get:\nTraceback:\n{frames}KeyError: {message}\n")
    [line] = lines
    assert r"Internal error in get:\n...\n" in line
    assert r"line 499\nKeyError: the cause" in line
    assert len(line) < 5000 and "\n" not in line
