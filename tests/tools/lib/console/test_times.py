"""Tests for the times and durations that people type or paste."""

import time as clock
from datetime import UTC, datetime, timedelta

import pytest

from starling.tools.lib.console.times import parse_duration_ms, parse_time_ms
from starling.tools.lib.errors import AdminError

TIMES = {
    "2027-01-04T14:03:07Z": [
        "2027-01-04T14:03:07Z",
        "2027-01-04t14:03:07z",
        " 2027-01-04 14:03:07 utc\n",
        '"2027-01-04T15:03:07+01:00"',
        "2027-01-04 19:33:07+0530",
        "2027-01-04 10:33:07 -03:30",
        "2027-01-04 14:03:07+00",
        "2027-01-04 15:03:07 UTC+1",
        "2027-01-04 15:03:07 +0100 CET",
        "2027/01/04 14:03:07 GMT",
        "20270104T140307Z",
        "Mon Jan  4 14:03:07 UTC 2027",
        "Mon Jan  4 15:03:07 CET 2027",
        "Mon Jan  4 11:03:07 -03 2027",
        "Mon Jan  4 09:03:07 AM EST 2027",
        "Mon 04 Jan 2027 02:03:07 PM UTC",
        "Mon Jan 4 15:03:07 2027 +0100",
        "Mon, 04 Jan 2027 14:03:07 +0000",
        "Mon Jan 04 2027 15:03:07 GMT+0100 (Central European Standard Time)",
        "January 4, 2027, 2:03:07\N{NARROW NO-BREAK SPACE}PM UTC",
        "[04/Jan/2027:14:03:07 +0000]",
        "Mon 2027-01-04 15:03:07 CET",
        "Monday 2027-01-04 14:03:07 UTC; 2h 5min ago",
        "Mon 2027-01-04 11:03:07 -03",
        "2027-01-04 09:03:07 America/New_York",
        "1799071387",
        "@1799071387",
        "1799071387000",
    ],
    "2027-01-04T14:03:07.250Z": [
        "2027-01-04T14:03:07.250999999Z",
        "2027-01-04 14:03:07,25 UTC",
        "04 Jan 2027 14:03:07.250 UTC",
        "1799071387.25",
        "1799071387250",
    ],
    "2027-01-04T00:30:00Z": ["2027-01-04 0:30Z", "4 Jan 2027 12:30am UTC"],
    "2027-07-04T12:03:00Z": [
        "2027-07-04 14:03 CEST",
        "Sun 2027-07-04 14:03 Europe/Berlin",
        "2027-07-04 21:03 JST",
    ],
    "2026-10-25T00:30:00Z": ["Sun Oct 25 02:30:00 CEST 2026"],
    "2026-10-25T01:30:00Z": ["Sun Oct 25 02:30:00 CET 2026"],
}
BAD_TIMES = {
    "with colons": ["2027-01-04 14.30Z", "2027-01-04 14.30+01:00", "2027-01-04 14:30.15Z", "2027-01-04"],
    "needs a time such as": ["", "yesterday", "20270104", "2027-01-04 14:03Z -5m", "2027-01-04 14:00-15:00"],
    "needs a time zone": ["2027-01-04 14:03:07", "04 Jan 2027 14:03:07.250", "4 Jan 2027 2:03 PM"],
    "several time zones": ["Mon Jan  4 14:03:07 CST 2027", "2027-01-04 14:03 IST"],
    "summer time": [f"2027-07-04 14:03 {each}" for each in ("CET", "EET", "EST", "PST")]
    + ["2027-01-04 14:03 AEST"],
    "clocks change": ["2026-10-25 02:30 Europe/Berlin", "2027-03-28 02:30 Europe/Berlin"],
    "no known time zone": [
        "2027-01-04 14:03 XYZ",
        "2027-01-04 14:03 Europe/Atlantis",
        "2027-01-04 14:03 CEST",
    ],
    "whole date": ["04/01/2027 14:03Z", "4.1.2027 14:03Z", "27-01-04 14:03Z", "Jan 4 14:03:07 UTC"],
    "a day and a year": ["Jan 2027 5h 14:03Z"],
    "cannot be": ["2027-13-01 14:03Z", "2027-02-30 14:03Z", "2027-01-04 25:03Z", "2027-01-04 14:03 PM CST"],
}
DURATIONS = {
    500: ["500ms", "0.5s", "500 MS", "500 milliseconds"],
    5_400_000: ["1h30m", "1h 30m", "1.5H", "90 min", "1 hour, 30 minutes", "1 hr and 30 mins"],
    604_800_000: ["7d", "7D", " 7 days ", "1w", "1 Week", "168h0m0s"],
}
BAD_DURATIONS = {
    "months": ["6M", "6mo", "6 months", "6mm"],
    "a number and a unit": ["", "7", "1h30", "1 30m", "1,5h", "1:30", "d", "7 dogs", "9" * 400 + "d"],
    "negative": ["-1h"],
}


def cases(table):
    return [(text, result) for result, texts in table.items() for text in texts]


@pytest.mark.parametrize(("text", "time"), cases(TIMES))
def test_a_time_is_read(text, time):
    assert parse_time_ms("--at", text) == datetime.fromisoformat(time).timestamp() * 1000


@pytest.mark.parametrize(("text", "cause"), cases(BAD_TIMES))
def test_an_unclear_time_is_refused(text, cause):
    with pytest.raises(AdminError, match=f"^--at.*{cause}"):
        parse_time_ms("--at", text)


@pytest.mark.parametrize(("text", "duration_ms"), cases(DURATIONS))
def test_a_duration_is_read(text, duration_ms):
    assert parse_duration_ms("--keep", text) == duration_ms


@pytest.mark.parametrize(("text", "cause"), cases(BAD_DURATIONS), ids=lambda value: value[:20])
def test_an_unclear_duration_is_refused(text, cause):
    with pytest.raises(AdminError, match=f"^--keep.*{cause}"):
        parse_duration_ms("--keep", text)


@pytest.mark.parametrize("hours", [-22, -1, 0.5])
def test_a_time_of_day_is_its_last_occurrence_unless_it_is_about_to_come(hours, monkeypatch):
    time = datetime.now(UTC).replace(microsecond=0) + timedelta(hours=hours)
    assert parse_time_ms("--at", f"{time + timedelta(hours=9):%T}+09:00") == time.timestamp() * 1000
    try:
        monkeypatch.setenv("TZ", "UTC")
        clock.tzset()
        assert parse_time_ms("--at", f"{time:%T}") == time.timestamp() * 1000
        monkeypatch.setenv("TZ", "JST-9")
        clock.tzset()
        with pytest.raises(AdminError, match="needs a time zone"):
            parse_time_ms("--at", f"{time:%T}")
    finally:
        monkeypatch.undo()
        clock.tzset()
