"""Tests writes that follow an ASK redirect from an earlier migration of their slot."""

import pytest

from starling.cluster.node.migration.atomic import handshake
from tests.cluster.node.migrating import KEY, OTHER, Migrating
from tests.cluster.node.simulated import restart
from tests.support.managed import id_of

pytestmark = pytest.mark.slow


def moving_again(*, restarts=False):
    """Slot 0 has moved to the target and back, and is open again. KEY is on the source."""
    run = Migrating(1, appendonly="yes")
    run.open()
    assert run.source.call("SET", KEY, "late").startswith(b"ASK")
    run.finish()
    assert run.call("SET", KEY, "old") == b"OK"
    run.open(run.target, run.source)
    run.finish(run.target, run.source)
    if restarts:
        run.target.call("BGREWRITEAOF")
        run.run(500)
        restart(run.target)
        run.settle()
    run.open()
    return run


def asking(run, *requests):
    client = run.cluster.client(run.target.host)
    return [client.call(*each) for each in (("ASKING",), *requests)][-1]


@pytest.mark.parametrize("restarts", [False, True])
def test_a_late_write_is_sent_back_to_the_node_that_has_its_key(restarts):
    run = moving_again(restarts=restarts)
    moved = b"MOVED 0 %b:7000" % run.source.host.encode()
    assert asking(run, ("SET", KEY, "late")) == moved
    assert asking(run, ("DEL", KEY)) == moved
    assert asking(run, ("EVAL", "redis.call('SET', KEYS[1], 'late')", "1", KEY)) == moved
    assert asking(run, ("MULTI",), ("SET", KEY, "late"), ("EXEC",)) == moved
    assert run.call("SET", OTHER, "new") == b"OK"
    assert asking(run, ("MULTI",), ("APPEND", OTHER, "er"), ("EXEC",)) == [5]
    run.finish()
    assert run.call("MGET", KEY, OTHER) == [b"old", b"newer"]


def test_a_first_import_is_checked_too_because_the_redirect_may_have_meant_another_node():
    run = Migrating(1)
    assert run.call("SET", KEY, "old") == b"OK"
    run.open()
    assert asking(run, ("SET", KEY, "late")).startswith(b"MOVED")


def test_no_key_is_created_before_the_source_redirects_its_clients():
    run = moving_again()
    run.source.call("CLUSTER", "SETSLOT", "0", "STABLE")
    assert asking(run, ("SET", OTHER, "late")).startswith(b"MOVED")


def test_a_write_waits_until_the_sources_replica_has_deleted_the_key():
    run = moving_again()
    run.source_replica.world.pause()
    assert run.migrate(KEY).startswith(b"UNCERTAIN")
    assert asking(run, ("SET", KEY, "late")).startswith(b"MOVED")
    run.source_replica.world.resume()
    assert asking(run, ("SET", KEY, "late")) == b"OK"


def test_a_silent_source_does_not_block_the_client():
    run = moving_again()
    run.source.world.pause()
    assert asking(run, ("SET", KEY, "late")).startswith((b"MOVED", b"CLUSTERDOWN"))


def test_a_malformed_request_is_refused():
    run = Migrating(1)
    request = "REPLCONF", handshake.OPTION, "MISSING", id_of(run.target)
    assert run.source.call(*request) == b"ERR syntax error"
    assert run.source.call(*request, KEY, "elsewhere").startswith(b"TRYAGAIN")
