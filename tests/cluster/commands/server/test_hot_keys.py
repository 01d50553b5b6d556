"""Tests for HOTKEYS. Without a connection, only the replies inside a transaction count."""

from __future__ import annotations

import pytest

from starling.cluster.server.hot_keys import KEY_BYTES_MAX
from tests.support.local import Local


@pytest.fixture
def local():
    node = Local()
    assert node.call("HOTKEYS", "START", "METRICS", 2, "CPU", "NET", "DURATION", 10) == b"OK"
    return node


def report(local):
    return local.call("HOTKEYS", "GET")[0]


def traffic(local):
    ranking = report(local)[b"by-net-bytes"]
    return dict(zip(ranking[::2], ranking[1::2], strict=True))


def test_a_script_counts_toward_its_declared_keys_and_a_transaction_by_command(local):
    for line in ("EVAL redis.call('SET','inner',1) 1 outer", "MULTI", "GET a", "EXEC", "SPUBLISH channel x"):
        local.call(*line.split())
    assert traffic(local) == {b"outer": 66, b"a": 25}


def test_a_blocked_command_counts_once_it_ends(local):
    local.call("BLPOP", "a", "b", 0, session=local.connect())
    assert traffic(local) == {}
    local.call("RPUSH", "a", "x")
    assert traffic(local)[b"b"] == 18


def test_the_primarys_writes_do_not_count(local):
    local.engine.apply([b"SET", b"a", b"1"])
    assert traffic(local) == {}


def test_a_huge_key_is_truncated(local):
    local.call("GET", b"k" * (KEY_BYTES_MAX + 100_000))
    assert [*traffic(local)] == [b"k" * KEY_BYTES_MAX + b"... (100000 more bytes)"]


def test_tracking_ends_after_its_duration(local):
    local.call("GET", "a")
    local.now_ms += 10_000
    local.call("GET", "b")
    local.now_ms += 5000
    assert [*traffic(local)] == [b"a"]
    assert (report(local)[b"tracking-active"], report(local)[b"collection-duration-ms"]) == (0, 10_000)
    local.server.refresh()
    assert local.engine.executor.hot_keys is None


def test_sampling_and_selected_slots():
    local = Local(cluster=True)
    slot = local.call("CLUSTER", "KEYSLOT", "a")
    local.call("HOTKEYS", "START", "METRICS", 1, "NET", "SAMPLE", 4, "SLOTS", 3, slot, 2, 1)
    for key in "ab" * 200:
        local.call("GET", key)
    found = report(local)
    assert found[b"selected-slots"] == [[1, 2], [slot]]
    assert found[b"net-bytes-all-commands-all-slots"] == 8000
    assert found[b"net-bytes-all-commands-selected-slots"] == 4000
    assert traffic(local) == {b"a": found[b"net-bytes-sampled-commands-selected-slots"]}
    assert 600 < found[b"total-net-bytes"] < 1400


def test_only_administrators_see_the_keys(local):
    local.call("ACL", "SETUSER", "app", "on", "nopass", "~*", "+@all", "-@admin")
    local.call("AUTH", "app", "any")
    assert local.call("HOTKEYS", "GET").startswith(b"NOPERM")


def test_a_reset_of_the_test_kit_ends_tracking(local):
    local.options.change({"save": ""})
    local.options.enable_debug_command = "yes"
    local.host.set_clock_offset = lambda _offset_ms: None
    local.host.info_fields = lambda _section: {"rdb_bgsave_in_progress": 0}
    assert local.call("DEBUG", "RESET-STATE") == b"OK"
    assert local.call("HOTKEYS", "GET") is None
