"""Tests of the replies of the migration commands, which are those of Redis 8.8 and Valkey 9.1."""

from tests.cluster.node.migration.moving import Moving, fields
from tests.support.managed import id_of

ARITY = "wrong number of arguments for 'cluster|migration' command"
PROGRESS = "total_keys sent_keys total_bytes sent_bytes"


def check_errors(host, prefix, expected):
    replies = {args: host.call(*f"{prefix} {args}".split()) for args in expected}
    assert replies == {args: f"ERR {error}".encode() for args, error in expected.items()}


def test_refusals():
    moving = Moving(replicas=1)
    source, target = id_of(moving.source), id_of(moving.target)
    moving.start_slowly()
    assert moving.target.call("CLUSTER", "SETSLOT", "50", "IMPORTING", source) == b"OK"
    assert moving.source.call("CLUSTER", "SETSLOT", "50", "MIGRATING", target) == b"OK"
    redis = {
        "IMPORT 1 2 3": ARITY,
        "IMPORT 5 1": "start slot number 5 is greater than end slot number 1",
        "IMPORT 1 99999": "Invalid or out of range slot",
        "IMPORT 20 30 25 26": "Slot 25 specified multiple times",
        "IMPORT 6000 6001": "this node is already the owner of the slot range",
        "IMPORT 20 20 16000 16000": "slots belong to different source nodes",
        "IMPORT 5 20": "overlapping import exists for slot range: 5-20",
        "IMPORT 50 50": "all slot states must be STABLE to start a slot migration task.",
        "IMPORT 20 21 MAXBANDWIDTH -1": "MAXBANDWIDTH must be a non-negative number of bytes per second",
        "STATUS ID": ARITY,
        "STATUS ALL x": ARITY,
        "CANCEL foo": "unknown argument",
        "foo x": "unknown argument",
    }
    check_errors(moving.target, "CLUSTER MIGRATION", redis)
    valkey = {
        "20 21": "syntax error",
        "20 21 22": "No end slot for final slot range",
        "20 21 NODE x": "Invalid node name: x",
        f"20 21 NODE {'a' * 40}": f"Unknown node name: {'a' * 40}",
        f"20 21 NODE {source}": "Target node can not be this node.",
        "2 1 NODE x": "Start slot number 2 is greater than end slot number 1.",
        "1 2 2 3 NODE x": "Slot range 2-3 overlaps with previous range 1-2.",
        "NODE x": "No slot ranges specified",
        "6000 6001 NODE x": "Slots are not served by this node.",
        "5000 6000 NODE x": "Requested slots span multiple shards",
        "5 20 NODE x": "I am already migrating slot 5.",
        "50 50 NODE x": "Slots are being manually migrated",
        f"20 21 NODE {target} SLOTSRANGE 21 22 NODE {target}": "Slot ranges in migrations overlap",
    }
    check_errors(moving.source, "CLUSTER MIGRATESLOTS SLOTSRANGE", valkey)
    on_replica = {
        "MIGRATION IMPORT 1 2": "slot migration not allowed on replica.",
        "MIGRATESLOTS SLOTSRANGE 1 2 NODE x": "Slot migration can only be used on primary nodes.",
    }
    check_errors(moving.target_replica, "CLUSTER", on_replica)
    assert len(moving.source.call("CLUSTER", "GETSLOTMIGRATIONS")) == 1
    assert moving.target.call("CLUSTER", "CANCELSLOTMIGRATIONS") == b"ERR No migrations ongoing"
    assert moving.source.call("CLUSTER", "CANCELSLOTMIGRATIONS") == b"OK"
    assert fields(moving.source.call("CLUSTER", "GETSLOTMIGRATIONS")[0])["state"] == b"cancelled"


def test_one_command_moves_slots_to_two_nodes_and_both_status_commands_show_it():
    moving = Moving(cluster_slot_migration_max_archived_tasks="1")
    moving.fill(3)
    source, target, third = (id_of(host) for host in (moving.source, moving.target, moving.third))
    groups = f"SLOTSRANGE 0 10 11 100 200 200 NODE {target} SLOTSRANGE\0 300 400 NODE {third}"
    assert moving.source.call("CLUSTER", "MIGRATESLOTS", *groups.split()) == b"OK"
    imported = moving.end()
    assert " ".join(imported) == (
        "id slots source dest operation state last_error retries create_time start_time end_time "
        f"write_pause_ms {PROGRESS}"
    )
    assert list(imported.values())[1:6] == [
        b"0-100 200-200",
        source.encode(),
        target.encode(),
        b"import",
        b"completed",
    ]
    newer, older = map(fields, moving.source.call("CLUSTER", "GETSLOTMIGRATIONS"))
    assert " ".join(older) == (
        "name operation slot_ranges target_node source_node create_time last_update_time last_ack_time state "
        f"message cow_size remaining_repl_size {PROGRESS}"
    )
    assert (older["name"], older["operation"], older["sent_keys"]) == (imported["id"], b"EXPORT", 3)
    assert (older["state"], newer["state"], newer["slot_ranges"]) == (b"success", b"success", b"300-400")
    assert moving.third.node.core.serving[300]
    assert len(moving.source.call("CLUSTER", "MIGRATION", "STATUS", "ALL")) == 1
    assert moving.source.call("CLUSTER", "MIGRATION", "STATUS", "ID", "unknown") == []
    assert moving.source.call("CLUSTER", "MIGRATION", "CANCEL", "ALL") == 0
    info = moving.source.call("CLUSTER", "INFO")
    assert b"cluster_slot_migration_active_tasks:0" in info
    assert b"cluster_slot_migration_stats_active_trim_completed:2" in info
    assert b"import_bytes:%d\r\n" % imported["sent_bytes"] in moving.target.call("INFO", "stats")
