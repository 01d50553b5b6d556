"""Builds an ACL user from its rules."""

from __future__ import annotations

import starling.cluster.commands  # noqa: F401 - fills the table
from starling.cluster.session.acl.user import User, join_selectors


def make_user(rules: str) -> User:
    user = User(b"ann", all_channels=False)
    for rule in join_selectors(rules.encode().split()):
        user.change(rule)
    return user
