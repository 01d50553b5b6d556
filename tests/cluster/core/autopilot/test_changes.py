"""Tests that an administrator's repeated or delayed request never undoes a later one."""

from dataclasses import replace

import pytest

from starling.cluster.core.autopilot.participant import Participant
from starling.cluster.core.data.autopilot_io import ChangeAnswered, ChangeConfig
from starling.cluster.core.settings import Settings
from starling.protocol.gossip.autopilot_messages import ChangeReply, ChangeRequest, Poll
from starling.protocol.gossip.autopilot_state import KEEP, Change, ChangeKind, Shape
from starling.tools.sim.cores.cluster import CoreCluster

PAUSE, RESUME = Change(ChangeKind.PAUSE), Change(ChangeKind.RESUME)
ASKED, OTHER = "n5", "n6"


def scale(shards=KEEP, replicas=KEEP):
    return Change(ChangeKind.SHAPE, Shape(shards, replicas, KEEP))


class Cluster(CoreCluster):
    """Keeps the messages of the types `holds`, from or to the node ASKED, in `held`."""

    def __init__(self):
        super().__init__(settings=Settings(node_timeout_ms=1000, settle_ms=1000))
        self.holds, self.held, self.answers = (), [], {}
        self.load(6, 3)
        for name in self.nodes:
            self.configure(name, "replicas", 1)
            self.configure(name, "shards", 3)
        self.until(lambda: all(each.core.autopilot.state == "stable" for each in self.running()))

    def _deliver(self, target, source, message, size):
        if isinstance(message, self.holds) and ASKED in (target.name, self.name_of(message.sender)):
            self.held.append(message)
        else:
            super()._deliver(target, source, message, size)

    def _execute_effect(self, node, effect):
        if isinstance(effect, ChangeAnswered):
            self.answers[node.name] = effect.error or "OK"
        super()._execute_effect(node, effect)

    def until(self, condition):
        assert self.run_until(condition, 20_000) is not None, self.core(ASKED).autopilot.reason

    def coordinator(self):
        return next((each for each in self.running() if each.core.autopilot.is_coordinator), None)

    def replace_coordinator(self):
        self.kill(self.coordinator().name)
        self.until(self.coordinator)

    def wanted(self):
        return replace(self.coordinator().core.autopilot.record.config, revision=0)

    def begin(self, change, *holds):
        self.holds = holds
        self.run_admin(ASKED, ChangeConfig(0, change))
        self.until(lambda: any(isinstance(each, holds[0]) for each in self.held))

    def answer(self, name=ASKED):
        self.until(lambda: name in self.answers)
        return self.answers.pop(name).split()[0]

    def ask(self, change, name=OTHER):
        self.run_admin(name, ChangeConfig(0, change))
        return self.answer(name)

    def release(self):
        self.holds = ()
        return self.answer()

    def repeat(self, **fields):
        """Delivers a copy of the first held request."""
        request = replace(self.held[0], **fields)
        super()._deliver(self.coordinator(), self.nodes[ASKED].address, request, 0)
        self.run(1500)


@pytest.fixture
def cluster():
    return Cluster()


@pytest.fixture(params=["shards", "replicas", "pause", "resume", "drain", "undrain"])
def opposed(request, cluster):
    drain, undrain = (
        Change(kind, node_id=cluster.id("n4")) for kind in (ChangeKind.DRAIN, ChangeKind.UNDRAIN)
    )
    return {
        "shards": (scale(4), scale(5)),
        "replicas": (scale(replicas=2), scale(replicas=1)),
        "pause": (PAUSE, RESUME),
        "resume": (RESUME, PAUSE),
        "drain": (drain, undrain),
        "undrain": (undrain, drain),
    }[request.param]


@pytest.mark.parametrize("has_successor", [False, True])
@pytest.mark.parametrize("lost", [ChangeRequest, ChangeReply])
def test_a_request_does_not_undo_a_later_one(cluster, opposed, lost, has_successor):
    first, later = opposed
    cluster.begin(first, lost)
    assert cluster.ask(later) == "OK"
    wanted = cluster.wanted()
    if has_successor:
        cluster.replace_coordinator()
    # UNCERTAIN would make the tool repeat a change that has taken effect.
    assert cluster.release() == ("OK" if lost is ChangeReply and not has_successor else "UNCERTAIN")
    assert cluster.wanted() == wanted


@pytest.mark.parametrize("lost", [ChangeRequest, ChangeReply])
def test_the_next_coordinator_completes_a_request(cluster, lost):
    cluster.begin(PAUSE, lost)
    cluster.replace_coordinator()
    assert cluster.release() == "OK"
    assert cluster.wanted().is_paused


def test_a_delayed_request_survives_changes_of_other_settings(cluster):
    cluster.begin(scale(4), ChangeRequest, Poll)
    assert (cluster.ask(PAUSE), cluster.ask(scale(replicas=2)), cluster.release()) == ("OK",) * 3
    assert cluster.wanted().shape == Shape(4, 2)


def test_a_delayed_request_does_not_undo_later_directives(cluster):
    cluster.begin(scale(4), ChangeRequest)
    for name in cluster.nodes:
        cluster.configure(name, "shards", 5)
    cluster.until(lambda: cluster.wanted().shape.shards == 5)
    assert (cluster.release(), cluster.wanted().shape.shards) == ("UNCERTAIN", 5)


def test_a_client_can_undo_its_change_on_a_member_that_missed_a_poll(cluster):
    cluster.holds = Poll
    cluster.call_later(50, lambda: setattr(cluster, "holds", ()))
    assert (cluster.ask(PAUSE), cluster.ask(RESUME, ASKED)) == ("OK", "OK")


@pytest.mark.parametrize("has_successor", [False, True])
def test_a_refused_request_stays_refused(cluster, has_successor):
    newcomer = cluster.add("n7").name
    cluster.begin(Change(ChangeKind.DRAIN, node_id=cluster.id(newcomer)), ChangeRequest)
    assert cluster.release() == "ERR"
    cluster.meet(newcomer, OTHER)
    cluster.until(cluster.agree)
    if has_successor:
        cluster.replace_coordinator()
    cluster.repeat()
    assert not cluster.wanted().drained


def test_a_late_refusal_does_not_hide_the_next_coordinators_decision(cluster):
    cluster.begin(Change(ChangeKind.DRAIN, node_id=cluster.add("n7").core.me.node_id), ChangeReply)
    old = cluster.coordinator()
    cluster.meet("n7", OTHER)
    cluster.replace_coordinator()
    cluster.until(lambda: cluster.wanted().drained)
    cluster.core(ASKED).receive(cluster.now_ms, old.address, cluster.held[0])
    assert cluster.release() == "OK"


def test_release_1_0_cannot_repeat_a_request_under_a_newer_revision(cluster):
    cluster.begin(RESUME, ChangeRequest)
    cluster.repeat()
    assert cluster.ask(PAUSE) == "OK"
    cluster.repeat(revision=cluster.coordinator().core.autopilot.record.config.revision)
    assert cluster.wanted().is_paused


def test_a_repeated_change_counts_as_planned_while_its_step_runs(monkeypatch):
    monkeypatch.setattr(Participant, "receive", lambda *_: None)
    cluster = Cluster()
    cluster.add("n7")
    cluster.meet("n7", OTHER)
    cluster.until(cluster.agree)
    cluster.ask(scale(replicas=2))
    autopilot = cluster.coordinator().core.autopilot
    cluster.until(lambda: autopilot.record.step)
    step = autopilot.record.step
    cluster.ask(scale(replicas=2))
    cluster.run(1500)
    assert (autopilot.progress.revision, autopilot.record.step) == (autopilot.record.config.revision, step)


def test_many_requests_that_change_nothing_share_a_revision():
    cluster = Cluster()
    management = cluster.coordinator().core.management
    before = management.config.revision
    for _ in range(5):
        cluster.ask(scale(replicas=1))
    assert management.config.revision == before + 1
