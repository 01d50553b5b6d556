from __future__ import annotations

import pytest

import starling.cluster.commands  # noqa: F401 - fills the table
from starling.cluster.session.acl.rules import RuleError, find_command
from starling.cluster.session.acl.selector import Reason
from starling.cluster.session.acl.user import User, hash_of, join_selectors
from tests.cluster.session.acl.users import make_user


def allowed(user: User, request: str) -> bool:
    """Returns whether the user may run the request, and asserts that the selectors' full check and the
    user's cached one agree.
    """
    argv = request.encode().split()
    spec = find_command(argv[0])
    assert spec is not None
    found = None in [each.denial(spec, argv) for each in user.selectors]
    assert user.allows(spec, argv) is found
    assert user.allows(spec, argv) is found  # the second call uses the cache
    return found


def test_passwords() -> None:
    user = make_user("on >one >two")
    assert [user.accepts_password(password) for password in (b"one", b"two", b"three", b"")] == [
        True,
        True,
        False,
        False,
    ]
    user.change(b"<one")
    assert not user.accepts_password(b"one")
    user.change(b"nopass")
    assert user.accepts_password(b"anything")
    user.change(b"off")
    assert not user.accepts_password(b"anything")
    assert hash_of(b"two") not in user.rules()
    with pytest.raises(RuleError, match="does not exist"):
        user.change(b"<two")
    with pytest.raises(RuleError, match="exactly 64 characters"):
        user.change(b"#12")


def test_permissions_of_different_selectors_are_not_combined() -> None:
    user = make_user("+get ~a (+set ~b) (+@read ~c)")
    assert [allowed(user, line) for line in ("get a", "set b 1", "get c", "strlen c")] == [True] * 4
    assert [allowed(user, line) for line in ("set a 1", "get b", "strlen a")] == [False] * 3


def test_the_denial_comes_from_the_closest_selector() -> None:
    spec = find_command(b"get")
    assert spec is not None
    denial = make_user("-@all (+get ~b)").denial(spec, [b"GET", b"a"])
    assert denial is not None
    assert denial.reason is Reason.KEY


def test_a_rule_change_invalidates_the_cache() -> None:
    user = make_user("+get ~a")
    assert allowed(user, "get a")
    user.change(b"-get")
    assert not allowed(user, "get a")


def test_a_user_who_may_do_everything_needs_no_checks() -> None:
    assert make_user("+@all ~* &*").restricted_user is None
    assert make_user("(+@all ~* &*)").restricted_user is None
    assert make_user("+@all ~*").restricted_user is not None
    assert make_user("+@all ~* &* -get").restricted_user is not None


def test_a_selector_can_span_several_arguments() -> None:
    assert join_selectors([b"on", b"(+get", b"~a)", b"(+set)"]) == [b"on", b"(+get ~a)", b"(+set)"]
    with pytest.raises(RuleError, match=r"^\(\+get$"):
        join_selectors([b"(+get", b"~a"])
