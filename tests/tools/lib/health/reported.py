"""Diagnoses a primary and its replica from the fields that they report."""

from starling.tools.lib.health.diagnosis import diagnose
from starling.tools.lib.health.reports import ClusterReport, NodeReport, status_from_view
from starling.tools.lib.nodes.topology import parse_nodes
from starling.tools.lib.settings.state import DIRECTIVE, NodeSettings

LINES = (
    f"{'a' * 40} 10.0.0.1:7000@17000 {{}}master - 0 0 1 connected 0-16383",
    f"{'b' * 40} 10.0.0.2:7000@17000 {{}}slave {'a' * 40} 0 0 1 connected",
)


def findings(primary, replica, directives):
    nodes = {}
    for index, fields in enumerate([primary, replica]):
        text = f"{LINES[index].format('myself,')}\n{LINES[1 - index].format('')}\n"
        view = parse_nodes(text, (f"10.0.0.{index + 1}", 7000))
        settings = NodeSettings(view[0].id, values={DIRECTIVE: directives})
        nodes[view[0].id] = NodeReport(fields, view, settings=settings)
    return diagnose(ClusterReport(status_from_view(view), nodes, {}))


def codes(primary, replica, directives):
    return [each.kind.code for each in findings(primary, replica, directives)]
