"""The ACL users of a node, and the parsing of ACL files and `user` directives.

Source: https://redis.io/docs/latest/operate/oss_and_stack/management/security/acl/
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Final

from starling.cluster.session.acl.join_keys import JoinKeys, join_keys_in, join_keys_of
from starling.cluster.session.acl.member import MEMBER, MemberLogin
from starling.cluster.session.acl.rules import (
    SPACES,
    UNKNOWN,
    RuleError,
    RuleSyntaxError,
    UnknownNameError,
    as_text,
)
from starling.cluster.session.acl.user import User, hash_of, join_selectors
from starling.cluster.spec.typing_mistakes import COMMENT, is_comment, stray_character_in_user

DEFAULT: Final = b"default"


class UserError(Exception):
    """A user definition is invalid. The message is Redis's error text."""


class Users:
    """The ACL users of a node, by name. The default user always exists, and new clients start as that user.

    `all_channels` is true if `acl-pubsub-default` gives new users access to all channels.
    """

    def __init__(self, *, all_channels: bool = False) -> None:
        self.all_channels = all_channels
        self._users: dict[bytes, User] = {}
        self.member = MemberLogin()
        self.join_keys: JoinKeys = {}
        """Those of the passwords that this node has seen, valid or not."""
        self.learns_from_logins = False
        self._external_hash = b""
        """The hash of `requirepass` if that came from a file or the environment, else empty."""
        self._required = ""
        """The value of `requirepass`, which applies if an ACL file has no line for the default user."""
        self.had_external_password = False
        self._fallback_hash = b""
        """The hash of the external password, or of the one that CONFIG SET has put in its place."""
        self.are_passwords_stored: Callable[[], bool] = lambda: False
        """Whether a save can leave the default user's passwords to the cluster's shared state."""
        self.default = self._users[DEFAULT] = User(DEFAULT, all_channels=all_channels)
        for rule in (b"+@all", b"~*", b"&*", b"on", b"nopass"):
            self.default.change(rule)

    def __iter__(self) -> Iterator[User]:
        return iter([self._users[name] for name in sorted(self._users)])

    def get(self, name: bytes) -> User | None:
        return self._users.get(name)

    def log_in(self, name: bytes, password: bytes) -> User | None:
        """Returns the user that AUTH with these arguments selects, or None if they are wrong."""
        if name == MEMBER and self.member.accepts(password, self.default):
            return self.member.user
        user = self._users.get(name)
        if user is None or not user.accepts_password(password):
            return None
        if self.learns_from_logins and user.needs_password and hash_of(password) not in self.join_keys:
            self.join_keys |= join_keys_of([password])
        return user

    def set(self, name: bytes, rules: Sequence[bytes]) -> None:
        """Creates or modifies a user, applying either all rules or none. Raises UserError."""
        if not SPACES.isdisjoint(name):
            raise UserError("Usernames can't contain spaces or null characters")
        try:
            rules = join_selectors(rules)
        except RuleError as error:
            raise UserError(f"Unmatched parenthesis in acl selector starting at '{error}'.") from error
        draft = self._draft(name)
        for rule in rules:
            try:
                draft.change(rule)
            except RuleError as error:
                raise UserError(f"Error in ACL SETUSER modifier '{as_text(rule)}': {error}") from error
        self._put(draft)

    def define(self, name: bytes, rules: bytes) -> str:
        """Replaces a user with one that has these rules, as ACL LIST shows them on another node.

        A rule that fails here, such as one for a custom command, is skipped and its error returned. Keeping
        the old user instead would keep its revoked passwords.
        """
        draft, failure = User(name, all_channels=False), ""
        try:
            joined = join_selectors(rules.split(b" "))
        except RuleError:
            joined, failure = [], "Unmatched parenthesis in acl selector"
        for rule in joined:
            try:
                draft.change(rule)
            except RuleError as error:
                failure = str(error)
        self._put(draft)
        return failure

    def _draft(self, name: bytes) -> User:
        draft, old = User(name, all_channels=self.all_channels), self._users.get(name)
        if old is not None:
            draft.copy_from(old)
        return draft

    def _put(self, draft: User) -> None:
        """Stores a user. An existing User is updated in place, as authenticated clients refer to it."""
        user = self._users.setdefault(draft.name, draft)
        if user is not draft:
            user.copy_from(draft)

    def remove(self, name: bytes) -> bool:
        """Deletes a user and returns whether it did. The default user cannot be deleted."""
        return name != DEFAULT and self._users.pop(name, None) is not None

    def require_password(self, password: str, *, is_external: bool = False) -> None:
        """Applies `requirepass`: makes it the default user's only password, or removes the password if it is
        empty.

        An external password, from a file or the environment, also applies when a `user` directive or the ACL
        file gives the default user no password. It is not saved with the users, because a saved hash would
        override a new password in its source.
        """
        hashed = hash_of(password.encode(errors="surrogateescape"))
        self._required = password
        self._external_hash = hashed if is_external else b""
        self.had_external_password |= is_external
        self._fallback_hash = hashed if password and self.had_external_password else b""
        self.default.change(b"resetpass" if password else b"nopass")
        if password:
            self.default.change(b"#" + hashed)

    def _keep_external_password(self) -> None:
        if self._fallback_hash and not self.default.passwords:
            self.default.change(b"#" + self._fallback_hash)

    # Config and ACL files

    def load(self, lines: Iterable[Sequence[str]]) -> None:
        """Creates the users defined by a config file's `user` directives, whose syntax check_line() has
        already validated. Raises UserError if a rule cannot be applied.
        """
        for name, *args in lines:
            if " " in name:
                raise UserError("Spaces not allowed in ACL usernames")
            draft = self._draft(name.encode(errors="surrogateescape"))
            if draft.name == DEFAULT:
                # The directive replaces the default permissions instead of adding to them.
                draft.change(b"reset")
            for rule in join_selectors([arg.encode(errors="surrogateescape") for arg in args]):
                try:
                    draft.change(rule)
                except RuleError as error:
                    raise UserError(
                        f"Error loading ACL rule '{as_text(rule)}' for the user named '{name}': {error}"
                    ) from error
                self.join_keys |= join_keys_in([rule])
            self._put(draft)
        self._keep_external_password()

    def parse(self, text: str, path: str) -> Users:
        """Returns the users that replace() would leave, or raises UserError with every error."""
        found = Users(all_channels=self.all_channels)
        found.require_password(self._required)
        errors = "".join(found.read(text, path))
        if errors:
            raise UserError(
                f"{errors}WARNING: ACL errors detected, no change to the previously active ACL rules was "
                "performed"
            )
        found._external_hash, found._fallback_hash = self._external_hash, self._fallback_hash
        found._keep_external_password()
        return found

    def replace(self, text: str, path: str) -> None:
        """Replaces all users with an ACL file's, or changes nothing and raises UserError with every error."""
        found = self.parse(text, path)
        for name in self._users.keys() - found._users.keys():
            del self._users[name]
        for user in found:
            self._put(user)
        self.join_keys |= found.join_keys

    def read(self, text: str, path: str) -> Iterator[str]:
        """Adds the users defined in an ACL file, and yields a message for each invalid line."""
        seen: set[bytes] = set()
        for number, line in enumerate(text.split("\n"), 1):
            args = line.encode(errors="surrogateescape").split()
            if not args or args[0].startswith(b"#"):
                continue
            if stray := stray_character_in_user([*map(as_text, args[args[0] == b"user" :])]):
                yield (
                    f"{path}:{number} has {stray}. Remove it, since an ACL file has no quoting. If it is "
                    "meant, create the user with ACL SETUSER and ACL SAVE. "
                )
            elif args[0] != b"user" or len(args) < 2:
                yield f"{path}:{number} should start with user keyword followed by the username. "
            elif args[1] in seen:
                yield f"WARNING: Duplicate user '{as_text(args[1])}' found on line {number}. "
            else:
                seen.add(args[1])
                try:
                    self._read_user(args[1], args[2:])
                except RuleError as error:
                    has_comment = any(is_comment(as_text(arg)) for arg in args[2:])
                    yield f"{path}:{number}: {error}. " + f"{COMMENT} " * has_comment

    def _read_user(self, name: bytes, args: list[bytes]) -> None:
        """Adds the user defined by one line of an ACL file. Raises RuleError."""
        draft = User(name, all_channels=self.all_channels)
        try:
            rules = join_selectors(args)
        except RuleError as error:
            raise RuleError("Unmatched parenthesis in selector definition") from error
        for rule in rules:
            try:
                draft.change(rule)
            except RuleSyntaxError:
                raise
            except RuleError as error:
                raise RuleError(f"Error in applying operation '{as_text(rule)}': {error}") from error
        self.join_keys |= join_keys_in(rules)
        self._put(draft)

    def lines(self) -> list[str]:
        """Returns each user's name and rules, as in an ACL file but without the `user` keyword."""
        return [as_text(b" ".join((user.name, *user.rules()))) for user in self]

    def saved_lines(self) -> list[str]:
        """Returns lines() for ACL SAVE and CONFIG REWRITE, without hashes that would needlessly override an
        external password.
        """
        lines = []
        for user in self:
            rules = user.rules()
            if user is self.default and self._leaves_out_passwords():
                rules = [rule for rule in rules if not rule.startswith(b"#")]
            lines.append(as_text(b" ".join((user.name, *rules))))
        return lines

    def _leaves_out_passwords(self) -> bool:
        external = self._external_hash
        return bool(external) and (self.default.passwords == [external] or self.are_passwords_stored())


def check_line(args: Sequence[str], names: Iterable[str]) -> str | None:
    """Validates a `user` directive of a config file, and returns an error message or None.

    `names` are the users declared earlier. Rules that name unknown commands are accepted, because custom
    commands (`load-library`) have not been loaded yet.
    """
    name, *rules = args
    if name in names:
        return (
            f"Error in user declaration '{name}': Duplicate user found. A user can only be defined once in "
            "config files"
        )
    try:
        whole = join_selectors([rule.encode(errors="surrogateescape") for rule in rules])
    except RuleError as error:
        return f"Error in user declaration '{['user', *args][rules.index(str(error))]}': {UNKNOWN}"
    trial = User(b"", all_channels=False)
    for at, rule in enumerate(whole):
        try:
            trial.change(rule)
        except UnknownNameError:
            continue
        except RuleError as error:
            return f"Error in user declaration '{['user', *args][at]}': {error}"
    return None
