"""Diagnoses members of an older release. tests/e2e/test_upgrade_json.py does so with real ones."""

from tests.tools.lib.health.reported import codes, findings

BLAMES_THE_REPLICA = {"starling_version": "1.4.0", "cluster_older_release_ids": "b" * 40}


def test_a_member_that_was_just_upgraded_is_not_blamed():
    assert codes(BLAMES_THE_REPLICA, {"starling_version": "1.4.0"}, {}) == []


def test_an_older_release_does_not_hide_that_a_node_is_not_ready():
    old = {"starling_version": "1.2.0", "cluster_not_ready": "a reason"}
    assert codes(BLAMES_THE_REPLICA, old, {}) == ["older-release", "not-ready"]


def test_the_finding_names_the_refused_writes():
    [found] = findings(BLAMES_THE_REPLICA | {"cluster_older_release_lacks": "BLOOM"}, {}, {})
    assert found.text == "BLOOM writes are refused until 10.0.0.2:7000 is upgraded"
