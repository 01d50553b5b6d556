"""Bad cluster bus frames must not crash any node or change its view of the cluster.

The frames are random, truncated, of another protocol version, from non-members, or replayed. The environment
variable STARLING_BUS_FRAMES sets how many are tried.
"""

from __future__ import annotations

import dataclasses
import os
from collections.abc import Callable

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from starling.cluster.core.admin_commands import AddSlots, DelSlots, FailoverCommand, Publish
from starling.cluster.core.effects import Address
from starling.protocol.gossip.codec import MalformedFrame, decode, encode
from starling.protocol.gossip.messages import Meet
from starling.tools.sim.cores.nodes import SimNode
from tests.cluster.core.recorded import formed
from tests.protocol.gossip.checksums import with_checksum
from tests.protocol.gossip.strategies import messages

pytestmark = pytest.mark.slow

FRAMES = int(os.environ.get("STARLING_BUS_FRAMES", "600"))
BATCH = 20
NON_MEMBER = Address("10.9.9.9", 17001)

BadFrame = Callable[["History"], tuple[str, Address, bytes]]
"""A function that returns the receiver's name, the source address and the bytes of a bad frame."""


class History:
    """A cluster that has been through failovers, a pause and a partition, and every frame that it sent."""

    def __init__(self) -> None:
        self.cluster = cluster = formed(3, 1, seed=3, node_timeout_ms=1000, loss=0.02)
        cluster.run_admin("n4", FailoverCommand(""))
        cluster.until(lambda: cluster.agree() and not cluster.core("n4").me.is_replica, 10_000)
        cluster.kill("n2")
        cluster.until(lambda: not cluster.core("n5").me.is_replica, 20_000)
        cluster.restart("n2")
        cluster.until(lambda: cluster.core("n2").me.is_replica, 20_000)
        cluster.stop("n3")
        cluster.run(900)
        cluster.resume("n3")
        cluster.split({"n1", "n6"}, {"n2", "n3", "n4", "n5"})
        cluster.run(3000)
        cluster.heal()
        cluster.run_admin("n3", DelSlots((16383,)))
        cluster.run_admin("n3", AddSlots((16383,)))
        for number in range(3):
            cluster.run_admin("n1", Publish(b"news", b"%d" % number, sharded=False))
            cluster.run_admin("n1", Publish(b"news", b"%d" % number, sharded=True))
        cluster.run(20_000)
        self.sent = [
            (target, cluster.nodes[source].address, encode(message))
            for _, source, target, message in cluster.sent
        ]
        self.nodes = list(cluster.nodes.values())
        self.before = [self._view(node) for node in self.nodes]
        self.hashes = self._hashes()

    def _view(self, node: SimNode) -> tuple[object, ...]:
        """Returns the roles, slots, epochs and cluster state that a node sees."""
        core = node.core
        lines = [line.split() for line in core.queries.nodes_text().splitlines()]
        # Leave out the ping-sent and pong-received times.
        return (sorted([*line[:4], *line[6:]] for line in lines), core.current_epoch, core.is_ok)

    def _hashes(self) -> list[int]:
        """Returns each node's hash of its cluster view, which changes even if only a record's version number
        does.
        """
        return [node.core.members.view_hash for node in self.nodes]

    def check(self, *, versions: bool = True) -> None:
        """Asserts that no node's view of the cluster has changed. With `versions`, the version numbers of the
        members' gossip records must be unchanged too.
        """
        assert [self._view(node) for node in self.nodes] == self.before
        if versions:
            assert self._hashes() == self.hashes
        assert self.cluster.agree()
        # Keep the log of sent messages from growing without bound.
        self.cluster.sent.clear()


@pytest.fixture(scope="module")
def history() -> History:
    found = History()
    assert found.cluster.agree()
    assert all(node.core.is_ok for node in found.cluster.nodes.values())
    kinds = {decode(frame).kind for _, _, frame in found.sent}
    assert kinds >= {
        "meet", "welcome", "ping", "pong", "rumor", "receipt", "ballots", "auth-req", "auth-ack",
        "view", "view-req", "mfstart", "mfoffset", "publish", "publish-ack", "publishshard",
    }  # fmt: skip
    return found


def _truncated(index: int, length: int) -> BadFrame:
    def make(history: History) -> tuple[str, Address, bytes]:
        target, source, frame = history.sent[index % len(history.sent)]
        return target, source, frame[: length % len(frame)]

    return make


def _flipped(index: int, at: int, bits: int) -> BadFrame:
    def make(history: History) -> tuple[str, Address, bytes]:
        target, source, frame = history.sent[index % len(history.sent)]
        at_ = at % len(frame)
        return target, source, frame[:at_] + bytes([frame[at_] ^ bits]) + frame[at_ + 1 :]

    return make


def _of_another_version(index: int, at: int, bits: int) -> BadFrame:
    """Returns a builder of a bad bus frame: a recorded frame with bits flipped in a header byte (magic,
    protocol version or key id), and a valid checksum.
    """

    def make(history: History) -> tuple[str, Address, bytes]:
        target, source, frame = history.sent[index % len(history.sent)]
        return target, source, with_checksum(frame[:at] + bytes([frame[at] ^ bits]) + frame[at + 1 :])

    return make


def _replayed(index: int) -> BadFrame:
    return lambda history: history.sent[index % len(history.sent)]


indexes = st.integers(0, 1 << 16)
bits = st.integers(1, 255)
malformed = st.one_of(
    st.binary(max_size=200).map(lambda data: lambda _: ("n1", NON_MEMBER, data)),
    st.builds(_truncated, indexes, indexes),
    st.builds(_flipped, indexes, indexes, bits),
    st.builds(_of_another_version, indexes, st.sampled_from([0, 1, 2, 4, 5]), bits),
)
replayed = st.builds(_replayed, indexes)
# Meet is excluded: as in Redis, any node that can reach the bus may join with it.
from_non_members = messages.filter(lambda message: not isinstance(message, Meet)).map(
    lambda message: lambda _: ("n1", NON_MEMBER, encode(dataclasses.replace(message, sender="f" * 40)))
)
kinds = (malformed, malformed, malformed, replayed, replayed, replayed, from_non_members)
frames = st.sampled_from(kinds).flatmap(lambda kind: st.tuples(st.just(kind is malformed), kind))
batches = st.lists(frames, min_size=BATCH, max_size=BATCH)


@settings(max_examples=max(1, FRAMES // BATCH), deadline=None)
@given(batch=batches, pause_ms=st.integers(0, 60))
def test_bad_frames_change_no_view_and_crash_no_node(
    history: History, batch: list[tuple[bool, BadFrame]], pause_ms: int
) -> None:
    for is_malformed, make_frame in batch:
        target, source, frame = make_frame(history)
        if is_malformed:
            with pytest.raises(MalformedFrame):
                decode(frame)
        else:
            history.cluster.receive(target, source, decode(frame))
    history.cluster.run(pause_ms)
    history.check()


def test_replaying_every_frame_changes_no_view(history: History) -> None:
    for index, (target, source, frame) in enumerate(history.sent):
        history.cluster.receive(target, source, decode(frame))
        if index % 100 == 0:
            history.cluster.run(5)
    history.cluster.run(3000)
    history.check()


def test_replaying_frames_to_the_wrong_nodes_only_raises_incarnations() -> None:
    """A node that receives a PFAIL or FAIL notice meant for another node refutes it. That raises its SWIM
    incarnation number and changes nothing else.
    """
    history = History()
    for index, (_, source, frame) in enumerate(history.sent):
        history.cluster.receive(f"n{index % 6 + 1}", source, decode(frame))
        if index % 100 == 0:
            history.cluster.run(5)
    history.cluster.run(3000)
    history.check(versions=False)
