"""Keyspace notifications. They go to this node's subscribers, and through `divert` to those of one address.

Source: https://redis.io/docs/latest/develop/use/keyspace-notifications/
"""

from __future__ import annotations

import re
from collections.abc import Callable
from functools import lru_cache
from typing import Final

from starling.cluster.session.pubsub import PubSub
from starling.protocol.glob import can_match_prefix, matcher
from starling.protocol.value_types import KNOWN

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
_PREFIX: Final = b"__key"
_KEYEVENT: Final = b"__keyevent@%d__:%b"
_CHANNEL: Final = re.compile(rb"__key(space|event)@(0|[1-9][0-9]{0,9})__:")

ALL: Final = "g$lshzxetda"
"""The event class letters that "A" stands for in `notify-keyspace-events`."""


def event_classes() -> dict[bytes, str]:
    """Returns CLASSES with the events of declared types."""
    return CLASSES | {event: each.event_class for each in KNOWN.values() for event in each.events}


@lru_cache(maxsize=256)
def _declared_class(event: bytes) -> str:
    """The events of custom commands have the class of modules."""
    return event_classes().get(event, "d")


class KeyspaceEvents:
    """Publishes keyspace notifications. `wanted` has the enabled letters of `notify-keyspace-events`."""

    def __init__(self, pubsub: PubSub, database_count: int) -> None:
        self._database_count = database_count
        self.wanted = ""
        self.divert: Callable[[int, bytes, bytes], None] | None = None
        """If set, it publishes the enabled notifications instead."""
        self._pubsub = pubsub

    def configure(self, classes: str) -> None:
        """Applies the value of `notify-keyspace-events`. Nothing is published unless it contains K or E."""
        self.wanted = classes.replace("A", ALL) if {"K", "E"} & set(classes) else ""

    def databases_for(self, name: bytes, is_pattern: bool) -> list[int]:
        """Returns the databases of which a subscriber of a channel or pattern gets enabled notifications."""
        if not (self.wanted and may_be_notification(name, is_pattern)):
            return []
        if not is_pattern:  # A client may subscribe to the channels of thousands of keys.
            return self._databases_of_channel(name)
        events = [event for event, letter in event_classes().items() if letter in self.wanted]
        found = []
        for database in range(self._database_count if events else 0):
            prefix = _channels(database, b"")[0]
            by_event = "E" in self.wanted and can_match_prefix(name, _KEYEVENT % (database, b""))
            if ("K" in self.wanted and can_match_prefix(name, prefix)) or (
                by_event and any(map(matcher(name), [_KEYEVENT % (database, each) for each in events]))
            ):
                found.append(database)
        return found

    def _databases_of_channel(self, name: bytes) -> list[int]:
        found = _CHANNEL.match(name)
        if found is None or int(found[2]) >= self._database_count:
            return []
        if found[1] == b"space":
            is_enabled = "K" in self.wanted and bool(self.wanted.strip("KE"))
        else:
            is_enabled = "E" in self.wanted and event_classes().get(name[found.end() :], "?") in self.wanted
        return [int(found[2])] * is_enabled

    def notify(self, database: int, event: bytes, key: bytes) -> None:
        """Publishes those keyspace and keyevent notifications for `event` that are enabled."""
        wanted = self.wanted
        if not wanted or (self.divert is None and not self._pubsub.has_subscribers()):
            return
        if (CLASSES.get(event) or _declared_class(event)) not in wanted:
            return
        if self.divert is not None:
            self.divert(database, event, key)
            return
        keyspace_prefix, keyevent_channel = _channels(database, event)
        if "K" in wanted:
            self._pubsub.publish(keyspace_prefix + key, event)
        if "E" in wanted:
            self._pubsub.publish(keyevent_channel, key)


def may_be_notification(name: bytes, is_pattern: bool) -> bool:
    """Whether a channel or pattern could get notifications under any configuration."""
    return can_match_prefix(name, _PREFIX) if is_pattern else name.startswith(_PREFIX)


def channels_of(wanted: str, database: int, event: bytes, key: bytes) -> list[tuple[bytes, bytes]]:
    """Returns the channel and the message of each notification that notify() would publish."""
    keyspace_prefix, keyevent_channel = _channels(database, event)
    return [(keyspace_prefix + key, event)] * ("K" in wanted) + [(keyevent_channel, key)] * ("E" in wanted)


@lru_cache(maxsize=256)
def _channels(database: int, event: bytes) -> tuple[bytes, bytes]:
    return b"__keyspace@%d__:" % database, _KEYEVENT % (database, event)
