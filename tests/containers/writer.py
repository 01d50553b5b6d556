"""A redis-py application that runs in a pod and keeps writing new keys: `writer.py HOST PORT CLIENT_CLASS`.

For each line on its standard input, it waits until writes to all shards succeed, reads back every key whose
write was acknowledged, and prints the result as JSON. A line that is not empty is its new password.
"""

import itertools
import json
import os
import sys
import threading
import time

import redis
from redis.backoff import NoBackoff
from redis.exceptions import RedisClusterException
from redis.retry import Retry

STREAK = 40
"""This many consecutive keys cover every shard."""
ERRORS = (redis.RedisError, RedisClusterException)


def connect() -> redis.RedisCluster | redis.Redis:
    host, port, client_class = sys.argv[1:]
    options = {"socket_timeout": 5, "socket_connect_timeout": 1, "retry": Retry(NoBackoff(), 0)}
    return getattr(redis, client_class)(host, int(port), password=os.environ["REDISCLI_AUTH"], **options)


class Writer:
    def __init__(self) -> None:
        self.acknowledged: list[int] = []
        self.failed = self.streak = 0

    def run(self) -> None:
        cluster = None
        for number in itertools.count():
            try:
                # New connections show whether the password is still valid.
                cluster = cluster if cluster and number % STREAK else connect()
                cluster.set(f"key:{number}", number)
                self.acknowledged.append(number)
                self.streak += 1
            except ERRORS as error:
                cluster = None
                if self.streak:
                    print(repr(error), file=sys.stderr)
                self.failed += 1
                self.streak = 0
                time.sleep(0.1)
            time.sleep(0.02)

    def verify(self) -> dict[str, object]:
        self.streak = 0
        while True:
            time.sleep(0.1)
            if self.streak < STREAK:
                continue
            numbers = self.acknowledged[:]
            try:
                with connect() as cluster:
                    mget = getattr(cluster, "mget_nonatomic", cluster.mget)
                    values = mget([f"key:{number}" for number in numbers])
            except ERRORS:
                continue
            lost = [number for number, value in zip(numbers, values, strict=True) if value != b"%d" % number]
            return {"acknowledged": len(numbers), "failed": self.failed, "lost": lost}


if __name__ == "__main__":
    writer = Writer()
    threading.Thread(target=writer.run, daemon=True).start()
    for line in sys.stdin:
        os.environ["REDISCLI_AUTH"] = line.strip() or os.environ["REDISCLI_AUTH"]
        print(json.dumps(writer.verify()), flush=True)
