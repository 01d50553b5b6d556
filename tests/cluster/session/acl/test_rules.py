from __future__ import annotations

from random import Random

import pytest

import starling.cluster.commands  # noqa: F401 - fills the table
from starling.cluster.session.acl.rules import (
    CATEGORIES,
    SYNTAX,
    UNKNOWN,
    RuleError,
    apply,
    every_command,
    selector_text,
)
from starling.cluster.session.acl.selector import Selector


def empty_selector() -> Selector:
    return Selector(all_channels=False)


def test_formatted_rules_recreate_the_same_permissions() -> None:
    """Applies random ACL rules to a selector and formats it as text. Parsing that text must give the same
    permissions.
    """
    random = Random(5)
    names = [spec.name for spec in every_command()]
    for _ in range(50):
        selector = empty_selector()
        for _ in range(random.randrange(1, 12)):
            sign = random.choice("+-")
            target = random.choice((f"@{random.choice(CATEGORIES)}", random.choice(names), "@all"))
            apply(selector, (sign + target).encode())
        for pattern in random.sample((b"~a*", b"%R~b", b"%W~b", b"%R~c", b"&news"), 3):
            apply(selector, pattern)
        again = empty_selector()
        for rule in selector_text(selector).split():
            apply(again, rule)
        assert [again.permits(name) for name in names] == [selector.permits(name) for name in names]
        assert (again.keys, again.channels, again.all_channels) == (
            selector.keys,
            selector.channels,
            selector.all_channels,
        )


@pytest.mark.parametrize(
    ("rule", "error"),
    [
        (b"get", SYNTAX),
        (b"", SYNTAX),
        (b"%~a", SYNTAX),
        (b"%RR~a", SYNTAX),
        (b"%Ra", SYNTAX),
        (b"~a b", SYNTAX),
        (b"+get|", SYNTAX),
        (b"+nosuch", UNKNOWN),
        (b"-@nosuch", UNKNOWN),
        (b"+config|nosuch", UNKNOWN),
        (b"+config|get|x", "Allowing first-arg of a subcommand is not supported"),
    ],
)
def test_an_invalid_rule_changes_nothing(rule: bytes, error: str) -> None:
    selector = empty_selector()
    before = selector_text(selector)
    with pytest.raises(RuleError) as caught:
        apply(selector, rule)
    assert str(caught.value) == error
    assert selector_text(selector) == before


def test_a_key_pattern_after_allkeys_is_rejected() -> None:
    selector = empty_selector()
    apply(selector, b"allkeys")
    with pytest.raises(RuleError, match="Try 'resetkeys' to start with an empty list of patterns"):
        apply(selector, b"~a")


def test_a_rule_for_an_absent_command_is_listed_and_allows_nothing() -> None:
    selector = empty_selector()
    for rule in (b"+TRIMSLOTS", b"+ts.new", b"+vadd", b"-TS.NEW", b"+ts.x +@all", b"+ts.x)"):
        apply(selector, rule)
    assert selector_text(selector) == b"resetchannels -@all +trimslots +vadd -ts.new"
    assert not any(selector.permits(spec.name) for spec in every_command())
