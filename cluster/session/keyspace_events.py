"""Keyspace notifications. They are published only to this node's subscribers, never to other nodes.

Source: https://redis.io/docs/latest/develop/use/keyspace-notifications/
"""

from __future__ import annotations

from functools import lru_cache
from itertools import product
from typing import Final

from starling.cluster.session.pubsub import PubSub
from starling.protocol.glob import can_match_prefix, matcher
from starling.protocol.value_types import DECLARED

_NAMES: Final = {
    "g": "del expire persist rename_from rename_to move_from move_to copy_to restore",
    "$": "set append incrby incrbyfloat setrange setbit pfadd",
    "l": "lpush rpush lpop rpop linsert lset lrem ltrim sortstore",
    "s": "sadd srem spop sinterstore sunionstore sdiffstore",
    "h": "hset hdel hincrby hincrbyfloat hexpire hexpired hpersist",
    "z": "zadd zincr zrem zremrangebyscore zremrangebyrank zremrangebylex zpopmin zpopmax zunionstore"
    " zinterstore zdiffstore zrangestore geosearchstore georadiusstore",
    "t": "xadd xdel xtrim xsetid xgroup-create xgroup-createconsumer xgroup-delconsumer xgroup-destroy"
    " xgroup-setid",
    "x": "expired",
    "e": "evicted",
    "m": "keymiss",
    "n": "new",
    "o": "overwritten",
    "c": "type_changed",
}
CLASSES: Final = {event.encode(): letter for letter, names in _NAMES.items() for event in names.split()}
"""Maps each of Redis's own events to its class letter in `notify-keyspace-events`."""
_MODULE: Final = "d"

ALL: Final = "g$lshzxetd"
"""The event class letters that "A" stands for in `notify-keyspace-events`."""


def event_classes() -> dict[bytes, str]:
    """Returns CLASSES with the events of declared types."""
    return CLASSES | {event: _MODULE for each in DECLARED.values() for event in each.events}


class KeyspaceEvents:
    """Publishes keyspace notifications. `wanted` has the enabled letters of `notify-keyspace-events`."""

    def __init__(self, pubsub: PubSub, database_count: int) -> None:
        self._database_count = database_count
        self.wanted = ""
        self._pubsub = pubsub

    def configure(self, classes: str) -> None:
        """Applies the value of `notify-keyspace-events`. Nothing is published unless it contains K or E."""
        wanted = classes.replace("A", ALL) if {"K", "E"} & set(classes) else ""
        if wanted == self.wanted:
            return
        self.wanted = wanted
        # A client of one address would get this node's events only. Subscribing again returns an error.
        for session in self._pubsub.subscribers():
            if session.origin.router is not None and any(map(self.can_match, session.patterns)):
                session.close()

    def can_match(self, pattern: bytes) -> bool:
        """Whether a subscriber of this pattern could get an enabled notification."""
        if not (self.wanted and can_match_prefix(pattern, b"__key")):
            return False
        for (event, letter), database in product(event_classes().items(), range(self._database_count)):
            if letter in self.wanted:
                keyspace_prefix, keyevent_channel = _channels(database, event)
                if "K" in self.wanted and can_match_prefix(pattern, keyspace_prefix):
                    return True
                if "E" in self.wanted and matcher(pattern)(keyevent_channel):
                    return True
        return False

    def notify(self, database: int, event: bytes, key: bytes) -> None:
        """Publishes those keyspace and keyevent notifications for `event` that are enabled."""
        wanted = self.wanted
        if not wanted or not self._pubsub.has_subscribers() or CLASSES.get(event, _MODULE) not in wanted:
            return
        keyspace_prefix, keyevent_channel = _channels(database, event)
        if "K" in wanted:
            self._pubsub.publish(keyspace_prefix + key, event)
        if "E" in wanted:
            self._pubsub.publish(keyevent_channel, key)


@lru_cache(maxsize=256)
def _channels(database: int, event: bytes) -> tuple[bytes, bytes]:
    return b"__keyspace@%d__:" % database, b"__keyevent@%d__:%b" % (database, event)
