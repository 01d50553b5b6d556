"""An ACL user: its name, passwords and permissions."""

from __future__ import annotations

import re
from collections.abc import Sequence
from hashlib import sha256
from hmac import compare_digest
from typing import Final

from starling.cluster.session.acl.grants import Grants
from starling.cluster.session.acl.rules import SYNTAX, RuleError, RuleSyntaxError, apply, selector_text
from starling.cluster.session.acl.selector import Denial, Selector
from starling.cluster.spec.command import CommandSpec
from starling.protocol.resp.inline import split_args

_HASH: Final = re.compile(rb"[0-9a-f]{64}\Z")
_BAD_HASH: Final = (
    "The password hash must be exactly 64 characters and contain only lowercase hexadecimal characters"
)
_NO_SUCH_PASSWORD: Final = "The password you are trying to remove from the user does not exist"


def hash_of(password: bytes) -> bytes:
    """Returns the password's SHA-256 digest in hex, the form in which passwords are stored and listed."""
    return sha256(password).hexdigest().encode()


class User:
    """An ACL user. `selectors[0]` holds its root permissions, and further selectors come from parenthesized
    rules. `sanitizes` reflects the sanitize-payload or skip-sanitize-payload rule.
    """

    def __init__(self, name: bytes, *, all_channels: bool) -> None:
        self.name = name
        self.enabled = False
        self.needs_password = True
        self.sanitizes = True
        self.passwords: list[bytes] = []
        self.selectors = [Selector(all_channels=all_channels)]
        self._all_channels = all_channels
        self._grants: dict[CommandSpec, Grants] = {}

    def copy_from(self, other: User) -> None:
        """Copies everything except the name from another user."""
        self.enabled, self.needs_password = other.enabled, other.needs_password
        self.sanitizes, self.passwords = other.sanitizes, list(other.passwords)
        self.selectors = [selector.copy() for selector in other.selectors]
        self._grants = {}

    # Applying rules

    def change(self, rule: bytes) -> None:
        """Applies one ACL SETUSER rule. Raises RuleError if it is invalid."""
        lowered = rule.lower()
        mark, rest = rule[:1], rule[1:]
        if lowered in (b"on", b"off"):
            self.enabled = lowered == b"on"
        elif lowered in (b"sanitize-payload", b"skip-sanitize-payload"):
            self.sanitizes = lowered == b"sanitize-payload"
        elif lowered in (b"nopass", b"resetpass"):
            self.needs_password = lowered == b"resetpass"
            self.passwords.clear()
        elif mark in (b">", b"#"):
            self._add_password(hash_of(rest) if mark == b">" else _checked(rest))
        elif mark in (b"<", b"!"):
            self._remove_password(hash_of(rest) if mark == b"<" else _checked(rest))
        elif lowered == b"reset":
            self._reset()
        elif not lowered:
            pass
        elif lowered == b"clearselectors":
            del self.selectors[1:]
        elif mark == b"(" and rule.endswith(b")"):
            self._add_selector(rule[1:-1])
        else:
            apply(self.selectors[0], rule)
        self._grants = {}

    def _add_password(self, hashed: bytes) -> None:
        if hashed not in self.passwords:
            self.passwords.append(hashed)
        self.needs_password = True

    def _remove_password(self, hashed: bytes) -> None:
        if hashed not in self.passwords:
            raise RuleError(_NO_SUCH_PASSWORD)
        self.passwords.remove(hashed)

    def _reset(self) -> None:
        self.enabled, self.needs_password, self.sanitizes = False, True, True
        self.passwords.clear()
        self.selectors = [Selector(all_channels=self._all_channels)]

    def _add_selector(self, text: bytes) -> None:
        selector = Selector(all_channels=self._all_channels)
        rules = split_args(text)
        if rules is None:
            raise RuleSyntaxError(SYNTAX)
        for rule in rules:
            apply(selector, rule)
        self.selectors.append(selector)

    # Checking access

    @property
    def restricted_user(self) -> User | None:
        """This user if its requests need ACL checks, or None if it may do everything."""
        for each in self.selectors:
            if each.by_default and each.all_keys and each.all_channels and not each.exceptions:
                return None
        return self

    @property
    def is_open(self) -> bool:
        """Whether clients can log in as this user without a password."""
        return self.enabled and not self.needs_password

    def accepts_password(self, password: bytes) -> bool:
        """Returns whether the password authenticates a client as this user."""
        if not self.enabled:
            return False
        hashed = hash_of(password)
        return not self.needs_password or any(compare_digest(hashed, each) for each in self.passwords)

    def allows(self, spec: CommandSpec, argv: list[bytes]) -> bool:
        """Returns whether this user may run the request."""
        return self.denial(spec, argv) is None

    def denial(self, spec: CommandSpec, argv: list[bytes]) -> Denial | None:
        """Returns None if the request is allowed, or else the denial of the selector that came closest."""
        grants = self._grants.get(spec)
        if grants is None:
            grants = self._grants[spec] = Grants(spec, self.selectors)
        if grants.cover(argv):
            return None
        closest: Denial | None = None
        for selector in self.selectors:
            found = selector.denial(spec, argv)
            if found is None:
                return None
            closest = max(closest or found, found)
        return closest

    def reads_every_key(self, spec: CommandSpec, argv: list[bytes]) -> bool:
        """Returns whether one selector allows the command and reading every key, for SORT's BY and GET."""
        return any(each.permits_request(spec, argv) and each.reads_every_key() for each in self.selectors)

    def flags(self) -> list[bytes]:
        """Returns the user's flags as listed by ACL GETUSER."""
        found = [b"on" if self.enabled else b"off"]
        if not self.needs_password:
            found.append(b"nopass")
        return [*found, b"sanitize-payload" if self.sanitizes else b"skip-sanitize-payload"]

    def rules(self) -> list[bytes]:
        """Returns the rules that recreate this user, for ACL LIST and the ACL file."""
        root, *others = self.selectors
        passwords = (b"#" + hashed for hashed in self.passwords)
        more = (b"(" + selector_text(selector) + b")" for selector in others)
        return [*self.flags(), *passwords, selector_text(root), *more]


def _checked(hashed: bytes) -> bytes:
    if _HASH.match(hashed) is None:
        raise RuleError(_BAD_HASH)
    return hashed


def join_selectors(args: Sequence[bytes]) -> list[bytes]:
    """Joins a parenthesized selector that spans several arguments into one rule.

    Raises RuleError, with the opening argument as its message, if a parenthesis is never closed.
    """
    found: list[bytes] = []
    open_: list[bytes] = []
    for arg in args:
        if open_ or (arg.startswith(b"(") and not arg.endswith(b")")):
            open_.append(arg)
            if arg.endswith(b")"):
                found.append(b" ".join(open_))
                open_ = []
        else:
            found.append(arg)
    if open_:
        raise RuleError(open_[0].decode(errors="surrogateescape"))
    return found
