"""One user: a name, passwords, and rights."""

from __future__ import annotations

import re
from collections.abc import Sequence
from hashlib import sha256
from hmac import compare_digest
from typing import Final

from starling.cluster.session.acl.rules import SYNTAX, RuleError, apply, selector_text
from starling.cluster.session.acl.selector import Denial, Selector, access_of
from starling.cluster.spec.command import CommandSpec
from starling.protocol.glob import Glob
from starling.protocol.resp.inline import split_args

_HASH: Final = re.compile(rb"[0-9a-f]{64}\Z")
_BAD_HASH: Final = (
    "The password hash must be exactly 64 characters and contain only lowercase hexadecimal characters"
)
_NO_SUCH_PASSWORD: Final = "The password you are trying to remove from the user does not exist"


def hash_of(password: bytes) -> bytes:
    """A password as it is kept and told."""
    return sha256(password).hexdigest().encode()


class _Known:
    """Of a command on one key: where the key stands, and the patterns of which it must match one (None lets
    all pass; with none of them one has to look closer). `words` is how many a request has for which this
    holds, 0 for any."""

    __slots__ = ("patterns", "place", "words")

    def __init__(self, place: int, patterns: list[Glob] | None, words: int) -> None:
        self.place = place
        self.patterns = patterns
        self.words = words


class User:
    """`selectors` begins with the root. `sanitizes` is None until a rule has said something of it."""

    def __init__(self, name: bytes, *, all_channels: bool) -> None:
        self.name = name
        self.enabled = False
        self.needs_password = True
        self.sanitizes: bool | None = None
        self.passwords: list[bytes] = []
        self.selectors = [Selector(all_channels=all_channels)]
        self._all_channels = all_channels
        self._known: dict[CommandSpec, _Known] = {}

    def take(self, other: User) -> None:
        """Becomes what another is, but for the name."""
        self.enabled, self.needs_password = other.enabled, other.needs_password
        self.sanitizes, self.passwords = other.sanitizes, list(other.passwords)
        self.selectors = [selector.copy() for selector in other.selectors]
        self._known = {}

    # rules

    def change(self, rule: bytes) -> None:
        """Raises RuleError."""
        word = rule.lower()
        mark, rest = rule[:1], rule[1:]
        if word in (b"on", b"off"):
            self.enabled = word == b"on"
        elif word in (b"sanitize-payload", b"skip-sanitize-payload"):
            self.sanitizes = word == b"sanitize-payload"
        elif word in (b"nopass", b"resetpass"):
            self.needs_password = word == b"resetpass"
            self.passwords.clear()
        elif mark in (b">", b"#"):
            self._add_password(hash_of(rest) if mark == b">" else _checked(rest))
        elif mark in (b"<", b"!"):
            self._remove_password(hash_of(rest) if mark == b"<" else _checked(rest))
        elif word == b"reset":
            self._reset()
        elif not word:
            pass
        elif word == b"clearselectors":
            del self.selectors[1:]
        elif mark == b"(" and rule.endswith(b")"):
            self._add_selector(rule[1:-1])
        else:
            apply(self.selectors[0], rule)
        self._known = {}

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
        made = Selector(all_channels=self._all_channels)
        rules = split_args(text)
        if rules is None:
            raise RuleError(SYNTAX)
        for rule in rules:
            apply(made, rule)
        self.selectors.append(made)

    # questions

    @property
    def restricted_user(self) -> User | None:
        """What its clients' requests are checked by: itself, or None where it may do all."""
        return None if any(selector.is_unlimited for selector in self.selectors) else self

    @property
    def is_open(self) -> bool:
        """Whether anyone is let in as this user."""
        return self.enabled and not self.needs_password

    def accepts_password(self, password: bytes) -> bool:
        """Whether this lets someone in as this user."""
        if not self.enabled:
            return False
        hashed = hash_of(password)
        return not self.needs_password or any(compare_digest(hashed, each) for each in self.passwords)

    def allows(self, spec: CommandSpec, argv: list[bytes]) -> bool:
        """The hot path's question. Of a command on one key all but the key is known from before."""
        known = self._known.get(spec)
        if known is None:
            known = self._known[spec] = self._know(spec, argv)
        if not known.words or known.words == len(argv):
            if known.patterns is None:
                return True
            key = argv[known.place]
            for pattern in known.patterns:
                if pattern.matches(key):
                    return True
        return self.denial(spec, argv) is None

    def _know(self, spec: CommandSpec, argv: list[bytes]) -> _Known:
        root, place = self.selectors[0], spec.single_key
        if not place or not root.permits(spec.name):
            return _Known(0, [], 0)
        without_options = argv[: spec.argc_min]
        access = access_of(spec.flagged_keys(without_options)[0][1])
        patterns = None if root.all_keys else root.key_patterns(access)
        return _Known(place, patterns, 0 if spec.key_flags is None else spec.argc_min)

    def denial(self, spec: CommandSpec, argv: list[bytes]) -> Denial | None:
        """Why a request is not allowed: by the set of rights that comes closest to allowing it."""
        closest: Denial | None = None
        for selector in self.selectors:
            found = selector.denial(spec, argv)
            if found is None:
                return None
            closest = max(closest or found, found)
        return closest

    def reads_every_key(self, spec: CommandSpec, argv: list[bytes]) -> bool:
        """Whether it may carry out the request and read whatever key."""
        return any(each.permits_request(spec, argv) and each.reads_every_key() for each in self.selectors)

    def flags(self) -> list[bytes]:
        """As ACL GETUSER has them."""
        found = [b"on" if self.enabled else b"off"]
        if not self.needs_password:
            found.append(b"nopass")
        if self.sanitizes is not None:
            found.append(b"sanitize-payload" if self.sanitizes else b"skip-sanitize-payload")
        return found

    def rules(self) -> list[bytes]:
        """What makes this user, as ACL LIST and files have it."""
        root, *others = self.selectors
        passwords = (b"#" + hashed for hashed in self.passwords)
        more = (b"(" + selector_text(selector) + b")" for selector in others)
        return [*self.flags(), *passwords, selector_text(root), *more]


def _checked(hashed: bytes) -> bytes:
    if _HASH.match(hashed) is None:
        raise RuleError(_BAD_HASH)
    return hashed


def joined(words: Sequence[bytes]) -> list[bytes]:
    """Rules whose parentheses are in one word, as they may come in several. Raises RuleError with the word
    that opens one which is never closed."""
    found: list[bytes] = []
    open_: list[bytes] = []
    for word in words:
        if open_ or (word.startswith(b"(") and not word.endswith(b")")):
            open_.append(word)
            if word.endswith(b")"):
                found.append(b" ".join(open_))
                open_ = []
        else:
            found.append(word)
    if open_:
        raise RuleError(open_[0].decode(errors="surrogateescape"))
    return found
