"""Tests that Pub/Sub messages reach a node that was paused, and may be larger than a cluster bus packet."""

from __future__ import annotations

import random
from contextlib import contextmanager

import pytest

from starling.tools.lib.nodes.topology import cluster_info
from tests.e2e.cluster import RunningCluster
from tests.support.waiting import until

pytestmark = pytest.mark.e2e

CHANNEL = "{06S}news"
"""This channel hashes to slot 0, which the first node owns."""
TRANSPORTS = {"plain": {}, "secret": {"cluster-secret": "a-secret-of-16-characters"}, "tls": {"tls": True}}


@pytest.fixture(scope="module", params=TRANSPORTS)
def cluster(request, tmp_path_factory):
    options = {"cluster-node-timeout": "30000", **TRANSPORTS[request.param]}
    with RunningCluster(tmp_path_factory.mktemp("publish"), **options) as running:
        yield running


@pytest.fixture
def ports(cluster):
    """The ports of the primary that owns the channel's slot, and of its replica."""
    primary = next(each for each in cluster.primaries() if 0 in each.slots)
    return primary.address[1], cluster.replica_of(primary).address[1]


@contextmanager
def subscribed(cluster, port):
    """Subscribes to CHANNEL with SUBSCRIBE and SSUBSCRIBE. Yields a function that waits for `count` messages
    and returns their payloads, grouped by type (`message` or `smessage`).
    """
    with cluster.redis_to(port) as client, client.pubsub() as subscriber:

        def receive(count):
            found = {}
            for _ in range(count):
                message = subscriber.get_message(timeout=30)
                assert message is not None, {kind: len(each) for kind, each in found.items()}
                found.setdefault(message["type"], []).append(message["data"])
            return found

        subscriber.subscribe(CHANNEL)
        subscriber.ssubscribe(CHANNEL)
        receive(2)
        yield receive


def publish(cluster, port, messages):
    for message in messages:
        for command in ("PUBLISH", "SPUBLISH"):
            cluster.client(port).call(command, CHANNEL, message)


def counter(cluster, port, name):
    return int(cluster_info(cluster.client(port)).get(name, 0))


@pytest.mark.ci_cases(1)
def test_a_paused_node_gets_every_message(cluster, ports):
    source, target = ports
    messages = [(b"%d" % number).ljust(100_000) for number in range(100)]
    with subscribed(cluster, target) as receive:
        with cluster.paused(target):
            publish(cluster, source, messages)
            # Four retransmissions take longer than the timeout that closes a stalled link.
            due = counter(cluster, source, "cluster_stats_messages_publish_sent") + 4
            until(
                "retransmissions",
                lambda: counter(cluster, source, "cluster_stats_messages_publish_sent") >= due,
            )
        assert receive(200) == {"message": messages, "smessage": messages}
    assert counter(cluster, source, "cluster_stats_publish_dropped") == 0


@pytest.mark.portable
def test_a_message_of_9_mb_reaches_other_nodes(cluster, ports):
    source, target = ports
    messages = [random.Random(1).randbytes(9_000_000), b"after"]
    with subscribed(cluster, target) as receive:
        publish(cluster, source, messages)
        assert receive(4) == {"message": messages, "smessage": messages}


def test_exceeding_the_sendbuf_limit_is_counted(cluster, ports):
    source, target = ports
    cluster.client(source).call("CONFIG", "SET", "cluster-link-sendbuf-limit", "1mb")
    try:
        with cluster.paused(target):
            publish(cluster, source, [bytes(100_000)] * 30)
    finally:
        cluster.client(source).call("CONFIG", "SET", "cluster-link-sendbuf-limit", "0")
    for name in ("stats_publish_dropped", "stats_frames_dropped"):
        assert counter(cluster, source, f"cluster_{name}") > 0
    assert counter(cluster, source, "total_cluster_links_buffer_limit_exceeded") > 0
