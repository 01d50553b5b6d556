from __future__ import annotations

import pytest

from starling.cluster.node.clients.ports import StartError
from starling.protocol.resp.primitives import encode_command
from tests.cluster.node.persistence.writer import Writer
from tests.cluster.node.simulated import restart, standalone
from tests.cluster.node.single import PORT, SingleNode


def filled(**settings: str) -> SingleNode:
    single = SingleNode(**settings)
    single.connect().send(encode_command([b"MSET", b"a", b"1", b"b", b"2"]))
    return single


def test_saved_data_is_loaded_after_a_restart() -> None:
    single = filled()
    assert single.node.engine_host.save() is None
    assert single.node.server.dirty == 0
    single.restart()
    assert single.connect().send(b"MGET a b\r\n") == b"*2\r\n$1\r\n1\r\n$1\r\n2\r\n"
    assert single.node.engine_host.info_fields("persistence")["rdb_last_load_keys_loaded"] == 2
    assert single.logged("Done loading RDB, keys loaded: 2")


def test_bgsave_saves_the_data_as_of_the_fork() -> None:
    single = filled()
    raw = single.connect()
    assert raw.send(b"BGSAVE\r\nSET a later\r\n", wait_ms=1) == b""
    assert raw.take() == b"+Background saving started\r\n+OK\r\n"
    assert single.node.server.dirty == 1
    single.restart()
    assert single.connect().send(b"GET a\r\n") == b"$1\r\n1\r\n"


def test_save_and_bgsave_are_refused_during_a_bgsave() -> None:
    raw = filled().connect()
    reply = raw.send(b"BGSAVE\r\nBGSAVE\r\nSAVE\r\n")
    assert reply == b"+Background saving started\r\n" + b"-ERR Background save already in progress\r\n" * 2


def test_a_save_point_starts_a_background_save() -> None:
    single = filled(save="2 3")
    single.simulation.run_for(5000)
    assert not single.logged("Saving...")
    single.connect().send(b"SET c 3\r\n")
    single.simulation.run_for(5000)
    assert single.logged("3 changes in 2 seconds. Saving...")
    assert single.logged("Background saving terminated with success")
    assert single.node.server.dirty == 0


def test_a_full_disk_is_reported_and_nothing_is_lost() -> None:
    single = filled()
    single.disk.fault = "full"
    assert single.connect().send(b"SAVE\r\n").startswith(b"-ERR")
    fields = single.node.engine_host.info_fields("persistence")
    assert fields["rdb_last_bgsave_status"] == "ok"
    assert fields["rdb_changes_since_last_save"] == 2
    assert single.node.shutdown(save=True, now=True, force=False) is not None
    assert single.connect().send(b"GET a\r\n") == b"$1\r\n1\r\n"


def test_a_corrupt_file_aborts_startup_and_is_not_modified() -> None:
    single = filled()
    single.node.engine_host.save()
    single.world.kill()
    whole = single.disk.contents["dump.rdb"]
    for at in (0, len(whole) // 2, len(whole) - 9):
        single.disk.contents["dump.rdb"] = whole[:at]
        with pytest.raises(StartError, match=r"Fatal error loading the DB: dump\.rdb: .*"):
            single.start()
        single.world.kill()
        assert single.disk.contents["dump.rdb"] == whole[:at]


def test_a_save_and_a_rewrite_can_be_scheduled_after_each_other() -> None:
    single = filled()
    raw = single.connect()
    reply = raw.send(b"BGREWRITEAOF\r\nBGSAVE\r\nBGSAVE SCHEDULE\r\nBGSAVE LATER\r\nBGREWRITEAOF\r\n")
    assert reply.split(b"\r\n")[:-1] == [
        b"+Background append only file rewriting started",
        b"-ERR Another child process is active (AOF?): can't BGSAVE right now. Use BGSAVE SCHEDULE in order "
        b"to schedule a BGSAVE whenever possible.",
        b"+Background saving scheduled",
        b"-ERR syntax error",
        b"-ERR Background append only file rewriting already in progress",
    ]
    single.simulation.run_for(1000)
    assert single.node.persistence.rdb.saves == 1
    reply = raw.send(b"BGSAVE\r\nBGREWRITEAOF\r\nBGSAVE SCHEDULE\r\n")
    assert reply == (
        b"+Background saving started\r\n+Background append only file rewriting scheduled\r\n"
        b"-ERR Background save already in progress\r\n"
    )
    single.simulation.run_for(1000)
    assert single.node.engine_host.info_fields("persistence")["aof_rewrites"] == 2


def test_a_transaction_only_schedules_background_saves() -> None:
    single = filled()
    reply = single.connect().send(b"MULTI\r\nBGSAVE\r\nBGREWRITEAOF\r\nSET a 9\r\nEXEC\r\n")
    assert reply.endswith(
        b"*3\r\n+Background saving scheduled\r\n+Background append only file rewriting scheduled\r\n+OK\r\n"
    )
    single.simulation.run_for(1000)
    assert single.node.persistence.rdb.saves == 1
    assert single.node.engine_host.info_fields("persistence")["aof_rewrites"] == 1


@pytest.mark.parametrize("command", [b"BGSAVE\r\n", b"BGREWRITEAOF\r\n"])
@pytest.mark.parametrize("preamble", ["yes", "no"])
def test_info_shows_a_childs_progress(command: bytes, preamble: str) -> None:
    single = filled(appendonly="yes", aof_use_rdb_preamble=preamble)
    raw = single.connect()
    raw.send(command, wait_ms=1)
    fields = single.node.engine_host.info_fields("persistence")
    assert (fields["current_save_keys_processed"], fields["current_save_keys_total"]) == (2, 2)
    assert fields["current_fork_perc"] == "100.00"
    raw.take(500)
    assert "current_save_keys_total" not in single.node.engine_host.info_fields("persistence")
    assert b"\r\ncurrent_save_keys_total:0\r\n" in raw.send(b"INFO persistence\r\n")


def test_a_replica_saves_after_the_whole_batch_that_contains_flushall() -> None:
    """A replica applies replicated commands in batches, and its offset already counts the whole batch. The
    RDB file that FLUSHALL triggers records that offset, so it must contain the batch's later commands too.
    """
    cluster, (one, two) = standalone(2, seed=3)
    assert two.call("CONFIG", "SET", "save", "3600 1000") == b"OK"
    assert two.call("REPLICAOF", one.host, str(PORT)) == b"OK"
    cluster.until(lambda: two.node.server.replica_side.link_up, 20_000)
    client = cluster.client(one.host)
    for args in (("SET", "old", "1"), ("MULTI",), ("FLUSHALL",), ("SET", "new", "1"), ("EXEC",)):
        client.call(*args)
    assert one.call("WAIT", "1", "5000") == 1
    offset = two.node.replication.offset
    restart(two)
    assert two.node.persistence.rdb.aux[b"repl-offset"] == b"%d" % offset
    assert [two.call("GET", key) for key in ("old", "new")] == [None, b"1"]


def test_a_flushall_replayed_from_the_aof_does_not_save() -> None:
    single = filled(appendonly="yes", save="3600 1000", enable_debug_command="yes")
    raw = single.connect()
    raw.send(b"FLUSHALL\r\nSET a 1\r\nSAVE\r\n")
    saved = single.disk.contents["dump.rdb"]
    assert raw.send(b"DEBUG LOADAOF\r\n") == b"+OK\r\n"
    single.restart()
    assert single.connect().send(b"GET a\r\n") == b"$1\r\n1\r\n"
    assert single.disk.contents["dump.rdb"] == saved


@pytest.mark.parametrize(
    "commands",
    [
        b"SAVE",
        b"BGSAVE",
        b"DEBUG RELOAD",
        b"BGREWRITEAOF",
        b"CONFIG SET appendonly no\r\nCONFIG SET appendonly yes",
        b"SHUTDOWN SAVE",
    ],
)
def test_discarded_data_replaces_no_file(commands):
    writer = Writer(enable_debug_command="yes", save="1 0")
    writer.raw.send(b"SAVE\r\nREPLICAOF 10.0.0.2 7000\r\n")
    saved, node = writer.disk.contents["dump.rdb"], writer.single.node
    node.server.drop_all_keys()
    node.replication.discard_data()
    writer.raw.send(commands + b"\r\n", wait_ms=2000)
    assert writer.disk.contents["dump.rdb"] == saved
    assert writer.restarted_count() == 1


@pytest.mark.parametrize("saves_again", [False, True])
def test_flushall_empties_the_rdb_file_in_the_background_and_overtakes_no_save(saves_again):
    writer = Writer(save="3600 1")
    writer.raw.send(b"SET first-key 1\r\nSAVE\r\n")
    writer.disk.fault = "hanging-fsync"
    assert writer.raw.send(b"FLUSHALL\r\nSET later-key 1\r\n") == b"+OK\r\n" * 2
    writer.disk.fault = None
    if saves_again:
        writer.single.node.persistence.rdb.save()
    writer.raw.take(200)
    saved = writer.disk.contents["dump.rdb"]
    assert (b"first-key" in saved, b"later-key" in saved) == (False, saves_again)


def test_a_clock_that_goes_back_puts_off_no_save_point(monkeypatch):
    writer = Writer(save="1 1")
    unix_ms = writer.single.world.unix_ms
    monkeypatch.setattr(writer.single.world, "unix_ms", lambda: unix_ms() - 60_000)
    writer.raw.take(1500)
    assert "dump.rdb" in writer.disk.contents
