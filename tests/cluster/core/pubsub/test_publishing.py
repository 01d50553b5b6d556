"""A published message reaches every other node (or, for SPUBLISH, the shard) once and in order."""

from __future__ import annotations

import random
from collections import Counter
from dataclasses import replace

import pytest

from starling.cluster.core.admin_commands import Publish, Replicate
from starling.cluster.core.core import Core
from starling.cluster.core.effects import Address, Deliver, Effect
from starling.cluster.core.nodes_format import saved_text
from starling.cluster.core.pubsub import publishing
from starling.cluster.core.pubsub.inbox import HELD_BYTES_MIN
from starling.cluster.core.pubsub.outbox import PUBLICATION_OVERHEAD_BYTES, memory_bytes
from starling.protocol.gossip import messages as bus
from starling.protocol.gossip.codec import FRAME_BYTES_MAX
from tests.cluster.core.recorded import RecordedCluster
from tests.cluster.core.single_core import add_member, deliver, execute, make_core, node_id, sent, tick


class PubSubCluster(RecordedCluster):
    """A formed cluster that records the messages delivered on each node.

    `lost` is the share of Pub/Sub frames that are dropped, which imitates TCP links that keep breaking.
    """

    def __init__(self, primaries: int, replicas: int = 0, *, seed: int = 1, lost: float = 0.0) -> None:
        super().__init__(seed, node_timeout_ms=15_000)
        self.delivered: dict[str, list[bytes]] = {}
        self.on_deliver = lambda node, effect: self.delivered.setdefault(node.name, []).append(effect.message)
        rng, kinds = random.Random(seed), bus.Published | bus.PublishAck
        self.drops = lambda _, message: isinstance(message, kinds) and rng.random() < lost
        self.load(primaries * (1 + replicas), primaries)
        # The nodes' clocks start up to a second ahead, so run past that.
        self.run(1000)

    def publish(self, name: str, *texts: bytes, sharded: bool = False) -> None:
        """Publishes the messages on one node, all in the same loop iteration."""
        core = self.core(name)
        for text in texts:
            core.execute(self.now_ms, Publish(b"news", text, sharded))
        self._after_input(self.nodes[name])

    def lists(self, but: str) -> list[list[bytes]]:
        """Returns the delivered messages of each running node, except the node named `but`."""
        return [self.delivered.get(node.name, []) for node in self.running() if node.name != but]


def published(core: Core, message: bytes = b"hi", *, sharded: bool) -> list[Address]:
    """Publishes a message on the node under test, and returns the bus addresses that the node sends it to."""
    found = sent(execute(core, Publish(b"news", message, sharded)), bus.Published)
    assert all(each.reliable for each in found)
    return [each.to for each in found]


def frame_from_member(
    number: int, texts: list[bytes], *, first: int = 1, life: int = 1, origin: int = 1, until: str = ""
) -> bus.Published:
    """Builds a Pub/Sub bus frame from member 1, with the frame number `number` and these messages."""
    items = tuple(bus.Publication(b"news", text) for text in texts)
    return bus.Published(node_id(1), 1, node_id(origin), life, first, items, number, until)


def texts(effects: list[Effect]) -> list[bytes]:
    return [effect.message for effect in effects if isinstance(effect, Deliver)]


def test_publish_goes_to_all_members_and_spublish_to_the_shard() -> None:
    core = make_core()
    primary, replica = add_member(core, 1), add_member(core, 2, of=1)
    assert sorted(published(core, sharded=False), key=str) == sorted([primary, replica], key=str)
    assert published(core, sharded=True) == []
    execute(core, Replicate(node_id(1), 0))
    assert sorted(published(core, sharded=True), key=str) == sorted([primary, replica], key=str)


def test_messages_from_members_are_delivered_and_those_from_non_members_are_not() -> None:
    core = make_core(members=1)
    assert texts(deliver(core, 1, frame_from_member(1, [b"b"]))) == [b"b"]
    assert not deliver(core, 9, replace(frame_from_member(2, [b"b"]), sender=node_id(9)))
    # Messages from an unknown publisher, or with an implausibly large process run number (`life`), are
    # dropped too.
    assert not texts(deliver(core, 1, frame_from_member(2, [b"b"], origin=9)))
    assert not texts(deliver(core, 1, frame_from_member(3, [b"b"], life=bus.COUNTER_MAX + 1)))


def test_every_node_gets_a_message_once_at_one_frame_per_node() -> None:
    for count in (2, 6, 40):
        pubsub = PubSubCluster(count)
        for number in range(5):
            pubsub.publish("n2", b"%d" % number)
            pubsub.run(300)
        assert pubsub.lists("n2") == [[b"0", b"1", b"2", b"3", b"4"]] * (count - 1)
        assert pubsub.traffic.messages["publish"] == 5 * (count - 1)
        assert pubsub.traffic.messages["publish-ack"] == 5 * (count - 1)
        assert "n2" not in pubsub.delivered


def test_messages_of_one_loop_iteration_share_a_frame() -> None:
    pubsub = PubSubCluster(10)
    messages = [b"%d" % number for number in range(100)]
    pubsub.publish("n1", *messages)
    pubsub.run(300)
    assert pubsub.lists("n1") == [messages] * 9
    assert pubsub.traffic.messages["publish"] == 9


@pytest.mark.slow
def test_publishers_of_a_large_cluster_share_their_links() -> None:
    pubsub = PubSubCluster(50)
    for name in pubsub.nodes:
        pubsub.publish(name, b"x")
    pubsub.run(300)
    links = {(source, target) for _, source, target, message in pubsub.sent if message.kind == "publish"}
    assert max(Counter(source for source, _ in links).values()) <= 20


@pytest.mark.slow
def test_breaking_links_neither_lose_nor_reorder_messages() -> None:
    for seed in range(5):
        pubsub = PubSubCluster(12, seed=seed, lost=0.05)
        messages = [b"%d" % number for number in range(60)]
        for text in messages:
            pubsub.publish("n3", text)
            pubsub.run(50)
        pubsub.run(8_000)
        assert pubsub.lists("n3") == [messages] * 11


def test_members_behind_a_dead_forwarder_still_get_the_message() -> None:
    pubsub = PubSubCluster(12)
    pubsub.publish("n1", b"0")
    pubsub.run(300)
    pubsub.kill(next_on_the_ring(pubsub, "n1"))
    pubsub.publish("n1", b"1")
    pubsub.run(100)
    pubsub.publish("n1", b"2")
    pubsub.run(3000)
    assert pubsub.lists("n1") == [[b"0", b"1", b"2"]] * 10
    # Later messages bypass the dead forwarder at once.
    pubsub.publish("n1", b"3")
    pubsub.run(20)
    assert pubsub.lists("n1") == [[b"0", b"1", b"2", b"3"]] * 10


def test_messages_of_a_restarted_publisher_are_delivered() -> None:
    pubsub = PubSubCluster(3)
    pubsub.publish("n1", b"0", b"1")
    pubsub.run(300)
    pubsub.kill("n1")
    core = pubsub.core("n1")
    core.members.saved_incarnation = core.me.incarnation
    pubsub.nodes["n1"].disk = saved_text(core.state)
    pubsub.restart("n1")
    pubsub.run(300)
    pubsub.publish("n1", b"2")
    pubsub.run(300)
    assert pubsub.lists("n1") == [[b"0", b"1", b"2"]] * 2


def test_messages_from_before_a_publishers_restart_are_dropped() -> None:
    core = make_core(members=1)
    assert texts(deliver(core, 1, frame_from_member(1, [b"a"], first=1, life=1))) == [b"a"]
    assert texts(deliver(core, 1, frame_from_member(2, [b"b"], first=1, life=2))) == [b"b"]
    assert texts(deliver(core, 1, frame_from_member(3, [b"c"], first=2, life=1))) == []
    assert texts(deliver(core, 1, frame_from_member(4, [b"d"], first=2, life=2))) == [b"d"]


def test_out_of_order_messages_are_held_and_duplicates_are_dropped() -> None:
    core = make_core(members=1)
    assert texts(deliver(core, 1, frame_from_member(1, [b"1"]))) == [b"1"]
    assert texts(deliver(core, 1, frame_from_member(2, [b"3", b"4"], first=3))) == []
    assert texts(deliver(core, 1, frame_from_member(2, [b"3", b"4"], first=3))) == []
    assert texts(deliver(core, 1, frame_from_member(3, [b"1", b"2"], first=1))) == [b"2", b"3", b"4"]
    assert core.stats.duplicates == 3


def test_the_first_message_may_arrive_after_the_second() -> None:
    core = make_core(members=1)
    assert texts(deliver(core, 1, frame_from_member(2, [b"2"], first=2))) == []
    assert texts(deliver(core, 1, frame_from_member(1, [b"1"], first=1))) == [b"1", b"2"]


def test_a_gap_is_skipped_after_the_node_timeout() -> None:
    core = make_core(node_timeout_ms=5000, members=1)
    deliver(core, 1, frame_from_member(1, [b"1"]))
    deliver(core, 1, frame_from_member(2, [b"3"], first=3))
    deliver(core, 1, frame_from_member(3, [b"5"], first=5))
    for delay_ms, delivered in (
        (core.settings.node_timeout_ms - 1, []),
        (1, [b"3"]),
        (core.settings.node_timeout_ms, [b"5"]),
    ):
        assert texts(tick(core, delay_ms)) == delivered
    assert texts(deliver(core, 1, frame_from_member(4, [b"4"], first=4))) == []
    assert core.stats.publish_gaps == 2


def test_held_bytes_are_bounded() -> None:
    core = make_core(link_sendbuf_limit=1 << 20, members=1)
    deliver(core, 1, frame_from_member(1, [b""]))
    half = bytes(HELD_BYTES_MIN // 2)
    assert texts(deliver(core, 1, frame_from_member(2, [half], first=3))) == []
    assert texts(deliver(core, 1, frame_from_member(3, [half], first=5))) == [half]


@pytest.mark.slow
def test_held_empty_messages_are_bounded_too() -> None:
    core = make_core(link_sendbuf_limit=1 << 20, members=1)
    deliver(core, 1, frame_from_member(1, [b""]))
    batch = [b""] * 4096
    effects: list[Effect] = []
    for batch_number in range(40):
        effects += deliver(
            core, 1, frame_from_member(2 + batch_number, batch, first=3 + batch_number * len(batch))
        )
    assert 40 * len(batch) - len(texts(effects)) <= HELD_BYTES_MIN // PUBLICATION_OVERHEAD_BYTES


def test_an_ack_covers_one_range_of_consecutive_frames() -> None:
    core = make_core(members=1)
    runs = []
    for number in (5, 6, 9, 10):
        deliver(core, 1, frame_from_member(number, [b"x"], first=number))
        runs += [send.message for send in sent(tick(core, publishing.ACK_DELAY_MS), bus.PublishAck)]
    assert [(run.first, run.last) for run in runs if isinstance(run, bus.PublishAck)] == [
        (5, 5), (5, 6), (9, 9), (9, 10),
    ]  # fmt: skip


def test_a_duplicate_frame_is_forwarded_once_even_after_later_frames() -> None:
    core = make_core(members=4)
    around = core.members.ids
    until = around[around.index(core.me.node_id) - 1]
    for number, is_first in ((1, True), (1, False), (2, True), (1, False)):
        effects = deliver(core, 1, frame_from_member(number, [b"x"], first=number, until=until))
        assert bool(sent(effects, bus.Published)) is is_first
        assert texts(effects) == ([b"x"] if is_first else [])


def test_duplicates_of_held_messages_do_not_count_toward_the_limit() -> None:
    core = make_core(link_sendbuf_limit=1 << 20, members=1)
    deliver(core, 1, frame_from_member(1, [b"1"]))
    for number in (2, 3, 4):
        deliver(core, 1, frame_from_member(number, [b"3"], first=3))
    assert core.stats.duplicates == 2
    half = bytes(HELD_BYTES_MIN // 2)
    for number in (5, 6, 7):
        assert texts(deliver(core, 1, frame_from_member(number, [half], first=4))) == []


def numbered(count, size):
    return [(b"%d:" % number).ljust(size, b"x") for number in range(count)]


def next_on_the_ring(pubsub, name):
    """Returns the name of the node with the next higher id, wrapping around. In a large cluster it is the
    first node that forwards the messages published on `name`.
    """
    ring = sorted(pubsub.nodes, key=pubsub.id)
    return ring[(ring.index(name) + 1) % len(ring)]


def pause(pubsub, name):
    """Pauses a node and returns a function that resumes it.

    Messages sent to it meanwhile are lost, as when its socket buffer is full and the link times out.
    """
    pubsub.stop(name)
    return lambda: (pubsub.nodes[name].held.clear(), pubsub.resume(name))


@pytest.mark.parametrize(("primaries", "sharded"), [(3, False), (8, False), (3, True)])
@pytest.mark.slow
def test_a_node_that_was_paused_gets_every_message(primaries, sharded):
    pubsub = PubSubCluster(primaries, 1)
    paused = "n4" if sharded else next_on_the_ring(pubsub, "n1")
    resume = pause(pubsub, paused)
    messages = numbered(100, 100_000)
    for text in messages:
        pubsub.publish("n1", text, sharded=sharded)
        pubsub.run(50)
    assert sharded or pubsub.lists("n1") == [messages] * (2 * primaries - 2)
    resume()
    pubsub.run(4000)
    assert pubsub.delivered == {
        name: messages for name in ([paused] if sharded else pubsub.nodes) if name != "n1"
    }
    assert pubsub.core("n1").stats.publish_dropped == 0


def test_a_forwarder_that_is_paused_after_it_acknowledged_loses_nothing():
    pubsub = PubSubCluster(16)
    forwarder = next_on_the_ring(pubsub, "n1")
    pubsub.publish("n1", b"0")
    pubsub.run(100)
    for name in pubsub.nodes.keys() - {"n1"}:
        pubsub.cut(forwarder, name)
    pubsub.publish("n1", b"1")
    pubsub.run(100)
    resume = pause(pubsub, forwarder)
    pubsub.heal()
    pubsub.publish("n1", b"2")
    pubsub.run(6000)
    resume()
    pubsub.run(4000)
    assert pubsub.lists("n1") == [[b"0", b"1", b"2"]] * 15


@pytest.mark.parametrize(("primaries", "sharded"), [(1, False), (6, False), (1, True)])
@pytest.mark.slow
def test_a_message_larger_than_a_frame_arrives_in_order(primaries, sharded):
    pubsub = PubSubCluster(primaries, 1, lost=0.1)
    messages = [b"before", random.Random(1).randbytes(FRAME_BYTES_MAX + 12345), b"after"]
    pubsub.publish("n1", *messages, sharded=sharded)
    pubsub.run(10_000)
    assert pubsub.lists("n1") == [messages] * (2 * primaries - 1)


def test_a_channel_name_may_be_larger_than_a_frame_too():
    core, other = make_core(), make_core(seed=8)
    add_member(core, 1)
    add_member(other, 1)
    channel = random.Random(1).randbytes(FRAME_BYTES_MAX + 1)
    core.execute(core.now_ms, Publish(channel, b"short", sharded=False))
    delivered = []
    while sends := sent(core.take_effects(), bus.Published):
        for send in sends:
            forwarded = replace(send.message, sender=node_id(1), origin=node_id(1), until=other.me.node_id)
            delivered += [each for each in deliver(other, 1, forwarded) if isinstance(each, Deliver)]
        ack = bus.PublishAck(node_id(1), 0, sends[0].message.number, sends[-1].message.number)
        core.receive(core.now_ms, sends[0].to, ack)
    assert delivered == [Deliver(channel, b"short", False)]


@pytest.mark.parametrize("nodes", [3, 12])
@pytest.mark.slow
def test_the_sendbuf_limit_bounds_the_backlog_and_drops_are_counted(nodes):
    pubsub = PubSubCluster(nodes)
    core, paused = pubsub.core("n1"), next_on_the_ring(pubsub, "n1")
    limit = core.settings.link_sendbuf_limit = 1 << 20
    pubsub.publish("n1", b"first")
    pubsub.run(100)
    resume = pause(pubsub, paused)
    messages = numbered(90, 100_000)
    for text in messages:
        pubsub.publish("n1", text)
        pubsub.run(50)
        outbox = core._components.publishing._receivers[pubsub.id(paused)].outbox
        assert sum(frame.size for frame in outbox.frames()) <= 2 * limit + 101_000
    resume()
    pubsub.run(3000)
    dropped = core.stats.publish_dropped
    assert 0 < core.stats.sendbuf_overflows < dropped < len(messages)
    assert pubsub.delivered.pop(paused) == [b"first", *messages[dropped:]]
    assert pubsub.core(paused).stats.publish_gaps == 1
    assert list(pubsub.delivered.values()) == [[b"first", *messages]] * (nodes - 2)


def test_messages_for_a_failed_node_are_counted_and_do_not_delay_it_after_its_return():
    pubsub = PubSubCluster(3)
    core = pubsub.core("n1")
    pubsub.publish("n1", b"0")
    pubsub.run(100)
    resume = pause(pubsub, "n2")
    pubsub.publish("n1", b"1", b"2")
    pubsub.until(lambda: core.stats.publish_dropped == 2, 25_000)
    pubsub.publish("n1", b"3")
    resume()
    pubsub.until(lambda: not core.peers[pubsub.id("n2")].fail_holds(), 5000)
    pubsub.publish("n1", b"4")
    pubsub.run(10)
    assert (pubsub.delivered["n2"], core.stats.publish_dropped) == ([b"0", b"4"], 3)


def test_a_member_whose_capabilities_are_unknown_gets_acknowledged_batches():
    core = make_core(members=1)
    core.peers[node_id(1)].capabilities = None
    core.execute(core.now_ms, Replicate(node_id(1), 0))
    core.execute(core.now_ms, Publish(b"news", b"text", True))
    (send,) = sent(core.take_effects(), bus.Published)
    assert type(send.message) is bus.ShardBatch


@pytest.mark.parametrize(("text", "measured_bytes"), [(b"1", 104), (b"hello world", 152)])
def test_the_memory_of_a_small_message_is_not_overestimated(text, measured_bytes):
    assert memory_bytes(bus.Publication(b"news", text)) == measured_bytes
