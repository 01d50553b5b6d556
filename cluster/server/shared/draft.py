"""Computes the entries that a command changes, from one version of the shared state."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from typing import Protocol, TypeAlias

from starling.cluster.core.data.shared_content import Content, Entry, Key, Kind
from starling.cluster.server.shared.entries import (
    DEFAULT_USER,
    REQUIREPASS,
    UNSHARED,
    credentials,
    directive_value,
    password_rule,
    shared_entry,
    user_value,
    with_credentials,
)
from starling.cluster.session.acl.rules import as_text
from starling.cluster.session.acl.users import UserError, Users
from starling.cluster.spec.errors import CommandError
from starling.cluster.spec.options import BY_NAME, ChangeRefused, ServerOptions
from starling.protocol.resp.types import OK, Reply


class OwnValues(Protocol):
    own: dict[Key, bytes]
    """The values that this node has loaded."""

    def has_password(self) -> bool:
        """Whether this node's configuration gives the default user a password, or will after a restart."""


def _with_later_login(
    shared: bytes | None, local: bytes | None, base: bytes | None, rules: Sequence[bytes]
) -> bytes | None:
    """Returns the user to which the rules apply. If this node has deleted it or changed its passwords since
    `base`, starting from the shared user would bring a retired password back.
    """
    if not (shared and local and base):
        return local if shared == base else shared
    passwords = credentials(local)
    edits_passwords = any(rule.startswith((b">", b"<", b"#", b"!")) for rule in rules)
    if not edits_passwords or credentials(shared) != credentials(base) or b"nopass" in passwords:
        return shared
    # Removing a password that only this node has already removed must succeed.
    removed = {password_rule(rule[1:]) for rule in rules if rule.startswith(b"<")}
    removed |= {b"#" + rule[1:] for rule in rules if rule.startswith(b"!")}
    extra = [each for each in credentials(shared) if each in removed and each not in passwords]
    return with_credentials(shared, passwords + extra)


class Draft:
    """A change under construction. Its methods raise CommandError, or return their command's reply."""

    def __init__(self, content: Content, options: ServerOptions, users: Users, own: OwnValues) -> None:
        self.content = content
        self.written: dict[Key, bytes | None] = {}
        self.rules: dict[Key, list[bytes]] = defaultdict(list)
        """The rules by which the written users were changed."""
        self._options = options
        self._users = users
        self._own = own

    def value(self, key: Key, local: bytes | None) -> bytes | None:
        """Returns the value with this change so far, or `local` if it is not shared."""
        if key in self.written:
            new = self.written[key]
            return self._own.own.get(key) if new == (None if key[0] == Kind.DIRECTIVE else UNSHARED) else new
        entry = shared_entry(self.content, key)
        return local if entry is None else entry.value

    def directive(self, name: str) -> bytes:
        return self.value((Kind.DIRECTIVE, name.encode()), directive_value(self._options, name)) or b""

    def default_user(self) -> bytes:
        return self.value(DEFAULT_USER, user_value(self._users.default)) or b""

    def set_directives(self, settings: Mapping[str, str]) -> Reply:
        trial = ServerOptions()
        for given, text in settings.items():
            name = BY_NAME[given].name
            # client-output-buffer-limit keeps the classes that the command does not name.
            with suppress(ChangeRefused):
                trial.assign(name, as_text(self.directive(name)))
            trial.assign(given, text)
            self.written[Kind.DIRECTIVE, name.encode()] = directive_value(trial, name)
        if "requirepass" in settings:
            rule = password_rule(self.directive("requirepass"))
            self.written[DEFAULT_USER] = with_credentials(self.default_user(), [rule])
            self.rules[DEFAULT_USER].append(rule)
        return OK

    def unset_directives(self, names: Iterable[str]) -> Reply:
        for name in names:
            key = Kind.DIRECTIVE, BY_NAME[name].name.encode()
            # The password in a node's configuration may be a retired one, so none returns to that.
            if key == REQUIREPASS and shared_entry(self.content, key) and not self._own.has_password():
                self.written[DEFAULT_USER] = with_credentials(self.default_user(), [b"nopass"])
            self.written[key] = None
        return OK

    def set_user(
        self, name: bytes, rules: Sequence[bytes], local: bytes | None, base: Entry | None = None
    ) -> Reply:
        """`local` is this node's definition of the user, and `base` the shared one that it had applied."""
        trial = Users(all_channels=self.directive("acl-pubsub-default") == b"allchannels")
        old = self.value((Kind.USER, name), local)
        if base is not None and base == shared_entry(self.content, (Kind.USER, name)):
            old = _with_later_login(old, local, base.value, rules)
        is_reset = b"reset" in map(bytes.lower, rules)
        if old and (error := trial.define(name, old)) and not is_reset:
            raise CommandError(f"ERR This node cannot change the user without losing a rule: {error}")
        try:
            trial.set(name, rules)
        except UserError as error:
            raise CommandError(f"ERR {error}".encode(errors="surrogateescape")) from error
        self.rules[Kind.USER, name] += rules
        new = self.written[Kind.USER, name] = user_value(trial.get(name)) or b""
        if trial.define(name, new) or user_value(trial.get(name)) != new:
            raise CommandError(
                "ERR The user cannot be shared, because ACL LIST would not reproduce its rules"
            )
        return OK

    def delete_users(self, names: Iterable[bytes]) -> Reply:
        count = 0
        for name in names:
            count += bool(self.value((Kind.USER, name), user_value(self._users.get(name))))
            self.written[Kind.USER, name] = None  # Another node's ACL file may have the user.
        return count


Plan: TypeAlias = Callable[[Draft], Reply]
"""Writes a command's change into a draft. It is called again if another node's change has come first."""
