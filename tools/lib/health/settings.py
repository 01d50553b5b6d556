"""Findings about drift: directives, users and function libraries that differ between the nodes."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace

from starling.cluster.spec.options import DIRECTIVES
from starling.tools.lib.console.units import counted
from starling.tools.lib.health.file_remedies import (
    KEEP_AN_ADMIN,
    SECRET,
    access_warning,
    controls_access,
    deletion,
    has_same_passwords,
    left_to_operator,
    locks_out,
    loss_from,
    needs_no_password,
    quoted,
    setuser_args,
)
from starling.tools.lib.health.files import file_findings
from starling.tools.lib.health.findings import Finding, Kind, Remedy, Severity
from starling.tools.lib.health.reports import ClusterReport
from starling.tools.lib.settings.differing import CONSEQUENCES, differing
from starling.tools.lib.settings.state import (
    DIRECTIVE,
    KINDS,
    LIBRARY,
    NOT_STORED,
    USER,
    Deviation,
    NodeSettings,
    is_secret,
)
from starling.tools.lib.settings.values import accepts, describe, printable, some_nodes, title

SETTINGS_DIFFER = Kind(
    "settings-differ",
    Severity.WARNING,
    "A directive, user or function library differs between nodes",
    "Give all nodes the same value",
)
SHARED_OUTDATED = Kind(
    "shared-state-outdated",
    Severity.WARNING,
    "A node may have missed a change of the shared directives, users or function libraries",
    "Let it reach a majority; it then catches up by itself",
)
CHANGED_LOCALLY = Kind(
    "setting-changed-locally",
    Severity.WARNING,
    "A command on a node's own port has replaced a shared value there",
    "Set the value that you want for the whole cluster",
)
PARTLY_EDITED = Kind(
    "setting-partly-edited",
    Severity.WARNING,
    "Only some nodes have loaded an edit of a shared value",
    "Load the same edit on the other nodes, or set the value for the whole cluster",
)
NOT_APPLIED = Kind(
    "setting-not-applied",
    Severity.WARNING,
    "A node could not apply a shared value",
    "Remove the cause, or share a value that all nodes can apply",
)
UNSTORED = Kind(
    "setting-not-stored",
    Severity.WARNING,
    "A shared directive was changed while the disks failed, and is only in memory",
    "Repair the disks or free some space; the nodes then store it by themselves",
)
_DEVIATIONS = {
    "local": (CHANGED_LOCALLY, "was changed locally, which overrides the shared value until a restart,"),
    "edited": (PARTLY_EDITED, "was edited in a file or flag, which overrides the shared value,"),
    "failed": (NOT_APPLIED, "is shared, but could not be applied"),
    "unstored": (UNSTORED, f"{NOT_STORED}. It is in force"),
}
_FINDINGS_MAX = 20
_NOTES_MAX = 3


def find(report: ClusterReport) -> Iterator[Finding]:
    if report.status.state == "founding":
        return
    settings = {node_id: each.settings for node_id, each in report.nodes.items() if each.settings}
    ids = {each.node: node_id for node_id, each in settings.items()}
    nodes = sorted(settings.values(), key=lambda each: each.node)
    for each in shortened((*drift(nodes), *file_findings(nodes)), report.entry):
        yield replace(each, nodes=tuple(ids[name] for name in each.nodes))


def shortened(findings: Iterable[Finding], entry: str) -> Iterator[Finding]:
    """Keeps the first few of each kind, so that a thousand users hide no other kind."""
    by_kind: dict[Kind, list[Finding]] = defaultdict(list)
    for each in findings:
        by_kind[each.kind].append(each)
    for kind, found in by_kind.items():
        shown = _NOTES_MAX if kind.severity is Severity.INFO else _FINDINGS_MAX
        yield from found[:shown]
        if more := found[shown:]:
            text = f"`starling config diff` shows {counted(len(more), 'more difference')}"
            yield kind.found((), text, Remedy("List them", f"starling config diff {entry}"))


def drift(nodes: Sequence[NodeSettings], *, in_full: bool = False) -> Iterator[Finding]:
    """Compares the nodes with each other and with the shared state. The findings have addresses for ids."""
    waiting = [each.node for each in nodes if not each.shared.is_current]
    if waiting and any(each.shared.version for each in nodes):
        text = f"the shared state may be outdated on {some_nodes(waiting, in_full=in_full)}"
        yield Finding(SHARED_OUTDATED, tuple(waiting), text, (Remedy(SHARED_OUTDATED.remedy),))
    secrets: dict[str, int] = {}
    for kind in KINDS:
        for name, by_node in differing(kind, nodes).items():
            effect = f", so {CONSEQUENCES[name]}" if kind == DIRECTIVE and name in CONSEQUENCES else ""
            values = describe(kind, name, by_node, secrets, in_full=in_full)
            [(usual, _)] = Counter(by_node.values()).most_common(1)
            odd = tuple(node for node, value in by_node.items() if value != usual)
            remedies = _remedies(SETTINGS_DIFFER.remedy, nodes, kind, name, usual)
            yield Finding(SETTINGS_DIFFER, odd, f"{title(kind, name)} differs{effect}: {values}", remedies)
    for each, where in _grouped((node, each) for node in nodes for each in node.shared.deviations):
        if each.state in _DEVIATIONS:
            found, words = _DEVIATIONS[each.state]
            remedies, held = (Remedy(found.remedy),), where[0].values.get(each.kind)
            if found is not UNSTORED and held is not None:
                remedies = _remedies(found.remedy, nodes, each.kind, each.name, held.get(each.name))
            text = _described(each, words, where, in_full=in_full)
            yield Finding(found, tuple(node.node for node in where), text, remedies)


def _remedies(
    action: str, nodes: Sequence[NodeSettings], kind: str, name: str, likely: str | None
) -> tuple[Remedy, ...]:
    """Proposes the `likely` value, except that each value gets a command if the entry controls access."""
    if not controls_access(kind, name):
        return (_set_everywhere(action, nodes, kind, name, likely),)
    holders: dict[str | None, list[str]] = defaultdict(list)
    for each in nodes:
        if kind in each.values and (kind == USER or name in each.values[kind]):
            holders[each.values[kind].get(name)].append(each.node)
    if (kind, name) == (DIRECTIVE, "requirepass"):
        # ACL SETUSER leaves requirepass as it was, so a node's value may be retired, or empty.
        users = [each.values.get(USER, {}).get("default") for each in nodes]
        holders = {
            one: where for one, where in holders.items() if any(accepts(each, one or "") for each in users)
        }
        if not holders:
            return (Remedy("Set requirepass to a current password with `starling config set`"),)
    warning, choices = access_warning(kind, name, nodes), []
    for value, where in holders.items():
        remedy = _set_everywhere(action, nodes, kind, name, value)
        choices.append(replace(remedy, action=f"To match {some_nodes(where)}: {remedy.action}{warning}"))
    return left_to_operator(choices)


def overridden(nodes: Sequence[NodeSettings]) -> Iterator[str]:
    """Describes the values that shared ones override, on the nodes whose files cannot be compared."""
    pairs = (
        (node, each)
        for node in nodes
        for each in node.shared.deviations
        if each.state == "overridden" and not (node.files and node.files.covers(each.kind))
    )
    for each, where in _grouped(pairs):
        yield _described(each, "is shared, which overrides a file or flag", where, in_full=True)


def _grouped(pairs: Iterable[tuple[NodeSettings, Deviation]]) -> list[tuple[Deviation, list[NodeSettings]]]:
    groups: dict[Deviation, list[NodeSettings]] = defaultdict(list)
    for node, each in pairs:
        groups[each].append(node)
    return sorted(groups.items())


def _described(each: Deviation, words: str, where: list[NodeSettings], *, in_full: bool) -> str:
    names = some_nodes([node.node for node in where], in_full=in_full)
    detail = f" ({printable(each.detail)})" if each.detail else ""
    return f"{title(each.kind, each.name)} {words} on {names}{detail}"


def _set_everywhere(
    action: str, nodes: Sequence[NodeSettings], kind: str, name: str, value: str | None
) -> Remedy:
    entry = quoted(nodes[0].node)
    target, example = f"{entry} {quoted(name)}", f"{action}, for example"
    if kind == LIBRARY:
        command = f'starling function load {entry} "${{FILE:?}}" --replace'
        return Remedy(f"{action}: delete the library, or load it from $FILE", command)
    if kind == USER:
        if locks_out(name, value, nodes):
            return KEEP_AN_ADMIN
        if value is None:
            return Remedy(deletion(name, nodes), f"starling acl deluser {target}")
        args, note = setuser_args(value, keeps_passwords=has_same_passwords(name, nodes))
        note += " one that needs no password" * needs_no_password(value)
        return Remedy(example + note, f"starling acl setuser {target} {args}")
    if name not in DIRECTIVES or not DIRECTIVES[name].shared:
        return Remedy(f"{action} in their config files, and restart them one at a time")
    if is_secret(name) and value:
        return Remedy(f"{action}, after you put it in $SECRET", f"starling config set {target} {SECRET}")
    example += " one that needs no password" * (name == "requirepass")
    loss = max(loss_from(name, each.values.get(kind, {}).get(name, value), value) for each in nodes)
    return Remedy(example, f"starling config set {target} {quoted(value or '')}", loss)
