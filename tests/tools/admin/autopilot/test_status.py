"""Tests for finding a member in a status, and for the table of `starling status`."""

from __future__ import annotations

from dataclasses import replace

import pytest

from starling.protocol.gossip.autopilot_state import Shape
from starling.tools.lib.autopilot.overview import overview_lines
from starling.tools.lib.errors import AdminError
from starling.tools.lib.health.autopilot import AUTOPILOT_WARNING
from starling.tools.lib.health.autopilot_status import (
    AutopilotStatus,
    MemberStatus,
    UnsupportedError,
    read_status,
)
from tests.tools.lib.fake_cluster import HOST, three_primaries

A, B, C, D = (letter * 40 for letter in "abcd")
STATUS = AutopilotStatus(
    state="waiting",
    reason="needs 1 more node",
    warnings=("one zone holds a whole shard",),
    coordinator=A,
    term=2,
    shape=Shape(3, 1),
    shards=1,
    members=(
        MemberStatus(D, "10.0.0.2", 7000, shard=D, health="fail"),
        MemberStatus(C, "10.0.0.3", 7000, leaving=True, zone="z2"),
        MemberStatus(B, "10.0.0.2", 7000, role="replica", primary=A, zone="z1", in_sync=False),
        MemberStatus(
            A,
            "10.0.0.1",
            7000,
            "s-0.svc",
            "primary",
            shard=D,
            slots=16384,
            zone="z1",
            keys=1200,
            data_bytes=2048,
        ),
    ),
)


@pytest.mark.parametrize("name", [A, "aaaa", "s-0", "s-0.svc", "s-0.svc:7000", "10.0.0.1:7000", "10.0.0.1"])
def test_a_member_has_several_names(name: str) -> None:
    assert STATUS.find(name).id == A


@pytest.mark.parametrize(
    ("name", "error"),
    [("aaa", "no node"), ("", "no node"), ("10.0.0.1:1", "no node"), ("10.0.0.2:7000", "dddddddd")],
)
def test_a_name_must_match_one_member(name: str, error: str) -> None:
    with pytest.raises(AdminError, match=error):
        STATUS.find(name)


def test_a_port_is_not_taken_for_an_id_prefix() -> None:
    status = AutopilotStatus(
        members=(MemberStatus("7001" + A[4:], "10.0.0.1", 7000), MemberStatus(B, "10.0.0.1", 7001))
    )
    with pytest.raises(AdminError, match="HOST:PORT"):
        status.find("7001")
    assert status.find("7001a").port == 7000


def test_the_summary_says_waiting_once() -> None:
    assert STATUS.summary == "waiting: needs 1 more node"
    assert AutopilotStatus(state="waiting", reason="waiting for a").summary == "waiting for a"


def test_the_overview_groups_the_members_by_shard() -> None:
    assert overview_lines(replace(STATUS, findings=(AUTOPILOT_WARNING.found((), *STATUS.warnings),))) == [
        "Autopilot:   waiting",
        "Reason:      needs 1 more node",
        "Wanted:      3 shards with 1 replica each (6 nodes)",
        "Actual:      1 shard, 1 replica, 0 spares, 1 drained, 1 failed (4 nodes)",
        "Coordinator: s-0.svc:7000 (aaaaaaaa), term 2",
        "Warning:     one zone holds a whole shard.",
        "  Code:      autopilot-warning",
        f"  Do:        {AUTOPILOT_WARNING.remedy}.",
        "",
        "shard  node           id        role        zone  slots   keys    data  state",
        "1      s-0.svc:7000   aaaaaaaa  primary     z1    16384  1,200  2.0 kB  ok",
        "       10.0.0.2:7000  bbbbbbbb  replica     z1                          syncing",
        "       10.0.0.2:7000  dddddddd  ex-primary                              FAIL",
        "-      10.0.0.3:7000  cccccccc  spare       z2                          ok, drained",
    ]


def test_a_server_without_the_command_is_recognised() -> None:
    with pytest.raises(UnsupportedError, match="starling check"):
        read_status(three_primaries().client((HOST, 1)))


@pytest.mark.parametrize(("other", "is_shown"), [("1.4.0", True), ("2.0.0", False), ("", False)])
def test_versions_are_shown_while_they_differ(other, is_shown):
    members = MemberStatus("a" * 40, version="2.0.0"), MemberStatus("b" * 40, version=other)
    heading, first, _ = overview_lines(AutopilotStatus(members=members))[-3:]
    assert ("version" in heading, "2.0.0" in first) == (is_shown, is_shown)
