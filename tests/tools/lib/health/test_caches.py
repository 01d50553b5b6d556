"""Diagnoses a cache that has the durable defaults."""

import pytest

from starling.tools.lib.settings.durability import CACHE_SETTINGS
from tests.tools.lib.health.reported import codes, findings

STARLING = {"starling_version": "3.0.0"}
DEFAULTS = {"cluster-write-acks": "auto", "appendonly": "yes", "appendfsync": "always"}
EVICTS = {"maxmemory": "1000", "maxmemory_policy": "allkeys-lru"}


@pytest.mark.parametrize(
    ("directives", "lines"),
    [
        ({}, "`cluster-write-acks 0`, `appendonly no`, `appendfsync everysec`"),
        ({"appendonly": "no"}, "`cluster-write-acks 0`"),
        ({"cluster-write-acks": "0"}, "`appendonly no`, `appendfsync everysec`"),
    ],
)
def test_a_cache_hears_of_the_lines_that_it_lacks(directives, lines):
    [found] = findings(STARLING | EVICTS, STARLING | EVICTS, DEFAULTS | directives)
    assert (found.kind.code, found.severity.label) == ("durable-cache", "info")
    assert found.remedies[0].action.endswith(f": {lines}")


@pytest.mark.parametrize(
    ("fields", "directives"),
    [
        (STARLING | EVICTS, CACHE_SETTINGS),
        (STARLING | EVICTS, DEFAULTS | {"cluster-write-acks": "1"}),
        (STARLING | EVICTS | {"maxmemory_policy": "noeviction"}, DEFAULTS),
        (STARLING | EVICTS | {"maxmemory": "0"}, DEFAULTS),
        (EVICTS, DEFAULTS | {"cluster-write-acks": "0"}),
    ],
)
def test_a_store_or_a_cache_that_has_chosen_gets_no_note(fields, directives):
    assert "durable-cache" not in codes(fields, fields, directives)
