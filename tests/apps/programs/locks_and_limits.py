"""Exercises redis-py's locks, pipelines and Pub/Sub, and the rate limiters of the `limits` package.

Arguments: the port, and `node` or `cluster`.
"""

import sys
import threading

import redis
from limits import parse, storage, strategies

port, kind = int(sys.argv[1]), sys.argv[2]
client = redis.RedisCluster("127.0.0.1", port) if kind == "cluster" else redis.Redis(port=port)


def lock() -> None:
    lock = client.lock("lock", timeout=5)
    assert lock.acquire()
    assert not client.lock("lock", timeout=5).acquire(blocking=False)
    assert lock.extend(5)
    assert lock.reacquire()
    lock.release()
    assert not lock.locked()


def count_under_locks() -> None:
    """Threads increment a counter with GET and SET, which would lose updates if the lock did not work."""

    def count() -> None:
        for _ in range(5):
            with client.lock("counting", timeout=10, sleep=0.001):
                client.set("count", int(client.get("count") or 0) + 1)

    threads = [threading.Thread(target=count) for _ in range(4)]
    for each in threads:
        each.start()
    for each in threads:
        each.join()
    assert client.get("count") == b"20"


def pipelines_and_channels() -> None:
    pipeline = client.pipeline(transaction=False)
    for number in range(200):
        pipeline.set(f"key:{number}", number).incr(f"key:{number}")
    assert pipeline.execute() == [reply for number in range(200) for reply in (True, number + 1)]

    subscriber = client.pubsub()
    subscriber.subscribe("news")
    subscriber.psubscribe("n?ws")
    assert [subscriber.get_message(timeout=60)["type"] for _ in range(2)] == ["subscribe", "psubscribe"]
    client.publish("news", "first")
    for way in ("message", "pmessage"):
        message = subscriber.get_message(timeout=60)
        assert (message["type"], message["data"]) == (way, b"first")


def limit_rates() -> None:
    scheme = "redis+cluster" if kind == "cluster" else "redis"
    limits = storage.storage_from_string(f"{scheme}://127.0.0.1:{port}")
    for strategy in (
        strategies.FixedWindowRateLimiter,
        strategies.MovingWindowRateLimiter,
        strategies.SlidingWindowCounterRateLimiter,
    ):
        limiter, rate = strategy(limits), parse("3/minute")
        assert [limiter.hit(rate, strategy.__name__) for _ in range(5)] == [True, True, True, False, False]
        assert limiter.get_window_stats(rate, strategy.__name__).remaining == 0
        limiter.clear(rate, strategy.__name__)
        assert limiter.test(rate, strategy.__name__)


lock()
count_under_locks()
pipelines_and_channels()
limit_rates()
