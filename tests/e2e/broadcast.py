"""Publishes on several nodes at once and checks what a subscriber on each node receives."""

from __future__ import annotations

import threading
import time
from dataclasses import dataclass, field

from starling.tools.lib.errors import WaitTimeoutError
from tests.e2e.cluster import RunningCluster
from tests.support.waiting import until

CHANNEL = "broadcast"
FRAMES_SENT = "cluster_stats_messages_publish_sent"
PUBLISHERS = 3
BATCH = 20
"""The number of PUBLISH commands in one pipeline."""


@dataclass
class BroadcastResult:
    """The result of publishing messages to subscribers on all nodes. `faults` lists the subscribers that
    missed, repeated or reordered a message.
    """

    messages: int
    faults: list[str] = field(default_factory=list)
    took_s: float = 0.0
    frames_a_node: float = 0.0
    """The average number of cluster bus packets that it took to deliver one published message to one node."""


class Subscriber(threading.Thread):
    """A subscriber on one node. It stops after `count` messages, or when none arrives for 20 seconds."""

    def __init__(self, cluster: RunningCluster, port: int, count: int) -> None:
        super().__init__()
        self.port = port
        self.received: dict[str, list[int]] = {}
        self._count = count
        # Keep a reference, or redis-py would close the connection and resubscribe on a new one.
        self._client = cluster.redis_to(port, socket_timeout=30)
        self._pubsub = self._client.pubsub(ignore_subscribe_messages=True)
        self._pubsub.subscribe(CHANNEL)
        assert self._pubsub.get_message(timeout=10) is None

    def run(self) -> None:
        for _ in range(self._count):
            try:
                message = until("a message", lambda: self._pubsub.get_message(timeout=1), 20)
            except WaitTimeoutError:
                return
            publisher, number = message["data"].decode().split(":")
            self.received.setdefault(publisher, []).append(int(number))

    def extra_messages(self) -> int:
        """Returns how many unexpected extra messages arrive, and closes the connection."""
        found = 0
        while self._pubsub.get_message(timeout=0.2) is not None:
            found += 1
        self._pubsub.close()
        self._client.close()
        return found


def broadcast(cluster: RunningCluster, messages: int) -> BroadcastResult:
    """Publishes `messages` in total from several nodes at once, with a subscriber on every node."""
    ports = cluster.ports
    share = messages // PUBLISHERS
    found = BroadcastResult(share * PUBLISHERS)
    subscribers = [Subscriber(cluster, port, found.messages) for port in ports]
    frames = -cluster.total(FRAMES_SENT)
    started_s = time.monotonic()
    publishers = [
        threading.Thread(target=_publish, args=(cluster, port, share)) for port in ports[-PUBLISHERS:]
    ]
    for thread in [*subscribers, *publishers]:
        thread.start()
    for thread in [*publishers, *subscribers]:
        thread.join()
    found.took_s = time.monotonic() - started_s
    frames += cluster.total(FRAMES_SENT)
    found.frames_a_node = frames / (found.messages * (len(ports) - 1))
    expected = {str(port): list(range(share)) for port in ports[-PUBLISHERS:]}
    for subscriber in subscribers:
        extra_messages = subscriber.extra_messages()
        if subscriber.received != expected or extra_messages:
            counts = {publisher: len(numbers) for publisher, numbers in subscriber.received.items()}
            found.faults.append(f"port {subscriber.port} received {counts} and {extra_messages} more")
    return found


def _publish(cluster: RunningCluster, port: int, count: int) -> None:
    with cluster.redis_to(port) as client:
        for first in range(0, count, BATCH):
            with client.pipeline(transaction=False) as pipe:
                for number in range(first, min(first + BATCH, count)):
                    pipe.publish(CHANNEL, f"{port}:{number}")
                pipe.execute()
