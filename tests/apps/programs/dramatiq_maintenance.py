"""Enqueues a Dramatiq message for each line of input, after another process has died with one unacked.

Prints the length of the queue, to which the broker's maintenance returns that message.
"""

import os
import sys

from dramatiq import Message
from dramatiq.brokers.redis import MAINTENANCE_SCALE, RedisBroker

SETTINGS = {"url": os.environ["REDIS_URL"], "namespace": sys.argv[1], "heartbeat_timeout": 0}


def message():
    return Message(queue_name="default", actor_name="work", args=(), kwargs={}, options={})


broker = RedisBroker(**SETTINGS, maintenance_chance=MAINTENANCE_SCALE)
broker.enqueue(message())
for _ in sys.stdin:
    assert RedisBroker(**SETTINGS, maintenance_chance=0).do_fetch("default", 1)
    broker.enqueue(message())
    print(broker.client.llen(f"{sys.argv[1]}:default"), flush=True)
