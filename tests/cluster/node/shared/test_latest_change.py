"""Mixes an operator's habits at random, and checks that the latest deliberate change wins.

For a long search, set STARLING_SEQUENCES=5000 and any STARLING_SEED, and pass `-k long_search --timeout 0`.
It has a test for each batch of 500 sequences, with and without a simulated cluster.
"""

import os
from functools import cache

import pytest
from hypothesis import HealthCheck, Phase, settings
from hypothesis import strategies as st
from hypothesis.stateful import initialize, invariant, rule, run_state_machine_as_test

from tests.cluster.node.shared.cluster import differences, user
from tests.cluster.node.shared.configured import ACL, CONF
from tests.cluster.node.shared.detached import Detached
from tests.cluster.node.shared.sequences import Recordable, draw, failures, step

pytestmark = pytest.mark.slow

SEQUENCES, BATCH = int(os.environ.get("STARLING_SEQUENCES", "3")), 500
FIRST = 100
COMMANDS = {
    "timeout": "CONFIG SET timeout {}",
    "default": "CONFIG SET requirepass {}",
    "app": "ACL SETUSER app resetpass >{}",
    "keys": "ACL SETUSER app resetkeys ~{}",
}
names, nodes = st.sampled_from([*COMMANDS]), st.integers(0, 2)
firsts = st.sampled_from(["default", "timeout"])


class Oracle:
    """A command applies at once. An edit applies on a node that loads it, unless a command came later."""

    def __init__(self):
        self.changes, self.reached = [FIRST], [0, 0, 0]
        self.undated = {}

    def edit(self, value):
        self.changes.append(value)

    def load(self, node):
        if self.undated.get(node) != self.changes[-1]:
            self.reached[node] = len(self.changes) - 1

    def command(self, value):
        self.changes, self.reached = [value], [0, 0, 0]

    def blank(self, node):
        """A node with an empty disk cannot date its files, and may wait until the others have the same."""
        self.reached[node], self.undated[node] = 0, self.changes[-1]

    def allowed(self, node):
        return self.changes[self.reached[node] :]


class Habits(Recordable):
    def __init__(self, recording=None, configured=Detached):
        super().__init__(recording)
        self.configured = configured

    @initialize(has_acl_file=st.booleans(), has_password_file=st.booleans(), first=firsts)
    @step
    def start(self, has_acl_file, has_password_file, first="default"):
        self.has_acl_file, self.has_password_file = has_acl_file, has_password_file
        users = [f"user app on >{FIRST} ~{FIRST}"]
        self.cluster = self.configured(
            f"timeout {FIRST}",
            "requirepass-file pw" if has_password_file else f"requirepass {FIRST}",
            *([] if has_acl_file else users),
            acl=[*users, f"user default on >{FIRST} +@all"][: 2 - has_password_file]
            if has_acl_file
            else None,
            files={"pw": str(FIRST)},
            hz="2",
        )
        self.oracles, self.last = {name: Oracle() for name in COMMANDS}, FIRST
        # As in Redis, the line of an unshared default user overrides requirepass, so both need the edit.
        self.edits_both = first != "default"
        self.change(first, 0)

    def new_value(self):
        self.last += 1
        return self.last

    def write(self, name, value):
        cluster = self.cluster
        if name == "timeout":
            cluster.edit("timeout ", str(value))
        elif name == "default":
            cluster.edit(*("", str(value), "pw") if self.has_password_file else ("requirepass ", str(value)))
            if self.edits_both:
                self.write_rule("user default ", ">#", value)
        else:
            self.write_rule("user app ", ">#" if name == "app" else "~", value)

    def write_rule(self, start, marks, value):
        cluster, file = self.cluster, ACL if self.has_acl_file else CONF
        for host in cluster.hosts:
            for line in (each for each in cluster.lines(host, file) if each.startswith(start)):
                rules = (f"{marks[0]}{value}" if each[0] in marks else each for each in line.split()[2:])
                cluster.edit(start, " ".join(rules), file, [host])

    @rule(name=names)
    @step
    def edit_files(self, name):
        self.write(name, self.new_value())
        self.oracles[name].edit(self.last)

    @rule()
    @step
    def edit_password(self):
        """Hypothesis favors the first rule by name that has no arguments, which would be fail_over."""
        self.edit_files("default")

    @rule(name=names)
    @step
    def write_down(self, name):
        self.write(name, self.oracles[name].changes[-1])

    @rule(name=names, node=nodes)
    @step
    def change(self, name, node):
        self.cluster.do("CLUSTER SHARED " + COMMANDS[name].format(self.new_value()), self.cluster.hosts[node])
        self.oracles[name].command(self.last)

    @rule(node=nodes)
    @step
    def restrict(self, node):
        """Shares the default user without changing its password."""
        self.cluster.do("CLUSTER SHARED ACL SETUSER default -flushall", self.cluster.hosts[node])

    @rule()
    @step
    def rotate(self):
        self.cluster.rotate(self.new_value())
        self.oracles["default"].command(self.last)

    @rule()
    @step
    def rotate_node_by_node(self):
        password = self.new_value()
        for host in self.cluster.hosts:
            self.cluster.do(f"ACL SETUSER default resetpass >{password}", host)
        self.oracles["default"].command(password)
        for node in range(3):
            self.save(node, saves_users=True)

    @rule(node=nodes, saves_users=st.booleans())
    @step
    def save(self, node, saves_users):
        request = "ACL SAVE" if saves_users and self.has_acl_file else "CONFIG REWRITE"
        reply = self.cluster.admin(self.cluster.hosts[node]).call(*request.split())
        assert reply == b"OK" or b"edit" in reply, reply

    @rule(node=st.none() | nodes)
    @step
    def acl_load(self, node):
        if self.has_acl_file:
            hosts = self.cluster.hosts
            self.cluster.do("ACL LOAD", None if node is None else hosts[node])
            for each in range(3):
                self.oracles["app"].load(each)
                self.oracles["keys"].load(each)

    @rule(node=nodes, how=st.sampled_from(["clean", "crash", "blank"]))
    @step
    def restart(self, node, how):
        host = self.cluster.hosts[node]
        self.cluster.stop(host, how)
        self.cluster.restart_with(host)
        self.has_started(node, is_blank=how == "blank")

    def has_started(self, node, *, is_blank=False):
        for each in self.oracles.values():
            (each.blank if is_blank else each.load)(node)

    @rule()
    @step
    def fail_over(self):
        node = self.cluster.hosts.index(self.cluster.owner())
        self.cluster.fail_over()
        self.has_started(node)

    def in_force(self, name, host):
        if name == "timeout":
            return [host.node.options.timeout]
        if name == "keys":
            rules = b" ".join(user(host, "app").rules()).split()
            return [int(each[1:]) for each in rules if each.startswith(b"~")]
        return [
            each for each in range(FIRST, self.last + 1) if user(host, name).accepts_password(b"%d" % each)
        ]

    def wrong(self):
        return [
            (name, node, found, oracle.allowed(node))
            for name, oracle in self.oracles.items()
            for node, host in enumerate(self.cluster.hosts)
            if len(found := self.in_force(name, host)) != 1 or found[0] not in oracle.allowed(node)
        ]

    @invariant()
    def no_node_has_an_earlier_value(self):
        assert self.recording is not None or not self.wrong()

    @rule()
    @step
    def restart_node_by_node(self):
        for node in range(3):
            self.restart(node, "crash")
            assert not self.wrong()
        for each in self.oracles.values():
            each.command(each.changes[-1])
        self.wait_until_shared()

    def wait_until_shared(self):
        hosts = self.cluster.hosts
        self.cluster.until(
            lambda: not self.wrong() and all("edited" not in differences(each).values() for each in hosts),
            10_000,
        )

    def promote(self, node):
        self.cluster.promote(self.cluster.hosts[node])

    def outage(self, node):
        self.cluster.hosts[node].crash()
        self.cluster.run(5000)
        self.restart(node, "crash")

    def run(self, name, *args):
        getattr(self, name)(*args)
        assert not self.wrong(), (name, args, self.wrong())


Habits.TestCase.settings = settings(
    max_examples=30,
    stateful_step_count=8,
    suppress_health_check=list(HealthCheck),
    report_multiple_bugs=False,
    phases=[Phase.generate],  # Shrinking would take many minutes.
)


def test_habits(configured):
    run_state_machine_as_test(lambda: Habits(configured=configured), settings=Habits.TestCase.settings)


@cache
def drawn():
    return draw(Habits, SEQUENCES, int(os.environ.get("STARLING_SEED", "0")))


@pytest.mark.parametrize("first", range(0, SEQUENCES, BATCH))
def test_long_search(configured, first):
    play(configured, "restart 1 clean")  # Fills the caches that each child would otherwise fill again.
    found = failures(drawn()[first : first + BATCH], Habits(configured=configured).run)
    assert not found, "\n".join(found)


def test_the_long_search_keeps_sequences_apart_and_reports_each_failure():
    seen = []

    def run(name):
        assert name not in seen
        seen.append(name)

    found = failures([tuple(zip(each)) for each in ("abc", "abbc", "acb", "aca", "ba")], run)
    assert [each.splitlines()[0] for each in found] == ["a, b, b", "a, c, a"]


def play(configured, steps):
    """Runs steps as the long search reports them. Node 0 is the first primary."""
    habits, words = Habits(configured=configured), {"None": None, "True": True, "False": False}
    if not steps.startswith("start"):
        habits.start(has_acl_file=True, has_password_file=False)
    for each in steps.split(", "):
        habits.run(*(int(word) if word.isdigit() else words.get(word, word) for word in each.split()))


@pytest.mark.parametrize(
    "steps",
    [
        "start False False default, fail_over, rotate_node_by_node, edit_password, restart 0 crash",
        "start True True timeout, rotate_node_by_node, edit_password, restart 1 crash, save 1 True, "
        "edit_password, restrict 0, restart_node_by_node",
        "write_down default, rotate_node_by_node, restart_node_by_node",
        "edit_files keys, restart 2 crash, edit_files keys, acl_load 0, acl_load None",
        "edit_files app, acl_load 2, edit_files app, acl_load 1, change keys 1, acl_load None",
        "edit_files app, restart 1 blank, change keys 0, restart_node_by_node",
        "edit_files keys, restart 1 blank, promote 1, acl_load None",
        "change app 0, edit_files app, restart 1 blank, promote 1, acl_load None",
        "change app 0, edit_files keys, acl_load 0, change app 0, restart 1 blank, promote 1, acl_load None",
        "edit_files default, restart 1 clean, restart 0 clean, edit_files default, outage 2",
        "change app 0, edit_files app, acl_load 0, acl_load 1, edit_files keys, outage 2",
        "change app 0, edit_files app, acl_load 0, acl_load 1, acl_load 2, edit_files app, outage 2, "
        "restart 1 blank, promote 1, acl_load None",
    ],
)
def test_sequences_that_the_search_rarely_finds(configured, steps):
    play(configured, steps)
