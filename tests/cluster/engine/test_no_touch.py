"""Tests that CLIENT NO-TOUCH leaves the LRU and LFU data of keys unchanged."""

from __future__ import annotations

import pytest

from tests.support.local import Local


@pytest.fixture
def local() -> Local:
    """A node with a string `k` that has been idle for a minute, and a client with NO-TOUCH on."""
    node = Local()
    node.call("SET", "k", "value")
    node.now_ms += 60_000
    node.call("CLIENT", "NO-TOUCH", "ON")
    return node


def idle_s(local: Local, key: str = "k") -> object:
    return local.call("OBJECT", "IDLETIME", key)


def test_reads_do_not_reset_the_idle_time(local: Local) -> None:
    assert local.call("GET", "k") == b"value"
    assert local.call("MGET", "k", "absent") == [b"value", None]
    assert idle_s(local) == 60
    other = local.connect()
    local.call("GET", "k", session=other)
    assert idle_s(local) == 0


@pytest.mark.parametrize("request_text", ["SET k other", "APPEND k more", "GETSET k other", "EXPIRE k 100"])
def test_writes_do_not_reset_the_idle_time(local: Local, request_text: str) -> None:
    local.call(*request_text.split())
    assert idle_s(local) == 60


def test_touch_resets_the_idle_time_also_in_a_script(local: Local) -> None:
    local.call("TOUCH", "k")
    assert idle_s(local) == 0
    local.now_ms += 5000
    local.call("EVAL", "redis.call('GET', KEYS[1])", "1", "k")
    assert idle_s(local) == 5
    local.call("EVAL", "redis.call('TOUCH', KEYS[1])", "1", "k")
    assert idle_s(local) == 0


def test_no_touch_applies_inside_a_transaction(local: Local) -> None:
    local.call("MULTI")
    local.call("GET", "k")
    local.call("EXEC")
    assert idle_s(local) == 60


def test_a_key_can_be_read_and_deleted(local: Local) -> None:
    assert local.call("GETDEL", "k") == b"value"
    assert local.call("EXISTS", "k") == 0


def test_turning_it_off_applies_to_the_rest_of_a_transaction(local: Local) -> None:
    for request in ("MULTI", "CLIENT NO-TOUCH OFF", "GET k", "EXEC"):
        local.call(*request.split())
    assert idle_s(local) == 0


def test_no_touch_applies_to_a_client_that_is_unblocked(local: Local) -> None:
    other = local.connect()
    local.call("RPUSH", "target", "a")
    local.now_ms += 5000
    local.call("BLMOVE", "source", "target", "LEFT", "LEFT", "0")
    local.call("RPUSH", "source", "b", session=other)
    assert local.call("OBJECT", "IDLETIME", "target", session=other) == 5
    assert local.call("LLEN", "target", session=other) == 2


def test_reads_do_not_increase_the_lfu_counter(local: Local) -> None:
    local.call("CONFIG", "SET", "maxmemory-policy", "allkeys-lfu")
    before = local.call("OBJECT", "FREQ", "k")
    for _ in range(20):
        local.call("GET", "k")
    assert local.call("OBJECT", "FREQ", "k") == before
    local.call("CLIENT", "NO-TOUCH", "OFF")
    for _ in range(20):
        local.call("GET", "k")
    frequency = local.call("OBJECT", "FREQ", "k")
    assert isinstance(frequency, int)
    assert isinstance(before, int)
    assert frequency > before


def test_client_info_shows_the_flag_and_reset_clears_it(local: Local) -> None:
    assert b" flags=T " in local.raw("CLIENT", "INFO")
    local.call("RESET")
    assert b" flags=N " in local.raw("CLIENT", "INFO")
    local.call("GET", "k")
    assert idle_s(local) == 0
