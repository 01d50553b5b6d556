"""The finding for nodes that disagree about the spread databases."""

from tests.tools.lib.health.reported import codes, findings

FIELD = "cluster_spread_databases"


def test_different_sets_are_named():
    (text,) = (
        each.text for each in findings({FIELD: "1"}, {FIELD: "none"}, {}) if "spread" in each.kind.code
    )
    assert text.endswith("1 on 10.0.0.1:7000; none on 10.0.0.2:7000")


def test_equal_sets_and_a_node_of_the_last_release_are_no_finding():
    assert "spread-differs" not in codes({FIELD: "1"}, {FIELD: "1"}, {}) + codes({FIELD: "none"}, {}, {})
