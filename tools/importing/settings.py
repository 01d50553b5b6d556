"""Shows the users and settings in which the source of an import differs from its target, and copies them."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import closing

from starling.cluster.spec.no_effect import DEFAULT_ONLY, NO_EFFECT
from starling.cluster.spec.options import DIRECTIVES, ChangeRefused, ServerOptions
from starling.tools.lib.client.connection import Access, Address, Client
from starling.tools.lib.errors import AdminError
from starling.tools.lib.settings.archiver_login import keeping_archiver
from starling.tools.lib.settings.change import Changes
from starling.tools.lib.settings.copying import copy_entries, login_warnings, own_user
from starling.tools.lib.settings.state import DIRECTIVE, USER, Entries, NodeSettings, read_settings
from starling.tools.lib.settings.values import are_equal, describe, title

_OF_THE_DEPLOYMENT = (
    "cluster-",
    "slot-",
    "repl",
    "log",
    "shutdown-",
    "protected-",
    "sentinel-",
    "standalone-",
)
"""The prefixes of directives that describe how the servers are run, which applications do not notice."""
_OF_DURABILITY = ("save", "append", "no-append", "aof-", "auto-aof-", "rdb", "stop-writes-", "min-replicas-")
"""These are shown but never copied, because the cluster's guarantees depend on its own values."""


class SettingsCopy:
    """Copies nothing unless `is_wanted`. `pending` holds what is still to be copied."""

    def __init__(self, access: Access, report: Callable[[str], None], *, is_wanted: bool) -> None:
        self._access, self._report, self._is_wanted = access, report, is_wanted
        self.pending: Entries = {}

    def compare(self, sources: Sequence[Client], primary: Client) -> None:
        """Prints how the source's primaries differ from the target's. Raises AdminError if the differences
        are to be copied, but cannot be.
        """
        secrets: dict[str, int] = {}
        old, new = self._merge([*map(read_settings, sources)], secrets), read_settings(primary)
        for kind, error in (old.errors | new.errors).items():
            if self._is_wanted:
                raise AdminError(f"cannot compare the {kind}s: {error}")
            self._report(f"The {kind}s may differ, but cannot be compared: {error}")
        if self._is_wanted and new.shared.unavailable:
            raise AdminError(f"--with-settings cannot change the target: {new.shared.unavailable}")
        found: Entries = {}
        for kind, name, theirs, ours in _differences(old, new):
            is_kept = kind == DIRECTIVE and _stays(name, old.values[DIRECTIVE])
            values = describe(kind, name, {"the source": theirs, "the target": ours}, secrets)
            note = " (will not be copied)" if is_kept else ""
            self._report(f"{title(kind, name)} differs: {values}{note}")
            if not is_kept:
                found[kind, name] = theirs
        if self._is_wanted:
            self.pending = keeping_archiver(found, primary, self._report)
            for warning in login_warnings(self.pending, new.values[USER], " by the source's"):
                self._report(warning)
        elif found:
            self._report("warning: applications may depend on these; pass --with-settings to copy them")

    def _merge(self, nodes: list[NodeSettings], secrets: dict[str, int]) -> NodeSettings:
        """Takes each entry from the first primary that has it, and warns where they disagree."""
        merged = NodeSettings("the source")
        for kind in (DIRECTIVE, USER):
            read = {each.node: each.values[kind] for each in nodes if kind in each.values}
            if not read:
                merged.errors[kind] = nodes[0].errors[kind]
                continue
            for error in (each.errors[kind] for each in nodes if kind in each.errors):
                self._report(f"warning: the {kind}s of one primary are neither compared nor copied: {error}")
            merged.values[kind] = {}
            for name in sorted({name for values in read.values() for name in values}):
                held = {node: values[name] for node, values in read.items() if name in values}
                first, merged.values[kind][name] = next(iter(held.items()))
                by_node = dict.fromkeys(read if kind == USER else held) | held
                is_same = are_equal(kind, name, by_node.values(), across_releases=kind == DIRECTIVE)
                if not is_same and (kind == USER or _matters(name)):
                    self._report(
                        f"warning: the source's primaries disagree on {title(kind, name)}: "
                        f"{describe(kind, name, by_node, secrets)}. The import goes by {first}"
                    )
        return merged

    def copy_before_switch(self, primary: Address, kind: str) -> None:
        """Leaves out the tool's own user, whose old password it needs to connect after a failover."""
        self._copy(primary, [key for key in self.pending if key[0] == kind and key != own_user(self._access)])

    def finish(self, primary: Address) -> bool:
        """Copies the rest. Returns whether that has replaced the tool's own user."""
        own = own_user(self._access)
        if is_replaced := own in self._copy(primary, [*self.pending]):
            self._report(
                f"The target's {title(*own)} now has the source's passwords. Update your login and files."
            )
        return is_replaced

    def _copy(self, primary: Address, keys: list[tuple[str, str]]) -> list[tuple[str, str]]:
        if not keys:
            return []
        with closing(Changes(primary, self._access, self._report)) as changes:
            copied = copy_entries(
                changes, {key: self.pending[key] for key in keys}, self._access, self._report
            )
        for key in keys:
            del self.pending[key]
        return copied


def _differences(old: NodeSettings, new: NodeSettings) -> Iterator[tuple[str, str, str, str | None]]:
    for kind in sorted(old.values.keys() & new.values.keys()):
        for name, theirs in sorted(old.values[kind].items()):
            ours = new.values[kind].get(name)
            is_compared = kind == USER or (ours is not None and _matters(name))
            if is_compared and not are_equal(kind, name, (theirs, ours), across_releases=kind == DIRECTIVE):
                yield kind, name, theirs, ours


def _matters(name: str) -> bool:
    """The user `default` stands for requirepass."""
    option = DIRECTIVES.get(name)
    if option is None or option.secret or name in NO_EFFECT or name in DEFAULT_ONLY:
        return False
    return name == "databases" or (option.shared and not name.startswith(_OF_THE_DEPLOYMENT))


def _stays(name: str, source: dict[str, str]) -> bool:
    try:
        ServerOptions().change({name: source[name]})
    except ChangeRefused:
        return True
    if name in ("maxmemory", "maxmemory-policy"):
        # Without a limit, the source never uses its policy. Under the target's limit, that policy could make
        # a cache refuse writes, or evict data that must be kept.
        return source.get("maxmemory") == "0"
    return name.startswith(_OF_DURABILITY)
