"""Tests which clients get tracking invalidations, and when. tests/parity compares the commands with Redis."""

from __future__ import annotations

from starling.protocol.resp.types import Push, Reply
from tests.support.engine_harness import Client, EngineHarness


def tracking(harness: EngineHarness, *options: str) -> Client:
    client = Client(harness)
    client.raw("HELLO", 3)
    client.call("CLIENT", "TRACKING", "ON", *options)
    return client


def invalidations(client: Client) -> list[Reply]:
    client.engine._server.tracking.flush_invalidations()
    got = [push[1] for push in client.got if isinstance(push, Push)]
    client.got.clear()
    return got


def test_a_key_that_was_read_is_invalidated_once(harness: EngineHarness) -> None:
    reader = tracking(harness)
    reader.call("GET", "k")
    harness.call("SET", "other", "v")
    harness.call("SET", "k", "v")
    harness.call("SET", "k", "w")
    assert invalidations(reader) == [[b"k"]]
    assert (harness.server.tracking.key_count, harness.server.tracking.item_count) == (0, 0)


def test_expiry_and_flushall_send_invalidations(harness: EngineHarness) -> None:
    reader = tracking(harness)
    harness.call("PSETEX", "k", 5, "v")
    reader.call("GET", "k")
    harness.clock.now_ms += 6
    harness.engine.tick()
    assert invalidations(reader) == [[b"k"]]
    reader.call("GET", "k")
    harness.call("FLUSHALL")
    assert invalidations(reader) == [None]


def test_a_clients_own_write_invalidates_after_the_reply_unless_noloop(harness: EngineHarness) -> None:
    one, quiet = tracking(harness), tracking(harness, "NOLOOP")
    for client in (one, quiet):
        client.call("GET", "k")
        client.call("SET", "k", "v")
        assert client.got == []
    assert invalidations(one) == [[b"k"]]
    assert invalidations(quiet) == []


def test_broadcasts_by_prefix(harness: EngineHarness) -> None:
    listener = tracking(harness, "BCAST", "PREFIX", "a", "PREFIX", "b")
    for key in ("b1", "a2", "c", "a1", "a2"):
        harness.call("SET", key, "v")
    assert listener.got == []
    assert invalidations(listener) == [[b"a1", b"a2"], [b"b1"]]
    assert harness.server.tracking.prefix_count == 2


def test_client_caching_yes_applies_to_one_request(harness: EngineHarness) -> None:
    reader = tracking(harness, "OPTIN")
    reader.call("GET", "a")
    reader.call("CLIENT", "CACHING", "YES")
    reader.call("GET", "b")
    reader.call("GET", "c")
    for key in "abc":
        harness.call("SET", key, "v")
    assert invalidations(reader) == [[b"b"]]


def test_client_caching_survives_a_repeated_tracking_on(harness: EngineHarness) -> None:
    reader = tracking(harness, "OPTOUT")
    reader.call("CLIENT", "CACHING", "NO")
    reader.call("CLIENT", "TRACKING", "ON", "OPTOUT")
    reader.call("GET", "a")
    reader.call("GET", "b")
    for key in "ab":
        harness.call("SET", key, "v")
    assert invalidations(reader) == [[b"b"]]


def test_the_table_is_bounded(harness: EngineHarness) -> None:
    harness.options.tracking_table_max_keys = 2
    reader = tracking(harness)
    reader.call("MGET", "a", "b", "c")
    assert invalidations(reader) == []
    reader.call("PING")
    assert invalidations(reader) == [[b"a"]]
    assert harness.server.tracking.key_count == 2


def test_a_lowered_table_limit_is_reached_gradually(harness: EngineHarness) -> None:
    reader = tracking(harness)
    reader.call("MGET", *range(2000))
    harness.call("CONFIG", "SET", "tracking-table-max-keys", "5")
    harness.engine.tick()
    assert 1000 < harness.server.tracking.key_count < 2000
    for _ in range(10):
        harness.engine.tick()
    assert harness.server.tracking.key_count == 5
    assert len(invalidations(reader)) == 1995


def test_a_broken_redirect_is_reported_and_shown_in_client_list(harness: EngineHarness) -> None:
    gone = Client(harness)
    reader = tracking(harness, "REDIRECT", str(gone.session.id))
    reader.call("GET", "k")
    gone.session.close()
    harness.call("SET", "k", "v")
    assert reader.got == [Push([b"tracking-redir-broken", gone.session.id])]
    assert b" flags=tR " in harness.client.raw("CLIENT", "LIST", "ID", reader.session.id)


def test_a_disconnected_client_stops_tracking(harness: EngineHarness) -> None:
    reader = tracking(harness)
    reader.call("GET", "k")
    reader.session.close()
    harness.call("SET", "k", "v")
    assert not harness.server.tracking.clients
    assert b"tracking_clients:0\r\n" in harness.client.raw("INFO", "clients")


def test_changes_before_a_prefix_was_registered_are_not_broadcast(harness: EngineHarness) -> None:
    tracking(harness, "BCAST", "PREFIX", "b")
    late = Client(harness)
    late.call("HELLO", "3")
    harness.call("SET", "a1", "v")
    late.call("CLIENT", "TRACKING", "ON", "BCAST", "PREFIX", "a")
    harness.call("SET", "a2", "v")
    assert invalidations(late) == [[b"a2"]]
    late.session.close()
    assert harness.server.tracking.prefix_count == 1


def test_a_key_changed_while_no_client_tracks_leaves_the_table(harness: EngineHarness) -> None:
    reader = tracking(harness)
    reader.call("MGET", "a", "b")
    reader.call("CLIENT", "TRACKING", "OFF")
    harness.call("SET", "a", "v")
    reader.call("CLIENT", "TRACKING", "ON")
    harness.call("SET", "a", "v")
    harness.call("SET", "b", "v")
    assert invalidations(reader) == [[b"b"]]


def test_deferred_invalidations_are_sent_after_tracking_is_turned_off(harness: EngineHarness) -> None:
    other = Client(harness)
    other.raw("HELLO", 3)
    own = tracking(harness, "REDIRECT", str(other.session.id))
    for request in (["MULTI"], ["FLUSHALL"], ["CLIENT", "TRACKING", "OFF"], ["EXEC"]):
        own.call(*request)
    assert invalidations(other) == [None]
    assert invalidations(own) == []


def test_deferred_invalidations_go_to_the_latest_redirect_target(harness: EngineHarness) -> None:
    other = Client(harness)
    other.raw("HELLO", 3)
    own = tracking(harness, "REDIRECT", str(other.session.id))
    requests = [["FLUSHALL"], ["CLIENT", "TRACKING", "ON"], ["CLIENT", "TRACKING", "OFF"]]
    for request in [["MULTI"], *requests, ["EXEC"]]:
        own.call(*request)
    assert invalidations(other) == []
    assert invalidations(own) == [None]


def test_items_are_counted_once_per_key_and_reader(harness):
    table, readers = harness.server.tracking, [tracking(harness) for _ in range(3)]
    for count, reader in enumerate(readers, 1):
        reader.call("MGET", "a", "b", "a")
        assert (table.key_count, table.item_count) == (2, 2 * count)
    harness.call("SET", "a", "v")
    assert [invalidations(reader) for reader in readers] == [[[b"a"]]] * 3
    assert table.item_count == 3
    harness.call("FLUSHALL")
    assert table.item_count == 0


def test_a_full_table_drops_its_oldest_keys_and_skips_invalidated_ones(harness):
    table, reader = harness.server.tracking, tracking(harness)
    keys = [b"%d" % number for number in range(1000)]
    reader.call("MGET", *keys)
    table.shrink(999)
    harness.call("SET", keys[1], "v")
    table.shrink(990)
    assert invalidations(reader) == [[key] for key in keys[:10]]
    assert table.tracked_keys() == keys[10:]
