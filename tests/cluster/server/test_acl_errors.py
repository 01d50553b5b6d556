from __future__ import annotations

import pytest

from tests.support.local import Local


@pytest.fixture
def local() -> Local:
    """A node whose client is authenticated as a user who may access only the key `a` and may not run DEL."""
    local = Local()
    local.call("ACL", "SETUSER", "ann", "on", "nopass", "~a", "+@all", "-del", "+acl")
    local.call("AUTH", "ann", "")
    return local


def test_denied_requests_get_noperm_errors(local: Local) -> None:
    assert local.raw("DEL", "a") == b"-NOPERM User ann has no permissions to run the 'del' command\r\n"
    assert local.raw("GET", "b") == b"-NOPERM No permissions to access a key\r\n"
    assert local.raw("PUBLISH", "c", "x") == b"-NOPERM No permissions to access a channel\r\n"
    assert local.raw("GET", "a") == b"$-1\r\n"


def test_a_transaction_is_checked_again_at_exec(local: Local) -> None:
    other = local.connect()
    local.call("MULTI")
    assert local.raw("SET", "a", "1") == b"+QUEUED\r\n"
    local.call("ACL", "SETUSER", "ann", "resetkeys", session=other)
    assert b"no permission to touch the specified keys" in local.raw("EXEC")
    assert local.raw("GET", "a", session=other) == b"$-1\r\n"


def test_a_script_has_its_callers_permissions(local: Local) -> None:
    reply = local.raw("EVAL", "return redis.pcall('del', 'a')", 0)
    assert b"ERR ACL failure in script: User ann has no permissions to run the 'del' command" in reply
    assert b"No permissions to access a key" in local.raw("EVAL", "redis.call('set', 'b', 1)", 0)


def test_denials_are_recorded_in_the_acl_log(local: Local) -> None:
    local.call("DEL", "a")
    local.call("EVAL", "redis.call('get', 'b')", 0)
    logged = [(each.context, each.reason, each.name) for each in local.server.acl_log.entries]
    assert logged == [("lua", "key", b"b"), ("toplevel", "command", b"del")]
    assert b" user=ann " in local.server.acl_log.entries[0].client
