"""Restarts all nodes in turn under a job queue, locks and Pub/Sub, which enter through every node.

`pytest -s` shows the longest wait of a request whose entry node was running.
"""

import math
import time
from collections import Counter
from contextlib import ExitStack, suppress
from functools import partial
from itertools import count

import pytest
import redis
from redis.backoff import NoBackoff
from redis.exceptions import LockNotOwnedError
from redis.retry import Retry

from starling.tools.lib.local.cluster import HOST
from starling.tools.lib.local.ports import free_port
from tests.e2e.managed import SeededCluster
from tests.e2e.unsharded import UnshardedCluster
from tests.support.waiting import repeating, until

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(900)]

QUEUES = ("{a}jobs", "{b}jobs", "{c}jobs")
"""Each is on another of three shards."""
PAUSE_S = 0.02
TIMEOUT_S = 60


class Application:
    """The clients of one entry node. They retry there until it is back."""

    def __init__(self, port):
        self.port, self.up_since_s, self.is_ending = port, 0.0, False
        self.pushed, self.popped, self.published = set(), [], set()
        self.subscriptions = []
        """The messages of each of the subscriber's connections."""
        self.longest_wait, self.errors, self.steps = (0.0, ""), Counter(), Counter()
        self._client = redis.Redis(HOST, port, socket_timeout=TIMEOUT_S, retry=Retry(NoBackoff(), 0))
        self._numbers, self._subscriber = count(), None

    def start(self, stack):
        stack.enter_context(self._client)
        for step in (self._listen, *(partial(self._work, queue) for queue in QUEUES)):
            stack.enter_context(repeating(step))
        stack.enter_context(repeating(self._lock, 5 * PAUSE_S))
        stack.callback(setattr, self, "is_ending", True)

    def _retried(self, what, request):
        """Returns the result, and whether an earlier attempt may have been applied too."""
        began_s, is_retry = time.monotonic(), False
        while True:
            try:
                result = request()
                break
            except (redis.ConnectionError, redis.ResponseError) as error:
                if self.is_ending or time.monotonic() - began_s > TIMEOUT_S:
                    raise
                if self.up_since_s < began_s:
                    self.errors[f"{what}: {str(error)[:40]}"] += 1
                is_retry = True
                time.sleep(5 * PAUSE_S)
        self.longest_wait = max(self.longest_wait, (time.monotonic() - max(began_s, self.up_since_s), what))
        self.steps[what] += 1
        return result, is_retry

    def produce(self):
        number = next(self._numbers)
        jobs = [b"%d %d %d" % (self.port, number, index) for index in range(4)]
        self._retried("RPUSH", partial(self._client.rpush, QUEUES[number % 3], *jobs))
        self.pushed.update(jobs)
        _, is_retry = self._retried("PUBLISH", partial(self._client.publish, f"news:{self.port}", number))
        if not is_retry:
            self.published.add(number)

    def _work(self, queue):
        found, _ = self._retried("BLPOP", partial(self._client.blpop, queue, 0.2))
        if found:
            self.popped.append(found[1])

    def _lock(self):
        """redis-py releases a lock with EVALSHA. It loads the script only if needed, which is forced here."""
        lock = self._client.lock(f"lock:{self.port}:{next(self._numbers)}", 10 * TIMEOUT_S, blocking=False)

        def release():
            with suppress(LockNotOwnedError):
                lock.do_release("mine")
                return True
            return False

        assert any(self._retried("acquire", partial(lock.acquire, token="mine")))
        assert not self._retried("acquire", partial(lock.acquire, token="another"))[0]
        self._retried("SCRIPT LOAD", partial(self._client.script_load, lock.LUA_RELEASE_SCRIPT))
        assert any(self._retried("release", release))

    def _subscribe(self):
        subscriber = redis.Connection(host=HOST, port=self.port, protocol=2, socket_timeout=TIMEOUT_S)
        subscriber.send_command("PSUBSCRIBE", "news:*")
        subscriber.read_response()
        return subscriber

    def _listen(self):
        """Uses a bare connection, because redis-py's PubSub would hide a reconnect."""
        if self._subscriber is None:
            self._subscriber, _ = self._retried("PSUBSCRIBE", self._subscribe)
            self.subscriptions.append([])
        try:
            if self._subscriber.can_read(0.2):
                *_, channel, number = self._subscriber.read_response()
                self.subscriptions[-1].append((int(channel.removeprefix(b"news:")), int(number)))
                self.steps["message"] += 1
        except redis.ConnectionError:
            self._subscriber = None

    def missed_from(self, publisher):
        """Returns the messages that are missing between two that arrived on one connection."""
        missed = set()
        for messages in self.subscriptions:
            if numbers := {number for port, number in messages if port == publisher.port}:
                missed |= publisher.published.intersection(range(min(numbers), max(numbers))) - numbers
        return missed


def wait_for_progress(applications):
    running = [each for each in applications if each.up_since_s < math.inf]
    more = Counter(dict.fromkeys(("RPUSH", "BLPOP", "release", "message"), 3))
    goals = {each: each.steps.copy() + more for each in running}
    until("all clients", lambda: all(each.steps.copy() >= goals[each] for each in running), TIMEOUT_S)


class OneAddressCluster(SeededCluster):
    """With one replica per shard, write acks would refuse writes during each restart."""

    def __init__(self, folder, **options):
        options |= {"cluster-write-acks": "0", "cluster-node-timeout": "15000", "protected-mode": "no"}
        super().__init__(folder, 6, tls=False, **options)
        self.standalone_ports = {port: free_port() for port in self.ports}
        for port, standalone_port in self.standalone_ports.items():
            self.node_dir(port).add_config(f"standalone-port {standalone_port}")

    def wait_for_roles(self):
        self.wait_for_shape(3, 0)
        self.wait_until_ok(TIMEOUT_S)


def restart_in_turn(cluster, ports, applications):
    wait_for_progress(applications.values())
    for port in ports:
        applications[port].up_since_s = math.inf
        cluster.terminate(port)
        wait_for_progress(applications.values())  # A quick return would hide a wait for the stopped node.
        cluster.restart(port)
        cluster.wait_for_roles()
        applications[port].up_since_s = time.monotonic()
    wait_for_progress(applications.values())


@pytest.mark.parametrize("extent", ["one-pair", pytest.param("all-twice", marks=pytest.mark.release)])
@pytest.mark.parametrize("shape", [UnshardedCluster, OneAddressCluster])
def test_no_job_lock_or_message_is_lost(tmp_path, shape, extent):
    # Writes wait a quarter of this timeout for a stopped replica, so the bound needs its default value.
    options = {} if extent == "one-pair" else {"cluster-write-acks-timeout-ms": "1000"}
    with shape(tmp_path, **options) as cluster, ExitStack() as consumers:
        cluster.wait_for_roles()
        primary = cluster.primaries()[0]
        pair = [cluster.replica_of(primary).address[1], primary.address[1]]
        ports = pair if extent == "one-pair" else [*cluster.ports] * 2
        by_port = {port: Application(cluster.standalone_ports[port]) for port in {*ports}}
        applications = by_port.values()
        with ExitStack() as producers:
            for each in applications:
                each.start(consumers)
                producers.enter_context(repeating(each.produce, PAUSE_S))
            restart_in_turn(cluster, ports, by_port)
        with redis.Redis(HOST, by_port[ports[0]].port) as client:
            until("the queues to empty", lambda: not client.exists(*QUEUES))
    pushed = {job for each in applications for job in each.pushed}
    lost = pushed.difference(*(each.popped for each in applications))
    wait_s, what = max(each.longest_wait for each in applications)
    print(
        f"{len(ports)} restarts, {len(lost)} of {len(pushed)} jobs lost, longest wait {wait_s:.2f} s ({what})"
    )
    print("Retried:", dict(sum((each.errors for each in applications), Counter())))
    assert not lost
    missed = {(one.port, two.port): one.missed_from(two) for one in applications for two in applications}
    assert not any(missed.values()), missed
    assert extent == "one-pair" or wait_s <= 2
