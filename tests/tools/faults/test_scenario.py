from __future__ import annotations

import pytest

from starling.tools.faults.scenario import Target, read_scenario, rounds_of
from starling.tools.lib.errors import AdminError

TEXT = """
# A primary and a replica of it lose the others.
partition primary-of order:1 replica-of order:1 | node 2
wait 1.5   # seconds
heal

move-slots 20 primary-of a
drop 0.1
"""


def test_scenario_is_parsed_into_one_step_per_line() -> None:
    cut, wait, heal, move, drop = read_scenario(TEXT.splitlines())
    assert cut.sides == [
        [Target("primary-of", "order:1"), Target("replica-of", "order:1")],
        [Target("node", "2")],
    ]
    assert (wait.text, wait.action, wait.number) == ("wait 1.5", "wait", 1.5)
    assert (heal.action, heal.sides) == ("heal", [])
    assert (move.number, move.sides) == (20, [[Target("primary-of", "a")]])
    assert drop.number == 0.1


def test_optional_arguments_can_be_omitted() -> None:
    lines = ["wait-failover", "wait-failover 3", "add-node", "add-node primary 2"]
    steps = read_scenario(lines)
    assert [step.number for step in steps] == [0, 3, 0, 0]
    assert [step.sides for step in steps] == [[], [], [], [[Target("primary", "2")]]]


def test_rounds_end_with_heal() -> None:
    rounds = rounds_of(read_scenario(TEXT.splitlines()))
    assert [[step.action for step in steps] for steps in rounds] == [
        ["partition", "wait", "heal"],
        ["move-slots", "drop", "heal"],
    ]
    assert len(rounds_of(read_scenario(["wait 1", "heal"]))) == 1


@pytest.mark.parametrize(
    ("line", "reason"),
    [
        ("explode node 1", "'explode' is not one of kill, pause, "),
        ("kill", "'kill' does not match kill NODE, where NODE is primary-of KEY, replica-of KEY, primary"),
        ("kill node 0", "'kill node 0' does not match kill NODE"),
        ("kill node 1 node 2", "'kill node 1 node 2' does not match kill NODE"),
        ("kill primary-of", "'kill primary-of' does not match kill NODE"),
        ("partition node 1 |", "does not match partition NODE"),
        ("move-slots 1.5 node 1", "does not match move-slots COUNT NODE"),
        ("move-slots 1 node 1 | node 2", "does not match move-slots COUNT NODE"),
        ("kill migration both", "does not match kill NODE"),
        ("config-set appendonly node 1", "does not match config-set NAME=VALUE"),
        ("wait", "'wait' does not match wait SECONDS"),
        ("wait -1", "'wait -1' does not match wait SECONDS"),
        ("wait nan", "'wait nan' does not match wait SECONDS"),
        ("drop 5", "'drop 5' does not match drop FRACTION, from 0 to 1"),
        ("heal node 1", "'heal node 1' does not match heal"),
        ("add-node node 1 node 2", "does not match add-node [NODE]"),
        ("wait-failover soon", "does not match wait-failover [SECONDS]"),
        ("wait-replicas node 1", "does not match wait-replicas COUNT NODE"),
    ],
)
def test_parse_error_names_the_line(line: str, reason: str) -> None:
    with pytest.raises(AdminError) as raised:
        read_scenario(["# first", "", line])
    assert str(raised.value).startswith("line 3: ")
    assert reason in str(raised.value)


def test_scenario_without_steps_is_rejected() -> None:
    with pytest.raises(AdminError, match="no step"):
        read_scenario(["# nothing"])


@pytest.mark.parametrize(
    ("line", "key"),
    [
        ("kill primary-of order#1", "order#1"),
        ("kill primary-of order#1 # why", "order#1"),
        ("\tKill  Primary-Of\u00a0Order|1  ", "Order|1"),
        ("kill primary-of it's", "it's"),
        ("kill primary-of primary-of", "primary-of"),
        ('kill primary-of "my key #1"', "my key #1"),
        ("kill primary-of '#1'# why", "#1"),
        (r'kill primary-of "a\"b\\"', 'a"b\\'),
        ("kill primary-of \u201cmy key\u201d", "my key"),
    ],
)
def test_key_is_read_as_typed(line, key):
    assert read_scenario([line])[0].sides == [[("primary-of", key)]]


def test_comments_and_bars_need_no_spaces_outside_keys():
    step = read_scenario(["partition node 1|node 2# why"])[0]
    assert step.sides == [[("node", "1")], [("node", "2")]]


def test_settings_may_have_hashes_and_quotes():
    step = read_scenario(['config-set masterauth=a#b,save="60 1", dbfilename="a,b",x= node 1'])[0]
    assert step.settings == {"masterauth": "a#b", "save": "60 1", "dbfilename": "a,b", "x": ""}


@pytest.mark.parametrize("line", ['kill primary-of "a b', "kill primary-of #1", 'config-set a="b node 1'])
def test_ambiguous_line_is_rejected(line):
    with pytest.raises(AdminError, match=r"^line 1: "):
        read_scenario([line])
