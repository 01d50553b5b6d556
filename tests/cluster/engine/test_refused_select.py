"""After a refused SELECT, a client runs nothing in another database than it has asked for."""

import pytest

from tests.support.engine_harness import EngineHarness


@pytest.fixture
def call():
    harness = EngineHarness()
    for line in ("SET job 1", "GET job", "SELECT 0"):  # These then take the fast path.
        harness.call(*line.split())
    return lambda line: harness.call(*line.split())


@pytest.mark.parametrize("select", ["SELECT 99", "SELECT -1", "SELECT cache", "SELECT"])
@pytest.mark.parametrize("remedy", ["SELECT 0", "RESET"])
def test_commands_that_use_a_database_are_refused_until_one_is_selected(call, select, remedy):
    assert call(select).startswith(b"ERR")
    lines = "FLUSHDB", "SET job 2", "GET job", "DBSIZE", "SCAN 0", "WATCH job", "EVAL return 0", "FT._LIST"
    assert [line for line in lines if not call(line).startswith(b"NODB ")] == []
    assert [call("PING"), call("PUBLISH c m"), call("SPUBLISH c m")] == [b"PONG", 0, 0]
    call(remedy)
    assert call("GET job") == b"1"


def test_a_transaction_with_a_select_that_would_fail_is_discarded(call):
    replies = [call(line) for line in ("MULTI", "SELECT 99", "FLUSHDB", "EXEC")]
    assert replies[1] == b"ERR DB index is out of range"
    assert replies[3].startswith(b"EXECABORT")
    assert call("FLUSHDB").startswith(b"NODB ")
    assert [call("SELECT 0"), call("GET job")] == [b"OK", b"1"]


def test_a_user_without_select_keeps_the_database_only_if_it_asks_for_that(call):
    call("ACL SETUSER default -select")
    assert call("SELECT 1").startswith(b"NOPERM")
    assert call("FLUSHDB").startswith(b"NODB ")
    assert call("SELECT 0").startswith(b"NOPERM")
    assert call("GET job") == b"1"


def test_a_select_that_a_script_catches_does_not_affect_its_client(call):
    assert call("EVAL redis.pcall('SELECT',99)return(1) 0") == 1
    assert call("GET job") == b"1"


@pytest.mark.parametrize("select", ["'SELECT',99", "'SELECT','cache'", "'SELECT'"])
def test_a_script_that_catches_a_refused_select_has_no_database(call, select):
    assert call(f"EVAL redis.pcall({select})return(redis.call('FLUSHDB')) 0").startswith(b"NODB ")
    assert call("EVAL return(redis.call('GET','job')) 0") == b"1"
    assert call(f"EVAL redis.pcall({select})redis.call('SELECT',0)return(redis.call('GET','job')) 0") == b"1"


def test_a_transaction_can_select_the_database_that_it_uses(call):
    call("SELECT 99")
    replies = [call(line) for line in ("MULTI", "SELECT 0", "GET job", "EXEC", "GET job")]
    assert replies[-2:] == [[b"OK", b"1"], b"1"]


def test_a_transaction_refuses_a_select_with_the_error_of_select(call):
    error = call("SELECT cache")
    assert [call("MULTI"), call("SELECT cache")] == [b"OK", error]
