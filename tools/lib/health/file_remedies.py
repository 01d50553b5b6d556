"""The commands that end a difference between files and what is in force, in either direction.

The nodes report no password. A command takes it from a shell variable, and does not run while that is unset.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace

from starling.cluster.spec.options import CLIENT_ACCESS, DIRECTIVES
from starling.tools.lib.client.connection import parse_address
from starling.tools.lib.health.findings import Remedy
from starling.tools.lib.settings.state import DIRECTIVE, USER, FileEntry, FileStatus, NodeSettings, is_secret
from starling.tools.lib.settings.values import accepts, is_admin, passwords

SHAPE_FLAGS = {"cluster-shards": "--shards", "cluster-replicas": "--replicas"}
SECRET = '"${SECRET:?}"'
KEEP_AN_ADMIN = Remedy(
    "Before you delete or restrict this user, enable another one that may run ACL SETUSER, on all nodes and "
    "in their files. Otherwise you may be locked out"
)
_ACCESS_DIRECTIVES = re.compile(
    r"bind|protected-mode|rename-command|aclfile|acl-pubsub-default|sentinel-require-auth|(.*-)?port"
    r"|(requirepass|masterauth|masteruser|cluster-secret|unixsocket|tls-|enable-).*"
)
_RESTART_WARNING = ". A restart also loads the rest of the files, with any old passwords and users"
_RESET_PERMISSIONS = "resetkeys resetchannels clearselectors"
_DATA_PATHS = "dir", "dbfilename", "appenddirname", "appendfilename", "cluster-config-file"
_RESTART_LOSSES = {
    **dict.fromkeys(_DATA_PATHS, "what a node has stored, unless you move its files while it is stopped"),
    "replicaof": "a node's keys if it then replicates a server that lacks them",
}


def quoted(*args: str) -> str:
    """Quotes arguments for a shell, with escapes for what a terminal would not show."""

    def escaped(arg: str) -> str:
        return "$'" + "".join(f"\\x{byte:02x}" for byte in arg.encode(errors="surrogateescape")) + "'"

    return " ".join(shlex.quote(arg) if arg.isprintable() else escaped(arg) for arg in args)


def on_each(nodes: Iterable[str], command: str) -> str:
    addresses = map(parse_address, nodes)
    return " && ".join(f"redis-cli -h {quoted(host)} -p {port} {command}" for host, port in addresses)


def loss_from(name: str, old: str | None, new: str | None) -> str:
    """Returns the data that this change of a directive gives up, if any."""
    match name, new or "":
        case _ if old == new:
            return ""
        case "maxmemory", limit if int(limit) and not 0 < int(old or 0) <= int(limit):
            return "the keys beyond that limit, or makes writes fail if the policy evicts none"
        case "maxmemory-policy", policy if policy != "noeviction":
            return "the keys that this policy evicts at maxmemory"
        case ("appendonly", "no") | ("save", ""):
            return "what is not saved in another way, once all copies restart"
        case "appendfsync", "everysec" | "no" if old != "no":
            return "the latest writes if the power of all copies fails"
        case "cluster-write-acks", "0":
            return "the latest writes in a failover, even acknowledged ones"
    return _RESTART_LOSSES.get(name, "")


def deletion(name: str, nodes: Iterable[NodeSettings]) -> str:
    """Returns the action of a remedy that deletes a user."""
    if any(each.values.get(DIRECTIVE, {}).get("masteruser") == name for each in nodes):
        return "Replicas may log in as it, so first change masteruser and masterauth. Then delete the user"
    return "Delete the user, which locks out its clients"


def locks_out(name: str, rules: str | None, nodes: Sequence[NodeSettings]) -> bool:
    """Whether giving a user these rules may leave no administrator. Another one counts only if all nodes
    and their files agree on that, since the remedy of its own finding could otherwise remove it too.
    """
    held = [each.values[USER] for each in nodes if USER in each.values]
    if is_admin(rules) or not any(is_admin(users.get(name)) for users in held):
        return False
    differences = (each for node in nodes if node.files for each in node.files.differences)
    doubtful = {name, *(one.name for one in differences if one.kind == USER and not is_admin(one.configured))}
    return not any(all(is_admin(users.get(other)) for users in held) for other in held[0].keys() - doubtful)


def needs_no_password(rules: str | None) -> bool:
    return "nopass" in passwords(rules)


def may_have_retired_requirepass(node: NodeSettings) -> bool:
    """ACL SETUSER leaves requirepass as it was, so its value may no longer be valid."""
    if "requirepass" in node.hidden:
        return True
    password = node.values.get(DIRECTIVE, {}).get("requirepass", "")
    return bool(password) and not accepts(node.values.get(USER, {}).get("default"), password)


def controls_access(kind: str, name: str) -> bool:
    return kind == USER or (kind == DIRECTIVE and bool(_ACCESS_DIRECTIVES.fullmatch(name)))


def left_to_operator(choices: Sequence[Remedy]) -> tuple[Remedy, ...]:
    """Recommends no choice: neither a majority nor a file shows whether access was withdrawn on purpose."""
    decide = Remedy("Decide which value is right, because it controls access")
    return (decide, *(replace(each, follows=not index) for index, each in enumerate(choices)))


def access_warning(kind: str, name: str, nodes: Iterable[NodeSettings]) -> str:
    """Returns the sentences to append to a remedy that changes this entry."""
    if not controls_access(kind, name):
        return ""
    if kind == USER or name == "requirepass":
        users = {each.values.get(DIRECTIVE, {}).get("masteruser") or "default" for each in nodes}
        is_login = (name if kind == USER else "default") in users
    else:
        is_login = name in ("masteruser", "masterauth")
    replicas = ". Replicas cannot reconnect unless masterauth fits their user and it may sync" * is_login
    return f". This changes who can connect or what they may do{replicas}"


@dataclass
class FileDrift:
    """One difference, with the files of the nodes that have it, by address."""

    entry: FileEntry
    nodes: dict[str, FileStatus]
    all_nodes: Sequence[NodeSettings]
    files_agree: bool
    """Whether the other nodes' files have this value too."""
    is_managed: bool

    @property
    def _first(self) -> str:
        return quoted(min(self.nodes))

    @property
    def _is_cluster(self) -> bool:
        """`starling call` and `starling status` refuse a plain server."""
        return all(each.values.get(DIRECTIVE, {}).get("cluster-enabled") != "no" for each in self.all_nodes)

    @property
    def overrides_requirepass(self) -> bool:
        """Whether shared passwords replace the one in the files, which no save updates."""
        return self.entry[:2] in ((USER, "default"), (DIRECTIVE, "requirepass")) and any(
            each[:2] == (DIRECTIVE, "requirepass")
            and each.shared
            and each.configured
            and each.source == "file"
            for files in self.nodes.values()
            for each in files.differences
        )

    @property
    def _is_shared(self) -> bool:
        """Whether a command changes the entry on all nodes, which any change of access does if it can."""
        kind, name = self.entry[:2]
        is_access = kind == USER or name in CLIENT_ACCESS
        return bool(self.entry.shared) or (self.is_managed and is_access)

    def _locally(self, command: str) -> str:
        if len(self.nodes) == len(self.all_nodes) and self._is_cluster:
            return f"starling call {self._first} {command}"
        return on_each(sorted(self.nodes), command)

    def apply(self) -> Remedy:
        """Puts the configured value in force."""
        entry = self.entry
        if entry.kind == USER and locks_out(entry.name, entry.configured, self.all_nodes):
            return KEEP_AN_ADMIN
        action, command = self._apply_user() if entry.kind == USER else self._apply_directive()
        action += access_warning(entry.kind, entry.name, self.all_nodes)
        if self._is_shared and not self.files_agree:
            action += ". That affects all nodes, so make their files agree first"
        loss = "" if entry.kind == USER else loss_from(entry.name, entry.in_force, entry.configured)
        return Remedy(action, command, loss)

    def _apply_directive(self) -> tuple[str, str]:
        entry, option = self.entry, DIRECTIVES.get(self.entry.name)
        name, value = quoted(entry.name), quoted(entry.configured or "")
        action = "Return to the default" if entry.source == "default" else "Apply the configured value"
        if option is None or option.immutable or option.protected:
            if not self._is_cluster:
                return f"Restart the server{_RESTART_WARNING}", ""
            check = f"starling status {self._first} --can-stop {self._first} --wait"
            return f"Restart these nodes one at a time, each once it can be stopped{_RESTART_WARNING}", check
        is_size = name in SHAPE_FLAGS and (name, entry.configured) != ("cluster-shards", "0")
        if is_size and self.is_managed and entry.source == "file":
            return "Resize the cluster", f"starling scale {self._first} {SHAPE_FLAGS[name]} {value}"
        if is_secret(name) and entry.configured:
            action, value = f"{action}, after you put it in $SECRET", SECRET
        if name == "requirepass":
            action += (
                "; other passwords stop working" if entry.configured else "; clients then need no password"
            )
        if not self._is_shared:
            if name == "requirepass" and not entry.edited:
                # CONFIG SET does nothing if only ACL SETUSER has changed the passwords.
                rules = 'resetpass ">${SECRET:?}"' if entry.configured else "nopass"
                return action, self._locally(f"ACL SETUSER default {rules}")
            return action, self._locally(f"CONFIG SET {name} {value}")
        # `unset` returns to the value that the node has started with, and keeps the valid passwords.
        if entry.source == "default" and not entry.edited and entry.shared and name != "requirepass":
            return action, f"starling config unset {self._first} {name}"
        return action, f"starling config set {self._first} {name} {value}"

    def _apply_user(self) -> tuple[str, str]:
        entry, name = self.entry, quoted(self.entry.name)
        if entry.configured is None:
            shared = f"starling acl deluser {self._first} {'-- ' * name.startswith('-')}{name}"
            command = shared if self._is_shared else self._locally(f"ACL DELUSER {name}")
            return deletion(entry.name, self.all_nodes), command
        action = "Apply the configured rules"
        if needs_no_password(entry.configured) and not needs_no_password(entry.in_force):
            action += ", which need no password"
        # ACL LOAD falls back to the password that the node has read from requirepass-file at its start.
        is_safe = not any(map(may_have_retired_requirepass, self.all_nodes))
        if not entry.shared and is_safe and all(map(self._can_load, self.nodes.values())):
            return action, self._locally("ACL LOAD")
        keeps = passwords(entry.configured) == passwords(entry.in_force)
        keeps &= not self._is_shared or has_same_passwords(entry.name, self.all_nodes)
        args, note = setuser_args(entry.configured, keeps_passwords=keeps)
        action += note
        if self._is_shared:
            return action, f"starling acl setuser {self._first} {name} {args}"
        return action, self._locally(f"ACL SETUSER {name} {args}")

    def _can_load(self, files: FileStatus) -> bool:
        """ACL LOAD replaces all users, so it is only advised if it changes no other one."""
        others = (each for each in files.differences if each != self.entry)
        return bool(files.acl_file) and not any(
            each.name in ("requirepass", "aclfile") or each.kind == USER for each in others
        )

    def keep(self) -> Remedy:
        """Makes the configuration match what is in force."""
        entry, files, option = self.entry, self.nodes.values(), DIRECTIVES.get(self.entry.name)
        if entry.source in ("flag", "variable"):
            return Remedy(f"To keep what is in force, change the {entry.source} for the next start")
        action = "To keep what is in force, edit the files to match"
        if self.overrides_requirepass:
            return Remedy(f"{action}, including requirepass or its password file, which no save updates")
        if any(one.edited and not one.stored for each in files for one in each.differences):
            return Remedy(action)  # A node refuses to overwrite an edit.
        saving = f"{action}, or overwrite them"
        if entry.kind == USER and all(each.acl_file for each in files):
            return Remedy(saving, self._locally("ACL SAVE"))
        # CONFIG REWRITE leaves includes alone, and writes neither a shared password nor the cluster's shape.
        is_written = entry.kind == USER or (
            option is not None and option.shown and not option.secret and entry.name not in SHAPE_FLAGS
        )
        if is_written and all(each.config_file and not each.has_includes for each in files):
            return Remedy(saving, self._locally("CONFIG REWRITE"))
        return Remedy(action)


def has_same_passwords(name: str, nodes: Sequence[NodeSettings]) -> bool:
    """Whether a user is known to have the same passwords on all nodes and in the shared state, from which a
    shared change starts.
    """
    held = {frozenset(passwords(each.values[USER].get(name))) for each in nodes if USER in each.values}
    return len(held) == 1 and any(
        USER in node.values
        and all(each[:2] != (USER, name) or each.state == "overridden" for each in node.shared.deviations)
        for node in nodes
    )


def setuser_args(wanted: str, *, keeps_passwords: bool) -> tuple[str, str]:
    """Returns the rules that make a user the `wanted` one, and a clause on their variables."""
    rules = wanted.split(" ")
    args = f"{_RESET_PERMISSIONS} {quoted(*(each for each in rules if not each.startswith('#')))}"
    if keeps_passwords:
        return args, ""
    variables = [f"RULE{index + 1}" for index in range(sum(each.startswith("#") for each in rules))]
    note = f", after you put the user's >password or #hash in ${', $'.join(variables)}" if variables else ""
    return " ".join(("resetpass", *(f'"${{{each}:?}}"' for each in variables), args)), note
