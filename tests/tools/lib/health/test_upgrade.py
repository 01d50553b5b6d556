"""Diagnoses a cluster on its way from the defaults of release 1.4 to the present ones."""

from dataclasses import replace

import pytest

from starling.tools.lib.health.autopilot_status import MemberStatus
from starling.tools.lib.health.reports import NodeReport
from starling.tools.lib.health.settings import drift
from starling.tools.lib.health.upgrade import aof_space
from starling.tools.lib.settings.durability import CACHE_SETTINGS
from starling.tools.lib.settings.state import DIRECTIVE, FileStatus, NodeSettings
from tests.tools.lib.health.reported import codes, findings

OLD, NEW = {"starling_version": "1.4.0"}, {"starling_version": "2.0.0"}
DEFAULTS = {"cluster-write-acks": "auto", "appendonly": "yes", "appendfsync": "always"}
EVICTS = {"maxmemory": "1000", "maxmemory_policy": "allkeys-lru"}
MB = 1 << 20


def test_auto_names_the_members_that_it_waits_for():
    [found] = findings(NEW | {"cluster_write_acks_waits_for": "10.0.0.2.7000"}, OLD, {})
    assert (found.kind.code, *found.nodes) == ("write-acks-await-upgrade", "b" * 40)
    assert found.text.endswith("the upgrade of 10.0.0.2:7000")


def test_the_defaults_of_two_releases_are_no_drift():
    old = NodeSettings("old:7000", {DIRECTIVE: dict(CACHE_SETTINGS)}, has_async_defaults=True)
    new = NodeSettings("new:7000", {DIRECTIVE: DEFAULTS})
    assert [*drift([old, new])] == []
    assert len([*drift([replace(old, has_async_defaults=False), new])]) == 3


def test_the_numbers_of_databases_must_match_except_during_an_upgrade():
    one, many = (NodeSettings(f"a:{each}", {DIRECTIVE: {"cluster-databases": each}}) for each in ("1", "16"))
    [found] = drift([one, many])
    assert "cluster-databases differs" in found.text
    assert [*drift([replace(one, has_async_defaults=True), many])] == []


@pytest.mark.parametrize(
    ("directives", "lines"),
    [
        ({}, "`cluster-write-acks 0`, `appendonly no`, `appendfsync everysec`"),
        ({"appendonly": "no"}, "`cluster-write-acks 0`"),
        ({"cluster-write-acks": "0"}, "`appendonly no`, `appendfsync everysec`"),
    ],
)
def test_a_cache_hears_of_the_lines_that_it_lacks(directives, lines):
    [found] = findings(NEW | EVICTS, NEW | EVICTS, DEFAULTS | directives)
    assert (found.kind.code, found.severity.label) == ("durable-cache", "info")
    assert found.remedies[0].action.endswith(f": {lines}")


@pytest.mark.parametrize(
    ("fields", "directives"),
    [
        (NEW | EVICTS, CACHE_SETTINGS),
        (NEW | EVICTS, DEFAULTS | {"cluster-write-acks": "1"}),
        (NEW | EVICTS | {"maxmemory_policy": "noeviction"}, DEFAULTS),
        (NEW | EVICTS | {"maxmemory": "0"}, DEFAULTS),
        (OLD | EVICTS, DEFAULTS | {"cluster-write-acks": "0"}),
    ],
)
def test_a_store_or_a_cache_that_has_chosen_gets_no_note(fields, directives):
    assert "durable-cache" not in codes(fields, fields, directives)


@pytest.mark.parametrize(
    ("release", "directives", "free_mb", "expected"),
    [
        (OLD, {}, 264, []),
        (OLD, {}, 263, ["stop-aof-does-not-fit"]),
        (OLD, {}, None, ["stop-aof-unchecked"]),
        (OLD, {"appendonly": "yes"}, 1, []),
        (OLD, {"save": ""}, 1, []),
        (NEW, {}, 1, []),
    ],
)
def test_only_a_node_that_gets_its_first_aof_needs_space_for_it(release, directives, free_mb, expected):
    values = {"appendonly": "no", "save": "3600 1", "auto-aof-rewrite-min-size": str(64 * MB)} | directives
    files = FileStatus("", "", "", 0, 0, (), free_mb and free_mb * MB)
    settings = NodeSettings("a:7000", {DIRECTIVE: values}, files=files)
    node = NodeReport(release | {"used_memory_dataset": str(100 * MB)}, settings=settings)
    assert [each.kind.code for each in aof_space(MemberStatus("a"), node)] == expected
