"""Tests sharded pub/sub on a single node."""

from __future__ import annotations

import random

from starling.cluster.core.admin_commands import DelSlots
from starling.cluster.core.core import Core
from starling.cluster.core.settings import Settings
from starling.protocol.keyslot import key_slot
from starling.protocol.resp.types import Push
from tests.support.engine_harness import NOW_MS, Client, EngineHarness
from tests.support.local import owner_of_every_slot


def test_spublish_reaches_only_shard_channel_subscribers(harness: EngineHarness) -> None:
    listener, other = Client(harness), Client(harness)
    listener.call("SSUBSCRIBE", "a", "b")
    other.call("SUBSCRIBE", "a")
    assert listener.got == [Push([b"ssubscribe", b"a", 1]), Push([b"ssubscribe", b"b", 2])]
    listener.got.clear()
    assert harness.call("SPUBLISH", "a", "hi") == 1
    assert listener.got == [Push([b"smessage", b"a", b"hi"])]
    assert harness.call("PUBSUB", "SHARDCHANNELS", "a*") == [b"a"]
    assert harness.call("PUBSUB", "SHARDNUMSUB", "a", "c") == [b"a", 1, b"c", 0]
    assert harness.call("PUBSUB", "NUMSUB", "a") == [b"a", 1]
    assert b" ssub=2 " in harness.client.raw("CLIENT", "LIST", "ID", listener.session.id)


def test_spublish_is_replicated_in_standalone_mode(harness: EngineHarness) -> None:
    harness.feeds()
    harness.call("SPUBLISH", "a", "hi")
    assert b"SPUBLISH" in harness.feeds()


def test_subscribers_are_unsubscribed_when_their_slot_leaves() -> None:
    core = owner_of_every_slot(NOW_MS)
    harness = EngineHarness(core=core)
    listener = Client(harness)
    listener.call("SSUBSCRIBE", "foo", "{foo}bar")
    listener.call("SSUBSCRIBE", "bar")
    listener.got.clear()
    core.execute(NOW_MS + 10_000, DelSlots((key_slot(b"foo"),)))
    harness.engine.serving_changed()
    assert listener.got == [Push([b"sunsubscribe", b"foo", 2]), Push([b"sunsubscribe", b"{foo}bar", 1])]
    assert list(harness.server.pubsub.shard_channels) == [b"bar"]


def test_shard_channels_are_routed_by_their_slot() -> None:
    harness = EngineHarness(core=owner_of_every_slot(NOW_MS))
    assert harness.call("SSUBSCRIBE", "a", "b") == b"CROSSSLOT Keys in request don't hash to the same slot"
    fresh = Core(Settings(), random.Random(1), NOW_MS, host="127.0.0.1", port=7000, bus_port=17000)
    reply = EngineHarness(core=fresh).call("SPUBLISH", "a", "b")
    assert reply == b"CLUSTERDOWN Hash slot not served"
