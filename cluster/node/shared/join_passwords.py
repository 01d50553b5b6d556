"""Chooses the passwords with which nodes join."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import islice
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
from starling.cluster.session.acl.join_keys import JoinKeys, join_keys_of
from starling.cluster.session.acl.user import User
from starling.cluster.session.acl.users import Users
from starling.cluster.spec.options import ServerOptions
from starling.protocol.gossip.envelope import PASSWORDS_MAX

_CHECK_INTERVAL_MS: Final = 1000
_SPARE_KEYS_MAX: Final = 4096
"""Keys of invalid passwords are kept up to this number, because a key may arrive before its change does."""


def password_hashes(options: ServerOptions) -> JoinKeys:
    """Returns the hashes of `masterauth` and `requirepass`, in that order, with their keys."""
    passwords = filter(None, (options.masterauth, options.requirepass))
    return join_keys_of(each.encode(errors="surrogateescape") for each in passwords)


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

    def __init__(self, server: Server, core: Core, precedence: Precedence, configured: JoinKeys) -> None:
        self._server = server
        self._core = core
        self._precedence = precedence
        self._configured = [*configured, *_hashes(self._server.users)]
        self._stale_since_ms: int | None = None
        self._keys = server.users.join_keys
        self._keys |= configured
        self._checked = -1, -1
        core.member_keys.offer_join_keys(self._valid_keys())
        self._spread = set(self._keys)
        """The hashes whose keys the members get without being told to ask."""

    def known(self) -> list[bytes]:
        """Returns the hashes that this node can offer, the most likely first."""
        hashes = (*password_hashes(self._server.options), *self._configured, *_hashes(self._server.users))
        return list(dict.fromkeys(hashes))

    def keys_for(self, hashes: Iterable[bytes]) -> JoinKeys:
        """Leaves out the passwords that neither this node nor another member has seen."""
        self._keys |= password_hashes(self._server.options)
        return {each: self._keys[each] for each in hashes if each in self._keys}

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
        self._keys |= stated.join_keys | password_hashes(options)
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
                    yield from self._unloaded(user, REQUIREPASS, [*password_hashes(options)][-1:])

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
        # A node outside a cluster joins only with a password that it was given, not with that of a client.
        self._server.users.learns_from_logins = bool(
            self._core.members.others or self._core.management.cluster_id
        )

    def _valid_keys(self) -> JoinKeys:
        return dict(islice(self.keys_for(self._current()).items(), PASSWORDS_MAX))

    def exchange_keys(self) -> bool:
        """Takes the keys that members have sent, and offers them ours. Returns whether they must ask again.

        Only one node sees the password of a shared ACL SETUSER, but every member checks a new node.
        """
        member_keys, own = self._core.member_keys, password_hashes(self._server.options)
        given = member_keys.take_join_keys() | own
        self._keys |= given
        self._spread.update(given)
        if self._checked == (len(self._keys), self._core.shared.content.version):
            return False
        valid = self._valid_keys()
        member_keys.offer_join_keys(valid)
        has_news = not self._spread.issuperset(valid)
        self._spread.update(valid)
        if len(self._keys) > _SPARE_KEYS_MAX:
            for each in self._keys.keys() - self.known():
                del self._keys[each]
            self._spread.intersection_update(self._keys)
        self._checked = len(self._keys), self._core.shared.content.version
        return has_news
