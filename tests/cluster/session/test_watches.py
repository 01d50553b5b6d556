from __future__ import annotations

from starling.cluster.session.watches import Watches
from tests.cluster.session.unconnected import session


def test_a_change_breaks_the_watch_of_that_key_only() -> None:
    watches, one, other = Watches(), session(), session()
    watches.watch(one, (0, b"k"), True)
    watches.watch(other, (1, b"k"), True)
    watches.touch((0, b"k"))
    watches.touch((0, b"unwatched"))
    assert (one.watch_broken, other.watch_broken) == (True, False)


def test_expiry_breaks_only_watches_that_saw_the_key() -> None:
    watches, saw_it, saw_nothing = Watches(), session(), session()
    watches.watch(saw_it, (0, b"k"), True)
    watches.watch(saw_nothing, (0, b"k"), False)
    watches.expired((0, b"k"))
    assert (saw_it.watch_broken, saw_nothing.watch_broken) == (True, False)


def test_replacing_a_database_breaks_watches_on_keys_that_existed_or_exist() -> None:
    watches, sessions = Watches(), [session() for _ in range(4)]
    for one, db_key, existed in zip(
        sessions, [(0, b"k"), (0, b"k"), (0, b"new"), (1, b"k")], [True, False, False, True], strict=True
    ):
        watches.watch(one, db_key, existed)
    watches.touch_database(0, lambda key: key == b"new")
    assert [one.watch_broken for one in sessions] == [True, False, True, False]


def test_forget_removes_all_watches() -> None:
    watches, one = Watches(), session()
    for key in (b"a", b"b", b"a"):
        watches.watch(one, (0, key), True)
    watches.touch((0, b"a"))
    watches.forget(one)
    assert (watches.sessions, one.watched, one.watch_broken) == ({}, {}, False)
