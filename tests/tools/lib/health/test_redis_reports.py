"""Diagnoses the INFO fields of Redis, which reports neither its health nor why a sync has failed."""

import pytest

from tests.tools.lib.health.reported import codes

SAVES = {"save": "3600 1", "stop-writes-on-bgsave-error": "yes"}
SAVE_FAILED = {"rdb_last_bgsave_status": "err"}


@pytest.mark.parametrize(
    ("fields", "directives", "is_sick"),
    [
        (SAVE_FAILED, SAVES, True),
        (SAVE_FAILED, SAVES | {"save": ""}, False),
        ({"rdb_last_bgsave_status": "ok"}, SAVES, False),
        ({"aof_enabled": "1", "aof_last_write_status": "err"}, {}, True),
        ({"aof_enabled": "0", "aof_last_write_status": "err"}, {}, False),
    ],
)
def test_a_node_that_replies_misconf_is_sick(fields, directives, is_sick):
    assert codes(fields, fields, directives) == (["sick-primary", "sick-node"] if is_sick else [])


@pytest.mark.parametrize(
    ("fields", "expected"),
    [
        (SAVE_FAILED, ["persistence-failing"]),
        (SAVE_FAILED | {"cluster_not_ready": "it is stopping"}, ["persistence-failing", "not-ready"]),
        ({"aof_enabled": "1", "aof_last_bgrewrite_status": "err"}, ["persistence-failing"]),
        ({"aof_enabled": "0", "aof_last_bgrewrite_status": "err"}, []),
    ],
)
def test_a_failed_save_that_stops_no_write_is_a_warning(fields, expected):
    assert codes(fields, {}, SAVES | {"stop-writes-on-bgsave-error": "no"}) == expected


@pytest.mark.parametrize(
    ("state", "silent_s", "code"),
    [
        ("wait_bgsave", "7", "replica-syncing"),
        ("wait_bgsave", "25", "replication-blocked"),
        ("online", "7", "replication-blocked"),
    ],
)
def test_a_pause_in_a_full_sync_is_no_firewall(state, silent_s, code):
    primary = {"connected_slaves": "1", "slave0": f"ip=10.0.0.2,port=7000,state={state},offset=0,lag=0"}
    replica = {
        "master_link_status": "down",
        "master_sync_in_progress": "1",
        "master_sync_last_io_seconds_ago": silent_s,
    }
    assert codes(primary, replica, {}) == [code]
