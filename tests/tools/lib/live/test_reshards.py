"""Tests how successive polls tell a running reshard, such as that of redis-cli, from an interrupted one."""

from dataclasses import replace

import pytest

from starling.tools.lib.health.autopilot_status import MemberStatus
from starling.tools.lib.health.diagnosis import diagnose
from starling.tools.lib.health.reading import read_node
from starling.tools.lib.health.reports import Route, status_from_view
from starling.tools.lib.live.reshards import ReshardTracker
from starling.tools.lib.live.verdict import assemble
from tests.tools.lib.fake_cluster import HOST


@pytest.fixture
def poll(fake):
    """Returns a function that gives the routes from node 1, and the codes of the findings."""
    tracker = ReshardTracker()

    def at(now_s, **fields):
        answers = {(HOST, port): read_node(fake.client((HOST, port)), MemberStatus()) for port in fake.nodes}
        source = replace(answers[HOST, 1], fields={**answers[HOST, 1].fields, **fields})
        reshard = tracker.update(fake.client((HOST, 1)), source, now_s)
        answers[HOST, 1] = replace(source, reshard=reshard)
        found = diagnose(assemble(status_from_view(source.view), source.view, answers))
        return reshard and reshard.routes, {each.kind.code for each in found}

    return at


def move(fake, slot):
    """Hands over a slot, and opens the next."""
    source, target = fake.nodes[1], fake.nodes[2]
    source.slots.remove(slot)
    target.slots.add(slot)
    source.migrating, target.importing = {slot + 1: target.id}, {slot + 1: source.id}


def test_open_slots_are_an_error_unless_the_reshard_advances(fake, poll):
    poll(10)
    move(fake, 0)
    assert poll(11) == ([Route(fake.nodes[2].id, [1], 5, 1)], {"open-slots"})
    move(fake, 1)
    assert poll(12) == ([Route(fake.nodes[2].id, [2], 5, 2)], {"migration-running"})
    fake.nodes[1].keys[2].popitem()
    assert poll(18)[1] == {"open-slots"}, "an expired key is no progress"
    fake.nodes[1].keys[2].popitem()
    assert poll(19, migrate_cached_sockets="1")[1] == {"migration-running"}


def test_a_later_reshard_counts_from_zero(fake, poll):
    for slot in range(3):
        move(fake, slot)
        poll(10 + slot)
    fake.nodes[1].migrating = fake.nodes[2].importing = {}
    assert poll(20) == (None, set())
    move(fake, 3)
    assert poll(21)[0][0].moved == 1
