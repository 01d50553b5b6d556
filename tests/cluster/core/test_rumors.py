from __future__ import annotations

from starling.cluster.core.gossip.delegation import Arc, Names
from starling.cluster.core.rumors import Spreading
from starling.protocol.gossip.messages import MemberFact


def spreading(*has: str) -> Spreading:
    return Spreading(MemberFact("a" * 40, 1, "10.0.0.1", 1, 2), 1000, set(has))


def test_only_new_members_of_a_duty_are_accepted() -> None:
    one = spreading("a")
    assert one.accept_duty(Names(("a", "b", "c"))) == Names(("b", "c"))
    assert one.accept_duty(Names(("c", "b", "a"))) is None
    assert one.accept_duty(Names(("c", "d"))) == Names(("d",))
    assert one.names == {"b", "c", "d"}


def test_a_range_inside_an_accepted_range_is_not_accepted_again() -> None:
    one = spreading()
    assert one.accept_duty(Arc("b", "f")) == Arc("b", "f")
    assert one.accept_duty(Arc("c", "e")) is None
    assert one.accept_duty(Arc("c", "g")) == Arc("c", "g")


def test_members_that_have_the_fact_are_left_out() -> None:
    one = spreading("b")
    assert one.open_names(Names(("a", "b", "c"))) == Names(("a", "c"))
