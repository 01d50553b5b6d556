"""Computes the entries that a command changes, from one version of the shared state."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from typing import Protocol, TypeAlias

from starling.cluster.core.data.shared_content import Content, Key, Kind
from starling.cluster.server.shared.entries import (
    DEFAULT_USER,
    REQUIREPASS,
    credentials,
    directive_value,
    password_rule,
    shared_entry,
    user_value,
    with_credentials,
)
from starling.cluster.session.acl.rules import as_text, selector_text
from starling.cluster.session.acl.users import UserError, Users
from starling.cluster.spec.errors import CommandError
from starling.cluster.spec.options import BY_NAME, ChangeRefused, ServerOptions
from starling.protocol.resp.types import OK, Reply


class OwnValues(Protocol):
    own: dict[Key, bytes]
    """The values that this node has loaded."""

    def has_password(self) -> bool:
        """Whether this node's configuration gives the default user a password, or will after a restart."""

    def was_replaced(self, content: Content, key: Key, password: bytes) -> bool:
        """Whether the cluster remembers that a user has had this password, given as `#hash`."""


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
            return self._own.own.get(key) if new is None and key[0] == Kind.DIRECTIVE else new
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
        self,
        name: bytes,
        rules: Sequence[bytes],
        local: bytes | None,
        *,
        overrides: bool = False,
        may_repeat: bool = False,
    ) -> Reply:
        """`local` is this node's definition of the user, which `overrides` the shared one if a command has
        changed it on this node alone.

        With `may_repeat`, the client may be sending the same rules to each node in turn. They must then
        succeed on every node, and add a selector only once.
        """
        key, trial = (
            (Kind.USER, name),
            Users(all_channels=self.directive("acl-pubsub-default") == b"allchannels"),
        )
        old = local if overrides and key not in self.written else self.value(key, local)
        is_reset = b"reset" in map(bytes.lower, rules)
        if old and (error := trial.define(name, old)) and not is_reset:
            raise CommandError(f"ERR This node cannot change the user without losing a rule: {error}")
        try:
            trial.set(name, [*self._removed_before(key, old, rules if may_repeat else ()), *rules])
        except UserError as error:
            raise CommandError(f"ERR {error}".encode(errors="surrogateescape")) from error
        if may_repeat and (user := trial.get(name)):
            user.selectors[1:] = {selector_text(each): each for each in user.selectors[1:]}.values()
        self.rules[key] += rules
        new = self.written[key] = user_value(trial.get(name)) or b""
        if trial.define(name, new) or user_value(trial.get(name)) != new:
            raise CommandError(
                "ERR The user cannot be shared, because ACL LIST would not reproduce its rules"
            )
        return OK

    def _removed_before(self, key: Key, user: bytes | None, rules: Sequence[bytes]) -> list[bytes]:
        """Returns the passwords that the rules remove, and that an earlier change has removed already."""
        named = [password_rule(each[1:]) for each in rules if each.startswith(b"<")]
        named += [b"#" + each[1:] for each in rules if each.startswith(b"!")]
        held = credentials(user)
        missing = [each for each in named if each not in held and b"nopass" not in held]
        return [each for each in missing if self._own.was_replaced(self.content, key, each)]

    def delete_users(self, names: Iterable[bytes], count: int = 0) -> Reply:
        """`count` of them were deleted through another node, as the first step of the same client."""
        for name in names:
            count += bool(self.value((Kind.USER, name), user_value(self._users.get(name))))
            self.written[Kind.USER, name] = None  # Another node's ACL file may have the user.
        return count


Plan: TypeAlias = Callable[[Draft], Reply]
"""Writes a command's change into a draft. It is called again if another node's change has come first."""
