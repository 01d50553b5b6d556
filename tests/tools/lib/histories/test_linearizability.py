"""Tests the linearizability checker on histories whose verdict is known."""

from __future__ import annotations

import itertools
import random

import pytest

from starling.tools.lib.histories.linearizability import (
    NEVER_US,
    Appends,
    Kind,
    Operation,
    by_key,
    check_appends,
    first_violation,
    is_linearizable,
    wrong_keys,
)


def write(value: str, called: int, returned: int = NEVER_US, key: str = "k") -> Operation:
    return Operation(1, Kind.WRITE, key, value, called, returned)


def read(value: str | None, called: int, returned: int, key: str = "k") -> Operation:
    return Operation(2, Kind.READ, key, value, called, returned)


def test_sequential_read_must_see_the_latest_write() -> None:
    assert is_linearizable([read(None, 0, 1), write("a", 2, 3), read("a", 4, 5)])
    assert not is_linearizable([write("a", 0, 1), read(None, 2, 3)])
    assert not is_linearizable([write("a", 0, 1), write("b", 2, 3), read("a", 4, 5)])
    assert not is_linearizable([read("a", 0, 1), write("a", 2, 3)])


def test_concurrent_writes_may_take_either_order_but_only_one() -> None:
    concurrent = [write("a", 0, 10), write("b", 0, 10)]
    assert is_linearizable([*concurrent, read("a", 11, 12), read("a", 13, 14)])
    assert is_linearizable([*concurrent, read("b", 11, 12)])
    assert not is_linearizable([*concurrent, read("a", 11, 12), read("b", 13, 14)])
    assert is_linearizable([*concurrent, read("a", 5, 6), read("b", 7, 8), read("b", 11, 12)])
    assert not is_linearizable([*concurrent, read("a", 1, 2), read("b", 3, 4), read("a", 11, 12)])


def test_read_during_a_write_may_be_stale_but_cannot_go_back() -> None:
    assert is_linearizable([write("a", 0, 1), write("b", 2, 9), read("a", 3, 4), read("b", 5, 6)])
    assert not is_linearizable([write("a", 0, 1), write("b", 2, 9), read("b", 3, 4), read("a", 5, 6)])


def test_write_with_unknown_outcome_takes_effect_later_or_never() -> None:
    unknown = [write("a", 0, 1), write("b", 2)]
    assert is_linearizable([*unknown, read("a", 100, 101)])
    assert is_linearizable([*unknown, read("a", 100, 101), read("b", 200, 201)])
    assert not is_linearizable([*unknown, read("b", 100, 101), read("a", 200, 201)])
    assert not is_linearizable([write("a", 5), read("a", 1, 2)])


def sequence(text):
    """Parses sequential operations written as `kind value result`. `-` is None and `?` an unknown outcome."""
    history = []
    for index, step in enumerate(text.split(", ")):
        kind, value, result = (None if token == "-" else token for token in step.split())
        operation = Operation(1, kind, "k", value and value.replace("+", " "), 10 * index)
        if result != "?":
            operation.returned_us, operation.result = 10 * index + 1, result and int(result)
        history.append(operation)
    return history


BAD = {
    "a deleted key returns": "write a -, delete - 1, read a -",
    "DEL misses a key": "write a -, delete - 0",
    "one unknown DEL deletes twice": "delete - ?, write a -, read - -, write b -, read - -",
    "a counter restarts": "increment - 1, increment - 2, increment - 1",
    "an increment counts twice": "increment - 1, increment - ?, increment - 4",
    "a counter goes back": "increment - ?, read 1 -, read - -",
    "a lock has two holders": "acquire a 1, acquire b 1",
    "a lock is lost": "acquire a 1, release a 0",
    "a released lock returns": "acquire a 1, release a 1, acquire b 0",
    "a list restarts": "append a 1, append b 2, append c 1",
    "a list is empty for a while": "append a 1, read-list - -, read-list a -",
    "a list is reordered": "append a ?, append b ?, read-list a+b -, read-list b+a -",
    "an element that was read is lost": "append a ?, read-list a -, append b 1",
}
GOOD = (
    "write a ?, delete - 1, read - -",
    "delete - ?, delete - ?, write a -, read - -, write b -, read - -",
    "increment - ?, increment - ?, increment - 1, increment - 3, read 4 -",
    "acquire a ?, release a 0, acquire b 0, read a -",
    "acquire a 1, release a ?, acquire b 1, release a 0, release b 1",
    "append a ?, append b ?, append c 2, read-list b+c -",
)


@pytest.mark.parametrize("name", BAD)
def test_a_bad_history_is_rejected(name):
    assert not is_linearizable(sequence(BAD[name]))


def test_first_violation_is_the_first_unexplained_reply():
    history = sequence("increment - 1, increment - 2, increment - 1, increment - 2")
    assert first_violation(history) is history[2]


@pytest.mark.parametrize("text", GOOD)
def test_unknown_outcomes_explain_a_history(text):
    assert is_linearizable(sequence(text))


def test_many_unknown_outcomes_do_not_blow_up_the_search():
    pairs = ", ".join(f"acquire t{number} ?, release t{number} ?" for number in range(15))
    assert not is_linearizable(sequence(f"{pairs}, acquire a 1, acquire b 1"))
    assert not is_linearizable(sequence("increment - ?, " * 40 + "increment - 30, increment - 29"))


@pytest.mark.parametrize(
    "kinds",
    [
        (Kind.WRITE, Kind.READ, Kind.DELETE),
        (Kind.INCREMENT, Kind.READ),
        (Kind.ACQUIRE, Kind.RELEASE, Kind.READ),
        (Kind.APPEND, Kind.READ_LIST),
    ],
)
def test_search_agrees_with_brute_force(kinds):
    verdicts = set()
    for seed in range(300):
        history = random_history(random.Random(seed), kinds)
        verdict = is_linearizable(history)
        assert verdict == brute_force(history), (seed, [str(each) for each in history])
        verdicts.add(verdict)
    assert verdicts == {True, False}


def random_history(rng, kinds):
    """Returns random operations whose replies come from running them in sequence, but whose call and return
    times are random. The history may or may not be linearizable.
    """
    history, state = [], None
    for number in range(5):
        kind, called = rng.choice(kinds), 2 * number + rng.randrange(12)
        value = {Kind.RELEASE: str(rng.randrange(3)), Kind.DELETE: None, Kind.INCREMENT: None}.get(
            kind, str(number)
        )
        operation = Operation(1, kind, "k", state if kind in (Kind.READ, Kind.READ_LIST) else value, called)
        state, result = execute(operation, state)
        if kind in (Kind.READ, Kind.READ_LIST) or rng.random() < 0.7:
            operation.returned_us, operation.result = called + 1 + rng.randrange(8), result
        history.append(operation)
    return history


def execute(operation, state):
    """Applies an operation to a key's value, and returns the new value and the integer reply."""
    kind, value = operation.kind, operation.value
    if kind == Kind.APPEND:
        elements = [*(state or "").split(), value]
        return " ".join(elements), len(elements)
    if kind == Kind.INCREMENT:
        return str(int(state or 0) + 1), int(state or 0) + 1
    return {
        Kind.WRITE: (value, None),
        Kind.DELETE: (None, int(state is not None)),
        Kind.ACQUIRE: (state or value, int(state is None)),
        Kind.RELEASE: (None, 1) if state == value else (state, 0),
    }.get(kind, (state, None))


def brute_force(history: list[Operation]) -> bool:
    optional = [each for each in history if each.returned_us == NEVER_US]
    for size in range(len(optional) + 1):
        for left_out in itertools.combinations(optional, size):
            chosen = [each for each in history if each not in left_out]
            if any(explains(order) for order in itertools.permutations(chosen)):
                return True
    return False


def explains(order: tuple[Operation, ...]) -> bool:
    state = None
    for index, each in enumerate(order):
        if any(later.returned_us < each.called_us for later in order[index + 1 :]):
            return False
        state, result = execute(each, state)
        if each.result not in (None, result) or (
            each.kind in (Kind.READ, Kind.READ_LIST) and each.value != state
        ):
            return False
    return True


def test_keys_are_checked_independently() -> None:
    good = [write("a", 0, 1, "good"), read("a", 2, 3, "good")]
    bad = [write("a", 0, 1, "bad"), read(None, 2, 3, "bad")]
    assert list(by_key([*good, *bad])) == ["good", "bad"]
    assert wrong_keys([*good, *bad]) == {"bad": bad}


def test_long_history_is_checked_quickly() -> None:
    history = [
        operation
        for number in range(300)
        for operation in (
            write(str(number), 10 * number, 10 * number + 15),
            read(str(number), 10 * number + 16, 10 * number + 18),
        )
    ]
    assert is_linearizable(history)


def test_lost_duplicated_and_invented_appends_are_reported() -> None:
    appends = [
        Operation(1, Kind.APPEND, "l", "a", 0, 1),
        Operation(1, Kind.APPEND, "l", "b", 0, 1),
        Operation(1, Kind.APPEND, "l", "c", 0),
        Operation(1, Kind.APPEND, "l", "d", 0),
    ]
    found = check_appends(appends, {"l": ["a", "a", "d", "x"]})
    assert found == Appends(2, ("l b",), ("l a",), ("l x",))
