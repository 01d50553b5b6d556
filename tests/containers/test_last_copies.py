"""Tests the chart's script that decides whether a rolling update may begin."""

from __future__ import annotations

import json
import runpy

import pytest

from starling.tools.lib.health.autopilot_status import AutopilotStatus, MemberStatus
from starling.tools.lib.health.releases import OLDER_RELEASE, OPEN_BUS
from tests.containers.release import CHART

SCRIPT = runpy.run_path(str(CHART / "files/last_copies.py"))
STATES = {"": {}, "x": {"health": "fail"}, "?": {"health": "pfail"}, "~": {"in_sync": False}}


def status(shards, *, paused=False):
    """Takes the pods' ordinals by shard, with the primary first and a suffix from STATES."""
    members = []
    for shard in shards.split(", "):
        for index, pod in enumerate(shard.split()):
            number = pod.rstrip("x?~")
            role = {"role": "replica"} if index else {"role": "primary", "slots": 1}
            fields = role | STATES[pod.removeprefix(number)]
            members.append(MemberStatus(hostname=f"a-1-{number}.a-1-nodes.shop", shard=shard, **fields))
    return AutopilotStatus(members=tuple(members), paused=paused).as_json()


@pytest.mark.parametrize(
    ("shards", "pods", "stopped"),
    [
        ("0 3, 1 4, 2 5", 6, []),
        ("3 0x, 1 4, 2 5", 6, [3]),
        ("3 0~, 1 4, 2 5", 6, [3]),
        ("0? 3, 1 4, 2 5", 6, [3]),
        ("3, 1 4, 2 5", 6, [3]),
        ("3 0x 6, 1 4 7, 2 5 8", 9, []),
        # The update replaces a broken pod of higher ordinal first, even one that the cluster has removed.
        ("0 3, 1 4, 2 5x", 6, []),
        ("0 3, 1 4, 2", 6, []),
        ("3 2x, 1 5x, 0 4", 6, [3]),
        # It waits for a spare, which can serve only one shard and replaces only a failed replica.
        ("3 0x, 1 4, 2 5", 7, []),
        ("3 0x, 4 1x, 2 5", 7, [3, 4]),
        ("3 0~, 1 4, 2 5", 7, [3]),
        # Pod 5 has lost its volume and joined another shard.
        ("0 3, 1 4 5, 2 5x", 6, [2]),
        ("0x 3x, 1 4, 2 5", 6, []),
    ],
)
def test_a_last_copy_is_safe_only_if_a_higher_pod_joins_it_first(shards, pods, stopped):
    assert SCRIPT["endangered"](status(shards), pods) == [f"a-1-{number}" for number in stopped]


def test_a_spare_of_a_paused_autopilot_does_not_count():
    assert SCRIPT["endangered"](status("3 0x, 1 4, 2 5", paused=True), 7) == ["a-1-3"]


@pytest.mark.parametrize(
    ("shard", "stopped"),
    [
        ("0 1 2", ""),
        ("2 1 0x", "2"),
        ("0 1? 2", "2"),
        ("0 1 2x", ""),
        ("0 1x 2 3 4", ""),
        ("0 1x 2x 3 4", "4"),
    ],
)
def test_an_unsharded_cluster_keeps_its_majority(shard, stopped):
    found = status(shard)
    for member in found["members"]:
        member["id"] = member["hostname"]
    found["voters"] = [member["id"] for member in found["members"]]
    expected = stopped and f"a voter without which there is no majority: a-1-{stopped}"
    assert SCRIPT["danger"](found, len(shard.split())) == expected


@pytest.mark.parametrize(("shards", "code"), [("0 3, 1 4, 2 5", 0), ("3 0x, 1 4, 2 5", 1), (None, 0)])
def test_only_a_known_danger_fails_the_upgrade(capsys, shards, code):
    command = ("echo", json.dumps(status(shards))) if shards else ("false",)
    assert SCRIPT["main"]("6", "0", *command) == code
    assert ("a shard: a-1-3." in capsys.readouterr().out) == bool(code)


@pytest.mark.parametrize(("severity", "code"), [("critical", 1), ("warning", 0)])
@pytest.mark.parametrize("kind", [OLDER_RELEASE, OPEN_BUS])
def test_pods_that_the_new_ones_would_refuse_fail_the_upgrade(capsys, kind, severity, code):
    finding = kind.found([], "a-1-0 is too old").as_json() | {"severity": severity}
    found = status("0 3, 1 4, 2 5") | {"findings": [finding]}
    assert SCRIPT["main"]("6", "0", "echo", json.dumps(found)) == code
    assert (kind.remedy in capsys.readouterr().out) == bool(code)
