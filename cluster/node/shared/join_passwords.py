"""Chooses the passwords with which nodes join."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final

from starling.cluster.core.core import Core
from starling.cluster.core.data.shared_content import Key, Kind
from starling.cluster.node.shared.admission import CLIENT_WAIT_MS
from starling.cluster.node.shared.history import former
from starling.cluster.node.shared.own_state import version_of
from starling.cluster.node.shared.own_values import Part, fingerprint, parsed_users, rival
from starling.cluster.node.shared.precedence import Precedence
from starling.cluster.server.server import Server
from starling.cluster.server.shared.entries import (
    DEFAULT_USER,
    REQUIREPASS,
    credentials,
    directive_value,
    user_value,
)
from starling.cluster.session.acl.user import User, hash_of
from starling.cluster.session.acl.users import Users
from starling.cluster.spec.options import ServerOptions

_CHECK_INTERVAL_MS: Final = 1000


def password_hashes(options: ServerOptions) -> list[bytes]:
    passwords = filter(None, (options.masterauth, options.requirepass))
    return [hash_of(each.encode(errors="surrogateescape")) for each in passwords]


def _may_run(user: User, *commands: str) -> bool:
    return user.enabled and any(each.permits(command) for each in user.selectors for command in commands)


def _can_copy(user: User) -> bool:
    return _may_run(user, "psync", "acl|setuser")


def _privileged(users: Users) -> list[User]:
    """Returns the users whose passwords allow a node to join. These are the users that could copy all data
    anyway. If none of them has a password, it is the default user, or else all enabled users.
    """
    able = (user for user in (users.default, *users) if _can_copy(user))
    groups = (able, [users.default], (user for user in users if user.enabled))
    return next(filter(None, ([user for user in group if user.passwords] for group in groups)), [])


def _hashes(users: Users) -> list[bytes]:
    return [each for user in _privileged(users) for each in user.passwords]


class JoinPasswords:
    """Create it before the shared users are applied, with the hashes of the `configured` directives. A node
    that must join again may have retired passwords in its shared state, and valid ones in its files.
    """

    def __init__(
        self, server: Server, core: Core, precedence: Precedence, configured: Iterable[bytes]
    ) -> None:
        self._server = server
        self._core = core
        self._precedence = precedence
        self._configured = [*configured, *_hashes(self._server.users)]
        self._stale_since_ms: int | None = None

    def known(self) -> list[bytes]:
        """Returns the hashes that this node can offer, the most likely first."""
        hashes = (*password_hashes(self._server.options), *self._configured, *_hashes(self._server.users))
        return list(dict.fromkeys(hashes))

    def _current(self) -> list[bytes]:
        default = self._server.users.default
        return [] if default.is_open and _may_run(default, "acl|setuser") else _hashes(self._server.users)

    def valid(self) -> list[bytes]:
        """Returns the hashes that admit a node as far as this one knows, or [] if it needs none."""
        hashes = self._current()
        return list(dict.fromkeys((*hashes, *self._next_hashes()))) if hashes else []

    def _next_hashes(self) -> Iterator[bytes]:
        """Yields the new passwords in this member's files, for users that remain able to copy all data.

        A node without a disk joins as a new node after each restart, and may know only such a password. If it
        were refused, a rolling restart would destroy every copy of the data.
        """
        precedence, content = self._precedence, self._core.shared.content
        precedence.tracker.check_files(_CHECK_INTERVAL_MS)
        if precedence.tracker.configuration is None:
            return
        options, acl_text = precedence.tracker.configuration
        stated = parsed_users(options.user, acl_text, all_channels=precedence.file.all_channels)
        for user in filter(_can_copy, self._server.users):
            key, line = (Kind.USER, user.name), stated.get(user.name)
            if line is None or not _can_copy(line):
                continue
            yield from self._unloaded(user, key, line.passwords)
            if key == DEFAULT_USER and options.requirepass:
                # The line overrides requirepass, unless the shared user has replaced the line.
                is_replaced = version_of(content, key) and not precedence.tracker.is_edited(key)
                is_local = directive_value(self._server.options, "requirepass") != precedence.wanted(
                    content, REQUIREPASS
                )
                if (is_replaced or not line.passwords) and not is_local:
                    yield from self._unloaded(user, REQUIREPASS, password_hashes(options)[-1:])

    def _unloaded(self, user: User, source: Key, hashes: Iterable[bytes]) -> list[bytes]:
        """Returns those `hashes` of a source that are known to be later than the user's passwords."""
        content, key = self._core.shared.content, rival(source)
        edit = self._precedence.tracker.state.unloaded(source).get(Part.PASSWORDS)
        # If a local command has changed the passwords, it may have retired those in the files. It has no
        # date, so we cannot tell.
        if edit is None or credentials(user_value(user)) != credentials(
            self._precedence.wanted(content, key)
        ):
            return []
        new = set(edit.fingerprints).difference(edit.retired, former(content, key))
        return [each for each in hashes if fingerprint(Part.PASSWORDS, b"#" + each) in new]

    def may_be_outdated(self) -> bool:
        """Whether this member may have missed a change of passwords, and must admit no node yet.

        If nothing suggests a shared password, that ends after CLIENT_WAIT_MS, so that nodes can still join a
        cluster that has lost its majority.
        """
        core = self._core
        if not (self._server.lacks_shared_state and core.management.cluster_id):
            self._stale_since_ms = None
            return False
        if self._stale_since_ms is None:
            self._stale_since_ms = core.now_ms
        has_sign = bool(self._current()) if core.shared.content.version else self._precedence.file.exists
        is_early = core.now_ms - self._stale_since_ms < CLIENT_WAIT_MS
        return is_early or has_sign or core.shared.catch_up.needed is not None

    def tick(self) -> None:
        if self._stale_since_ms is not None and self._core.shared.is_current:
            self._stale_since_ms = None
