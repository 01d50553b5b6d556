"""Compares a configuration with the directives and users in force.

The result contains no password or hash. A client may be allowed to read the passwords that are in force, but
that does not extend to those in a file.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from typing import Final, NamedTuple

from starling.cluster.core.data.shared_content import Key, Kind
from starling.cluster.node.config.acl_file import define_users
from starling.cluster.server.shared.entries import (
    DEFAULT_USER,
    REQUIREPASS,
    credentials,
    directive_value,
    password_rule,
    user_values,
    with_credentials,
)
from starling.cluster.server.shared.files import FileDifference
from starling.cluster.session.acl.users import Users
from starling.cluster.spec.options import DIRECTIVES, ServerOptions
from starling.protocol.gossip.autopilot_state import Shape

_HIDDEN: Final = b"<secret>"
_COMPARED_BY_EFFECT: Final = ("include", "user", "requirepass")
_UNORDERED: Final = ("save", "bind", "cluster-seeds", "rename-command")


class Configured(NamedTuple):
    """What a node without shared state would start with."""

    options: ServerOptions
    users: Mapping[Key, bytes]
    has_default_line: bool


def evaluate(options: ServerOptions, acl_text: str) -> Configured:
    """Returns the directives and users that this configuration defines. Raises UserError."""
    users = Users(all_channels=options.acl_pubsub_default == "allchannels")
    define_users(users, options, acl_text)
    has_line = any(name == "default" for name, *_ in options.user) or any(
        line.split()[:2] == ["user", "default"] for line in acl_text.split("\n")
    )
    return Configured(options, user_values(users), has_line)


def is_same(name: str, one: ServerOptions, other: ServerOptions) -> bool:
    first, second = one.value(DIRECTIVES[name]), other.value(DIRECTIVES[name])
    return bool(set(first) == set(second) if name in _UNORDERED else first == second)


def _shown(options: ServerOptions, name: str) -> bytes:
    """Returns a directive's value, or a placeholder for a secret. Whatever CONFIG GET leaves out, such as the
    new name of a renamed command, is a secret too.
    """
    option = DIRECTIVES[name]
    if option.secret or not option.shown:
        return _HIDDEN if options.value(option) else b""
    return directive_value(options, name)


def _masked(rules: bytes | None, other: bytes | None, mark: bytes) -> bytes | None:
    """Replaces each password hash with `#same` if the `other` user has it too, and otherwise with `mark`."""
    common = credentials(other)
    marks = [b"#same" if each in common else mark for each in credentials(rules) if each != b"nopass"]
    return with_credentials(rules, sorted(marks)) if rules and marks else rules


@dataclass
class Comparison:
    """Compares the configuration as it is `now` with the `live` values. `started` is the configuration at
    startup, and `maxclients` is the value that the limit on open files allowed then.
    """

    now: Configured
    started: Configured
    live: ServerOptions
    is_in_files: Callable[[str], bool]
    maxclients: int

    def directives(self, shape: Shape) -> Iterator[FileDifference]:
        """Yields the directives that differ. In a self-managing cluster, cluster-shards and cluster-replicas
        are compared with the agreed `shape`, and not with the node's own live values.
        """
        options = self.now.options
        is_shaped = shape.shards and options.wanted_shards()
        sizes = {"cluster-shards": shape.shards, "cluster-replicas": shape.replicas} if is_shaped else {}
        for name, option in DIRECTIVES.items():
            if name in sizes:
                # A cluster that has grown keeps the files with which it was founded.
                has_grown = name == "cluster-shards" and options.cluster_shards == 1
                if self._source(name) == "file" and not has_grown and options.value(option) != sizes[name]:
                    yield self._directive(name, b"%d" % sizes[name])
            elif not (is_same(name, options, self.live) or self._is_expected(name)):
                yield self._directive(name, _shown(self.live, name))

    def _is_expected(self, name: str) -> bool:
        """Whether a difference should be left out, because the node has caused it by itself or because it is
        reported elsewhere.
        """
        options, live, option = self.now.options, self.live, DIRECTIVES[name]
        match name, self._source(name):
            case "replicaof", _:
                return live.cluster_enabled
            case "cluster-port", _:
                return options.bus_port() == live.bus_port()
            case "pidfile", "default":
                return not self.started.options.pidfile
            case "maxclients", "default":
                return live.maxclients == self.maxclients and name not in self.started.options.given
            case _, "flag" if not option.shared and options.value(option) == option.default:
                # `starling up` uses such flags to keep the autopilot and its ports off until the cluster has
                # formed.
                return True
        is_secret_replaced = name.endswith("-file") and option.immutable and not self._is_edited(name)
        is_derived = options.is_derived(name) and live.is_derived(name)
        return name in _COMPARED_BY_EFFECT or is_derived or is_secret_replaced

    def _is_edited(self, name: str) -> bool:
        return not is_same(name, self.now.options, self.started.options)

    def _source(self, name: str) -> str:
        options = self.now.options
        if name not in options.given and not options.is_external(name):
            return "default"
        # A file can change even a directive that has a flag, because `save` lines add to `--save`.
        if self.is_in_files(name) or self._is_edited(name):
            return "file"
        return "variable" if options.is_external(name) else "flag"

    def _directive(self, name: str, in_force: bytes) -> FileDifference:
        key, configured = (Kind.DIRECTIVE, name.encode()), _shown(self.now.options, name)
        return FileDifference(key, configured, in_force, self._source(name), self._is_edited(name))

    def users(self, live: Mapping[Key, bytes]) -> Iterator[FileDifference]:
        """Yields the users that differ. `requirepass` is compared with the default user's passwords, since
        only those have an effect.
        """
        options, users = self.now.options, dict(self.now.users)
        valid = credentials(live[DEFAULT_USER])
        password = password_rule(directive_value(options, "requirepass"))
        is_source = options.is_external("requirepass") or not self.now.has_default_line
        if is_source and credentials(users[DEFAULT_USER]) == [password]:
            differs = valid != [password]
            if with_credentials(users[DEFAULT_USER], valid) == live[DEFAULT_USER]:
                users[DEFAULT_USER] = live[DEFAULT_USER]  # The difference of requirepass says it all.
        else:
            is_new = self._is_edited("requirepass") and options.requirepass not in ("", self.live.requirepass)
            differs = is_new and password not in valid
        if differs:
            yield self._directive(REQUIREPASS[1].decode(), b"" if valid == [b"nopass"] else _HIDDEN)
        for key in sorted({key for key, _ in users.items() ^ live.items()}):
            configured, in_force = users.get(key), live.get(key)
            is_edited = self.now.users.get(key) != self.started.users.get(key)
            is_stated = self.now.has_default_line if key == DEFAULT_USER else key in users
            source = (
                "default" if not is_stated else "file" if self.is_in_files("user") or is_edited else "flag"
            )
            masked = _masked(configured, in_force, b"#configured"), _masked(in_force, configured, b"#current")
            if masked[0] != masked[1]:
                yield FileDifference(key, *masked, source, is_edited)
