"""The keys with which nodes prove a password to each other on the cluster bus.

A join key is derived from the password, and cannot be computed from the hash that ACL LIST shows. It is kept
only in memory, so that no file or backup with hashes has one.
"""

from __future__ import annotations

import hmac
from collections.abc import Iterable
from hashlib import sha256

from starling.cluster.session.acl.user import hash_of

JoinKeys = dict[bytes, bytes]
"""By a password's hash, its key."""


def join_keys_of(passwords: Iterable[bytes]) -> JoinKeys:
    # The password is the message, because HMAC would replace a long key by its hash.
    return {hash_of(each): hmac.digest(b"starling join key", each, sha256) for each in passwords}


def join_keys_in(rules: Iterable[bytes]) -> JoinKeys:
    """Returns the keys of the passwords that these ACL rules add."""
    return join_keys_of(rule[1:] for rule in rules if rule.startswith(b">"))
