"""Compares the precomputed ACL shortcut with the selectors' full check."""

from __future__ import annotations

import random

import pytest

from starling.cluster.session.acl.grants import Grants
from starling.cluster.session.acl.rules import find_command
from starling.cluster.spec.command import COMMANDS
from tests.cluster.session.acl.users import make_user

USERS = (
    "+@all ~k* &k*",
    "+@all %R~k* %W~w* %RW~b*",
    "+@all %R~* %W~k* &w?",
    "+@read ~k* (+@write +@pubsub %W~w* &b*) (+@all -@dangerous ~b*)",
    "+select|0 +get|k1 +@scripting ~[kw]1",
)
ARGUMENTS = b"k1 k1 k1 w1 w1 b1 b1 x k* 0 1 2 3 +1 -1 GET STORE STREAMS KEYS".split()


@pytest.mark.parametrize("rules", USERS)
def test_a_covered_request_is_allowed_by_some_selector(rules: str) -> None:
    rng, selectors, covered = random.Random(rules), make_user(rules).selectors, 0
    for spec in [each for top in COMMANDS.values() for each in (top, *top.subcommands.values())]:
        grants, name = Grants(spec, selectors), spec.name.encode().split(b"|")
        for _ in range(40 if spec.key_specs or spec.group == "pubsub" else 2):
            more = spec.argc_min - len(name) + (0 if spec.has_fixed_arity else rng.randrange(5))
            argv = name + rng.choices(rng.sample(ARGUMENTS, 4), k=more)
            if grants.cover(argv):
                covered += 1
                assert None in [each.denial(spec, argv) for each in selectors], argv
    assert covered > 20


@pytest.mark.parametrize(
    ("rules", "request_text"),
    [
        ("~k:* +@read +@write -@dangerous", "SET k:1 v EX 600"),
        ("%W~k:* +set", "SET k:1 v EX 600"),
        ("%R~k:* +bitfield", "BITFIELD k:1 GET u8 0"),
        ("~a:* ~b:* +@all", "MSET a:1 v b:1 v"),
        ("%R~a:* %W~b:* +@all", "ZUNIONSTORE b:1 2 a:1 a:2 WEIGHTS 1 2"),
        ("~k:* +@all", "BLPOP k:1 k:2 0"),
        ("~k:* +@all", "EVALSHA 0123 1 k:1 other"),
        ("~k:* +@all", "XREADGROUP GROUP g c STREAMS k:1 >"),
        ("+get ~a:* (+set ~b:*)", "SET b:1 v"),
        ("+@all &news:*", "SPUBLISH news:1 text"),
        ("+multi", "MULTI"),
        *((f"~a:* ~{pattern} +get", "GET k:1") for pattern in ("*:1", "?:1", "[jk]:*", "\\k:1", "k:1")),
    ],
)
def test_usual_requests_need_no_full_check(rules: str, request_text: str) -> None:
    argv = request_text.encode().split()
    assert Grants(find_command(argv[0]), make_user(rules).selectors).cover(argv)
