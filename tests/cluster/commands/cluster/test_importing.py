"""Tests for CLUSTER IMPORT and CLUSTER IMPORTAPPLY."""

import pytest

from starling.cluster.replication.primary import ONLINE, Replica
from tests.support.local import Local


@pytest.fixture
def local():
    node = Local(unsharded=True)
    assert node.call("CLUSTER", "IMPORT", "START") == b"OK"
    return node


def apply(local, *commands, session=None):
    args = [arg for each in map(str.split, commands) for arg in (len(each), *each)]
    return local.call("CLUSTER", "IMPORTAPPLY", 0, *args, session=session)


@pytest.mark.parametrize("kind", ["unsharded", "cluster"])
def test_only_an_empty_cluster_imports(kind):
    assert Local().call("CLUSTER", "IMPORT", "START").startswith(b"ERR")
    assert Local(**{kind: True}).call("CLUSTER", "IMPORT", "START") == b"OK"
    local = Local(**{kind: True})
    local.call("SET", "a", 1)
    assert b"has keys" in local.call("CLUSTER", "IMPORT", "START")
    assert local.call("GET", "a") == b"1"


def test_clients_cannot_write_until_the_import_ends(local):
    assert b"not complete" in local.call("CLUSTER", "IMPORT", "END")
    for step in ("COMPLETE", "END"):
        assert local.call("SET", "a", 1).startswith(b"READONLY")
        assert b"READONLY" in local.call("EVAL", "return redis.call('SET', 'a', 1)", 0)
        assert local.call("CLUSTER", "IMPORT", step) == b"OK"
    assert local.call("SET", "a", 1) == b"OK"


def test_enough_good_replicas_do_not_let_clients_write(local):
    replica = Replica(99, "127.0.0.1")
    local.server.primary_side.attach(replica, local.now_ms)
    replica.state = ONLINE
    local.server.primary_side.acknowledge(replica, 0, local.now_ms)
    assert local.call("CONFIG", "SET", "min-replicas-to-write", 1) == b"OK"
    for _ in range(2):  # Only a command that has been seen takes the fast path.
        assert local.call("SET", "a", 1).startswith(b"READONLY")
    local.call("CLUSTER", "IMPORT", "END", "FORCE")
    assert local.call("SET", "a", 1) == b"OK"


def test_only_the_source_expires_keys(local):
    apply(local, "SET a 1 PXAT 1", "SET b 1 PXAT 1")
    assert local.call("GET", "a") is None
    assert apply(local, "INCR a", "PERSIST a") == [2, 1]
    local.call("CLUSTER", "IMPORT", "END", "FORCE")
    assert local.call("MGET", "a", "b") == [b"2", None]
    names = b" ".join(argv[0] for argv in local.written)
    assert names.endswith(b"MULTI SET SET EXEC MULTI INCR PERSIST EXEC REPLCONF DEL")


def test_a_new_import_discards_the_old_one(local):
    apply(local, "SET a 1")
    other = local.connect()
    assert local.call("CLUSTER", "IMPORT", "START", session=other) == b"OK"
    assert b"taken over" in apply(local, "SET b 1")
    assert b"taken over" in local.call("CLUSTER", "IMPORT", "COMPLETE")
    assert local.call("DBSIZE") == 0
    local.replication.change_replication_id()
    assert apply(local, "SET b 1", session=other).startswith(b"TRYAGAIN")


def test_only_the_importer_can_abort_and_the_keys_go_first(local):
    apply(local, "SET a 1")
    assert b"taken over" in local.call("CLUSTER", "IMPORT", "ABORT", session=local.connect())
    assert local.call("CLUSTER", "IMPORT", "ABORT") == b"OK"
    assert b" ".join(argv[0] for argv in local.written).endswith(b"FLUSHALL FUNCTION EXEC REPLCONF")
    assert local.call("INCR", "a") == 1
    assert b"no import" in local.call("CLUSTER", "IMPORT", "ABORT")


def test_the_stage_is_saved(local):
    restarted = Local(unsharded=True)
    restarted.server.restore_slot_state(local.server.slot_state.rdb_fields())
    restarted.server.refresh()
    assert restarted.call("SET", "a", 1).startswith(b"READONLY")


@pytest.mark.parametrize("command", ["ACL SETUSER x", "EVAL_RO 1 0", "CLUSTER IMPORT END", "GET", "NOPE"])
def test_only_data_commands_are_applied(local, command):
    assert b"cannot be imported" in apply(local, "SET a 1", command)
    assert local.call("DBSIZE") == 0


def test_malformed_requests_and_the_users_acl(local):
    for args in ((0, 3, "GET", "a"), (0, 0, "GET"), (99, 2, "GET", "a")):
        assert local.call("CLUSTER", "IMPORTAPPLY", *args).startswith(b"ERR")
    local.call("ACL", "SETUSER", "default", "resetkeys", "~a")
    assert apply(local, "SET b 1").startswith(b"NOPERM")
