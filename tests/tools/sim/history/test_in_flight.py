"""Tests that histories find a reply or an ack that does not wait for the disk."""

from __future__ import annotations

from functools import partial

import pytest

from starling.cluster.engine import unsafe_writes
from starling.tools.sim.history.run import try_history
from starling.tools.sim.nodes.files import SimAppendFile
from tests.support.seeds import known_first

pytestmark = pytest.mark.slow

run = partial(try_history, kinds=frozenset(("in-flight", "uneven-disks", "power-cut")))


def use_shape(monkeypatch, shards, replicas):
    for name in ("_SHAPES", "_SMALL_SHAPES"):
        monkeypatch.setattr(f"starling.tools.sim.history.run.{name}", [(shards, replicas)])


def count_batches_as_stored_at_their_start(monkeypatch, *, on_replicas):
    store_soon = SimAppendFile.store_soon

    def store_early(file, *args):
        store_soon(file, *args)
        node = file._scheduler._machine.node
        if node.core.me.is_replica == on_replicas:
            node.server.stored.advance(
                node.server.aof_buffer.submitted_bytes, node.replication.applied_offset()
            )
            file._scheduler.call_soon(node.write_acks.disk_advanced)

    monkeypatch.setattr(SimAppendFile, "store_soon", store_early)


@pytest.mark.parametrize(("role", "shards"), [("primary", 1), ("replica", 3)])
def test_a_loss_is_found_when_a_node_acknowledges_before_its_fsync(monkeypatch, role, shards):
    use_shape(monkeypatch, shards, 1)
    with monkeypatch.context() as broken:
        count_batches_as_stored_at_their_start(broken, on_replicas=role == "replica")
        found = next(each for each in map(run, known_first(range(1, 101))) if each.appends.lost)
    outcome = run(found.seed)
    assert outcome.reason == ""
    assert outcome.hits[f"unstored write on a {role}"]


def test_a_read_of_an_unstored_write_is_found_although_no_acknowledged_write_is_lost(monkeypatch):
    use_shape(monkeypatch, 1, 0)  # Only the disk can lack a write.
    with monkeypatch.context() as broken:
        # Like FUNCTION LIST, these reads then wait for the write of no key.
        for name in ("get", "lrange"):
            broken.setitem(unsafe_writes._SCOPES, name, unsafe_writes._SCOPES["function|list"])
        found = next(each for each in map(run, known_first(range(1, 101))) if each.wrong)
    assert not found.appends.lost
    assert run(found.seed).reason == ""
