"""Tests of what an atomic slot migration copies, and of who can see it meanwhile."""

import pytest

from starling.cluster.node.migration.atomic import snapshot
from starling.cluster.store import large_streams
from starling.protocol.resp.types import ErrorReply
from tests.cluster.node.migration.atomic.every_type import every_type
from tests.cluster.node.migration.moving import BANDWIDTH, OTHER_SLOT, TAG, Moving
from tests.cluster.node.simulated import restart
from tests.support.managed import id_of

pytestmark = pytest.mark.slow

LIBRARY = "#!lua name=lib\nredis.register_function('{}', function() return 1 end)"


def details(moving, host):
    """Returns what the digests leave out."""
    stream = f"{TAG}stream"
    *replies, pending = moving.client(host).pipeline(
        ["PEXPIRETIME", f"{TAG}expiring"],
        ["PEXPIRETIME", f"{TAG}list"],
        ["HPEXPIRETIME", f"{TAG}hash", "FIELDS", 2, "m1", "m2"],
        ["XINFO", "GROUPS", stream],
        ["XINFO", "GROUPS", f"{TAG}empty"],
        ["XADD", stream, "IDMP", "producer", "once", "*", "f", "v"],
        ["XPENDING", stream, "g", "-", "+", 1000],
    )
    assert not any(isinstance(reply, ErrorReply) for reply in replies)
    return replies, [(id_, consumer, count) for id_, consumer, _idle, count in pending]


@pytest.mark.parametrize("in_pieces", [False, True])
def test_every_type_reaches_the_target_its_replica_and_its_aof(monkeypatch, in_pieces):
    if in_pieces:
        monkeypatch.setattr(snapshot, "WHOLE_ELEMENTS_MAX", 20)
        monkeypatch.setattr(snapshot, "WHOLE_BYTES_MAX", 1000)
        monkeypatch.setattr(large_streams, "WHOLE_PENDING_MAX", 20)
    moving = Moving(1, replicas=1, appendonly="yes")
    replies = moving.client(moving.source).pipeline(*every_type(), ["SET", OTHER_SLOT, "here"])
    assert not any(isinstance(reply, ErrorReply) for reply in replies)
    digests, expected = moving.digests(moving.source), details(moving, moving.source)
    moving.move()
    assert moving.digests(moving.target) == moving.digests(moving.target_replica) == digests
    assert details(moving, moving.target) == expected
    assert moving.source.call("DBSIZE") == moving.source_replica.call("DBSIZE") == 1
    assert moving.stored(moving.source_replica) == 0
    for host in (moving.source, moving.target):
        assert host.call("DEBUG", "LOADAOF") == b"OK"
    assert (moving.digests(moving.source), moving.digests(moving.target)) == ({}, digests)


def test_no_frame_grows_with_the_size_of_a_value(moving):
    """One huge key stalled a Redis target into a failover (redis/redis#3396)."""
    moving.client(moving.source).pipeline(["RPUSH", f"{TAG}list", *range(20_000)])
    database = moving.source.node.server.databases[0]
    frames = snapshot.snapshot_frames(
        [database], [0], frame_bytes=1000, measures_all=True, count=lambda _: None
    )
    assert max(map(len, frames)) < 20_000
    moving.move()
    assert moving.target.call("LLEN", f"{TAG}list") == 20_000


def test_writes_during_the_snapshot_and_the_hand_over_are_neither_lost_nor_repeated():
    """A high write rate corrupted Valkey's stream (valkey-io/valkey#4545)."""
    moving = Moving(replicas=1)
    moving.start_slowly()
    client, counter, log = moving.client(moving.source), f"{TAG}counter", f"{TAG}log"
    script = "redis.call('INCR', KEYS[1]) return redis.call('RPUSH', KEYS[2], 'x')"
    batch = [["MULTI"], ["INCR", counter], ["RPUSH", log, "y"], ["EXEC"], ["EVAL", script, 2, counter, log]]
    for round_ in range(10_000):
        client.send_all(*batch * 3, ["SET", OTHER_SLOT, round_])
        moving.run(1)
        if round_ == 30:
            moving.speed_up()
        if moving.target.node.core.serving[0]:
            break
    moving.complete()
    errors = {reply.split()[0] for reply in client.replies if isinstance(reply, ErrorReply)}
    assert errors <= {b"MOVED", b"EXECABORT"}
    done = sum(isinstance(reply, (int, list)) for reply in client.replies)
    assert moving.target.call("GET", counter) == b"%d" % done
    assert moving.target.call("LLEN", log) == done > 100
    assert moving.target.call("DBSIZE") == 102
    assert moving.digests(moving.target_replica) == moving.digests(moving.target)


def test_only_the_source_expires_the_keys_while_they_move(moving):
    client = moving.client(moving.source)
    client.pipeline(["SET", f"{TAG}saved", "1", "PX", 1500], ["SET", f"{TAG}expires", "1", "PX", 1500])
    moving.start_slowly()
    client.pipeline(["PERSIST", f"{TAG}saved"], ["INCR", f"{TAG}saved"])
    moving.run(2000)
    moving.speed_up()
    moving.complete()
    assert moving.target.call("MGET", f"{TAG}saved", f"{TAG}expires") == [b"2", None]


def test_functions_are_copied_even_if_they_are_loaded_during_the_move():
    moving = Moving(replicas=1)
    assert moving.source.call("FUNCTION", "LOAD", LIBRARY.format("early")) == b"lib"
    moving.start_slowly()
    late = LIBRARY.format("late").replace("name=lib", "name=second")
    assert moving.source.call("FUNCTION", "LOAD", late) == b"second"
    moving.speed_up()
    moving.complete()
    assert [moving.target.call("FCALL", name, "1", TAG) for name in ("early", "late")] == [1, 1]
    assert len(moving.target_replica.call("FUNCTION", "LIST")) == 2


def test_a_library_that_the_move_has_brought_follows_the_source():
    moving = Moving()
    moving.source.call("FUNCTION", "LOAD", LIBRARY.format("first"))
    moving.start_slowly()
    for name in ("second", "third"):
        assert moving.source.call("FUNCTION", "LOAD", "REPLACE", LIBRARY.format(name)) == b"lib"
    moving.speed_up()
    moving.complete()
    assert moving.target.call("FCALL", "third", "1", TAG) == 1


def test_a_function_name_that_is_taken_on_the_target_fails_the_move(moving):
    moving.fill(5)
    moving.source.call("FUNCTION", "LOAD", LIBRARY.format("f"))
    moving.target.call("FUNCTION", "LOAD", LIBRARY.format("f").replace("name=lib", "name=own"))
    moving.start()
    assert "Function f already exists" in moving.fail()


def test_imported_keys_are_invisible_on_the_target_and_its_replica():
    """Valkey's replicas exposed them (valkey-io/valkey#2635, #2749)."""
    moving = Moving(replicas=1, notify_keyspace_events="KEAn")
    listeners = [moving.client(host) for host in (moving.target, moving.target_replica)]
    for listener in listeners:
        listener.pipeline(["HELLO", 3], ["CLIENT", "TRACKING", "ON", "BCAST"], ["PSUBSCRIBE", "*key*"])
    moving.start_slowly()
    moving.until(lambda: moving.stored(moving.target_replica))
    for host in (moving.target, moving.target_replica):
        commands = [["DBSIZE"], ["KEYS", "*"], ["SCAN", 0], ["RANDOMKEY"]]
        commands += [["CLUSTER", "COUNTKEYSINSLOT", 0], ["CLUSTER", "GETKEYSINSLOT", 0, 5]]
        assert moving.client(host).pipeline(*commands) == [0, [], [b"0", []], None, 0, []]
        assert b"db0" not in host.call("INFO", "keyspace")
        assert moving.client(host).pipeline(["ASKING"], ["GET", f"{TAG}0"])[1].startswith(b"MOVED")
    moving.speed_up()
    moving.complete()
    assert moving.target.call("DBSIZE") == moving.target_replica.call("DBSIZE") == 100
    assert [len(listener.replies) for listener in listeners] == [3, 3]


def test_a_replica_that_syncs_in_full_during_the_import_hides_the_keys_too():
    moving = Moving(replicas=1)
    moving.start_slowly()
    moving.target_replica.crash()
    assert moving.target.call("DEBUG", "CHANGE-REPL-ID") == b"OK"
    moving.target_replica.start()
    moving.until(lambda: moving.target_replica.node.server.replica_side.link_up)
    assert moving.stored(moving.target_replica)
    assert moving.target_replica.call("DBSIZE") == 0
    moving.speed_up()
    moving.complete()
    assert moving.target_replica.call("DBSIZE") == 100


def test_a_restarted_target_deletes_its_partial_copy():
    moving = Moving(appendonly="yes")
    moving.start_slowly()
    restart(moving.target)
    assert moving.stored(moving.target)
    assert moving.target.call("DBSIZE") == 0
    moving.end()
    assert (moving.stored(moving.source), moving.stored(moving.target)) == (100, 0)
    assert not moving.open_slots()


@pytest.mark.parametrize(
    ("directive", "option", "is_import"), [(50_000, 10**6, True), (10**6, 50_000, True), (0, 50_000, False)]
)
def test_the_lower_bandwidth_limit_paces_the_transfer(directive, option, is_import, moving):
    moving.fill(100, 1000)
    moving.configure(moving.source, BANDWIDTH, directive)
    if is_import:
        moving.target.call("CLUSTER", "MIGRATION", "IMPORT", "0", "10", "MAXBANDWIDTH", str(option))
    else:
        command = f"CLUSTER MIGRATESLOTS SLOTSRANGE 0 10 NODE {id_of(moving.target)} MAXBANDWIDTH {option}"
        assert moving.source.call(*command.split()) == b"OK"
    moving.id = moving.end()["id"]
    status = moving.status(moving.source)
    assert status["sent_keys"] == status["total_keys"] == 100
    assert status["sent_bytes"] == status["total_bytes"] == moving.status(moving.target)["sent_bytes"]
    assert 1900 < status["end_time"] - status["start_time"] < 2400


def test_without_write_acks_the_hand_over_stores_no_in_sync_set():
    """Each change of that set costs every primary an fsync, while the requests wait."""
    moving = Moving(replicas=1)
    moving.start()
    moving.until(lambda: moving.target.node.core.serving[0])
    assert not any(host.node.core.has_in_sync_record for host in (moving.source, moving.target))


def test_slots_can_move_back_at_once():
    moving = Moving(replicas=1)
    moving.fill(2000)
    moving.start()
    moving.until(lambda: moving.target.node.core.serving[0])
    moving.until(lambda: not any(task.is_running for task in moving.source.node.cluster.migrations.tasks()))
    moving.source, moving.target = moving.target, moving.source
    moving.move()
    assert moving.target.call("DBSIZE") == moving.source_replica.call("DBSIZE") == 2000
