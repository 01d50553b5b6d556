"""Findings about the differences between the nodes' files, as they are on disk now, and what is in force."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence

from starling.tools.lib.health.file_remedies import SHAPE_FLAGS, FileDrift, controls_access, left_to_operator
from starling.tools.lib.health.findings import Finding, Kind, Remedy, Severity
from starling.tools.lib.health.sick_remedies import (
    FIRST_AID,
    WRITE_ACKS,
    as_first_aid,
    is_protecting,
    way_back,
)
from starling.tools.lib.settings.state import DIRECTIVE, USER, FileEntry, FileStatus, NodeSettings
from starling.tools.lib.settings.values import (
    are_equal,
    is_enabled,
    passwords,
    printable,
    shown,
    some_nodes,
    title,
    with_passwords,
)

FILES_UNREADABLE = Kind(
    "files-unreadable",
    Severity.WARNING,
    "A node's config, ACL or password file is invalid or cannot be read, so the node may not start again",
    "Repair the file or its disk",
)
FIRST_AID_IN_FORCE = Kind(
    "first-aid-in-force",
    Severity.WARNING,
    "`appendonly`, `appendfsync` or `stop-writes-on-bgsave-error` is `no`, against the configuration",
    "Once the disks work, restore the configured values with `starling config set`",
)
USER_NOT_IN_FILES = Kind(
    "user-not-in-files",
    Severity.WARNING,
    "A user exists, but was removed from a node's files or never added to them",
    "Delete it with `starling acl deluser`, or add it to the files",
)
FILES_DIFFER = Kind(
    "files-differ",
    Severity.WARNING,
    "A directive or user in force differs from a node's files, after an edit or a command",
    "Apply the files with the command shown, or edit them",
)
SET_BY_COMMAND = Kind(
    "set-by-command",
    Severity.INFO,
    "A command has resized the cluster, replaced a flag or variable, or shared something that no file names",
    "None is needed. To keep the files complete, add the value to them, or undo the command",
)
_SOURCES = {"file": "the files have", "flag": "a flag has", "variable": "a variable has"}
_PASSWORDS = {"#same": "<password>", "#current": "<current password>", "#configured": "<other password>"}


def file_findings(nodes: Sequence[NodeSettings], *, in_full: bool = False) -> Iterator[Finding]:
    """The `nodes` of these findings are addresses. `in_full` names all nodes, and adds the notes on users
    that only the shared state defines, which is the usual place for an application's user.
    """
    errors: dict[str, list[str]] = defaultdict(list)
    aided: dict[tuple[tuple[str, str], ...], list[str]] = defaultdict(list)
    groups: dict[FileEntry, dict[str, FileStatus]] = defaultdict(dict)
    for node in nodes:
        if (files := node.files) is None:
            continue
        if files.error:
            errors[files.error].append(node.node)
        if aid := _first_aid(node, files):
            aided[tuple(sorted((each.name, each.configured or "") for each in aid))].append(node.node)
        reported = (each for each in files.differences if each not in aid and _is_reported(each, files))
        for each in _with_whole_default_user(reported, files):
            groups[each][node.node] = files
    for error, where in errors.items():
        text = f"the files of {some_nodes(where, in_full=in_full)} cannot be loaded: {printable(error)}"
        yield Finding(FILES_UNREADABLE, tuple(where), text, (Remedy("Repair that before the next restart"),))
    for configured, where in aided.items():
        text = (
            f"{', '.join(f'`{as_first_aid(name)}`' for name, _ in configured)} in force on "
            f"{some_nodes(where, in_full=in_full)}, against the configuration, so a restart may lose writes"
        )
        keep = Remedy("If that is meant to stay, put it in the nodes' configuration")
        yield Finding(FIRST_AID_IN_FORCE, tuple(where), text, (*way_back(min(where), dict(configured)), keep))
    found = [
        _finding(each, in_full=in_full)
        for each in _drifts(nodes, groups)
        if in_full or each.entry.configured is not None or _kind(each) is not SET_BY_COMMAND
    ]
    yield from sorted(found, key=lambda each: (each.kind is not USER_NOT_IN_FILES, each.text))


def _first_aid(node: NodeSettings, files: FileStatus) -> list[FileEntry]:
    directives = [each for each in files.differences if each.kind == DIRECTIVE]
    off = [each for each in directives if each.name in FIRST_AID and each.in_force == "no"]
    restored = node.values.get(DIRECTIVE, {}) | {each.name: each.configured for each in off}
    aid = [each for each in off if is_protecting(each.name, restored)]
    return aid and aid + [each for each in directives if (each.name, each.in_force) == (WRITE_ACKS, "0")]


def _is_reported(entry: FileEntry, files: FileStatus) -> bool:
    if files.error or not (entry.source == "file" or files.covers(entry.kind)):
        return False
    return entry.kind != USER or not are_equal(USER, entry.name, (entry.configured, entry.in_force))


def _with_whole_default_user(entries: Iterable[FileEntry], files: FileStatus) -> Iterable[FileEntry]:
    """Merges the difference of requirepass into that of the default user. Applying only one of them would
    combine one side's passwords with the other side's `on` and permissions.
    """
    found = {each[:2]: each for each in entries}
    user = found.get((USER, "default"))
    secret = next((each for each in files.differences if each[:2] == (DIRECTIVE, "requirepass")), None)
    if user and user.configured and secret:
        rules = user.configured
        if passwords(rules) == passwords(user.in_force):  # The rules do not reflect requirepass.
            rules = with_passwords(rules, ["#configured" if secret.configured else "nopass"])
        source = secret.source if user.source == "default" else user.source
        found[user[:2]] = user._replace(configured=rules, source=source, edited=user.edited or secret.edited)
        found.pop(secret[:2], None)
    return found.values()


def _drifts(
    nodes: Sequence[NodeSettings], groups: dict[FileEntry, dict[str, FileStatus]]
) -> Iterator[FileDrift]:
    is_managed = any(not each.shared.unavailable for each in nodes)
    configured: dict[tuple[str, str], dict[str, str | None]] = defaultdict(dict)
    for entry, where in groups.items():
        configured[entry[:2]] |= dict.fromkeys(where, entry.configured)
    for entry, where in groups.items():
        kind, name = key = entry[:2]
        values = {configured[key].get(each.node, each.values.get(kind, {}).get(name)) for each in nodes}
        yield FileDrift(entry, where, nodes, len(values) == 1, is_managed)


def _kind(drift: FileDrift) -> Kind:
    """The guides recommend the commands that share a value, so those alone cause no warning."""
    entry = drift.entry
    if entry.configured is None:
        is_unlisted = is_enabled(entry.in_force) and any(each.lists_users for each in drift.nodes.values())
        return USER_NOT_IN_FILES if entry.edited or is_unlisted or not entry.shared else SET_BY_COMMAND
    if entry.edited:
        return FILES_DIFFER
    is_resized = entry.name in SHAPE_FLAGS and entry.source == "file" and drift.is_managed
    is_added = entry.shared and entry.source == "default"
    return SET_BY_COMMAND if is_resized or is_added or entry.source in ("flag", "variable") else FILES_DIFFER


def _finding(drift: FileDrift, *, in_full: bool) -> Finding:
    entry, kind = drift.entry, _kind(drift)
    configured, in_force = _shown(entry, entry.configured), _shown(entry, entry.in_force)
    if entry.source != "default":
        other = f"{_SOURCES[entry.source]} {'another' if configured == in_force else configured}"
    else:
        other = "its line was removed from the files" if entry.edited else "the files have no line for it"
        other += "" if entry.configured is None else f" (default: {configured})"
    where = some_nodes([*drift.nodes], in_full=in_full)
    text = f"{title(entry.kind, entry.name)} is {in_force} on {where}, but {other}"
    if drift.overrides_requirepass:
        text += ". After a start on empty disks, the files' password is valid, even if you have retired it"
    # The likelier intention comes first: that of an edit if there is one, and otherwise that of the command.
    remedies = (drift.apply(), drift.keep()) if entry.edited else (drift.keep(), drift.apply())
    is_access = controls_access(entry.kind, entry.name)
    return Finding(kind, tuple(drift.nodes), text, left_to_operator(remedies) if is_access else remedies)


def _shown(entry: FileEntry, value: str | None) -> str:
    if value is None:
        return "missing"
    if entry.kind == USER:
        rules = shown(USER, entry.name, value, {}).split(" ")
        return f"`{' '.join(_PASSWORDS.get(each, each) for each in rules)}`"
    return printable(value) or '""'
