"""Shows an archiver's reports in `starling status`, INFO and the metrics."""

import json
import math

import pytest

from starling.testing import Server
from tests.cluster.node.monitoring.http_client import scrape
from tests.cluster.node.replication.shard import Shard
from tests.cluster.node.replication.unsharded import Unsharded
from tests.cluster.node.simulated import info_fields, restart, standalone
from tests.support.waiting import until
from tests.tools.lib.health.console import Console
from tests.tools.lib.health.reported import codes

MISSING = {"archive_status": "no-report", "archive_max_lag_seconds": "60"}


def reported(lag_ms, age_ms):
    return MISSING | {"archive_status": "ok", "archive_lag_ms": lag_ms, "archive_report_age_ms": age_ms}


def metrics(host):
    return {name: value for (name, _), value in scrape(host.node.server).items() if "_archive_" in name}


@pytest.mark.parametrize(
    ("primary", "replica", "expected"),
    [
        ({}, {}, []),
        (MISSING, {}, ["archive-behind"]),
        (MISSING, reported("1000", "0"), []),
        (reported("90000", "89000"), reported("1000", "0"), []),
        (reported("61000", "0"), MISSING, ["archive-behind"]),
        (reported("61000", "0"), {"cluster_not_ready": "a reason"}, ["archive-behind", "not-ready"]),
    ],
)
def test_the_latest_report_decides(primary, replica, expected):
    assert codes(primary, replica, {}) == expected


def test_the_lag_grows_without_reports_and_without_points():
    cluster, (host,) = standalone(1)
    assert metrics(host) == {}
    assert b"archive" not in host.call("INFO")
    host.call("CONFIG", "SET", "recovery-max-lag", "5")
    assert metrics(host) == {"starling_archive_lag_seconds": math.inf, "starling_archive_max_lag_seconds": 5}
    for _ in range(3):
        host.call("REPLCONF", "archive-point", "-1")
        cluster.run(1000)
    assert metrics(host)["starling_archive_lag_seconds"] == pytest.approx(3, abs=0.2)
    assert info_fields(host.call("INFO"))["archive_status"] == "no-point"
    host.call("REPLCONF", "archive-point", "500")
    cluster.run(1000)
    host.call("CONFIG", "RESETSTAT")
    assert metrics(host)["starling_archive_lag_seconds"] == pytest.approx(1.5, abs=0.2)


@pytest.mark.slow
@pytest.mark.parametrize("limit_s", [0, 5])
def test_a_dead_archiver_is_a_finding_that_blocks_nothing_until_it_is_retired(starling, limit_s):
    cluster = Unsharded()
    console = Console(starling, cluster)
    assert json.loads(console.run("status {} --json"))["archive"] is None
    if limit_s:
        console.run(f"config set {{}} recovery-max-lag {limit_s}")
        assert "no archiver has reported" in console.findings()["archive-behind"]["text"]
    for host in cluster.hosts:
        host.call("REPLCONF", "archive-point", "1000")
    assert "Archive:     the newest restore point is 1." in console.run("status {}")
    assert console.findings() == {}
    cluster.run((limit_s or 60) * 1000)
    assert "has not reported for" in console.findings()["archive-behind"]["text"]
    assert json.loads(console.run("status {} --json"))["archive"]["lag_seconds"] > (limit_s or 60)
    for options in ("--wait", "--check", f"--can-stop {cluster.replica.node.core.me.node_id}"):
        console.run(f"status {{}} {options}")
    console.run("check {}")
    console.cure("archive-behind")


def expects(host):
    return "archive_status" in info_fields(host.call("INFO", "replication"))


def report_to(*hosts, lag="0"):
    for each in hosts:
        each.call("REPLCONF", "archive-point", lag)


@pytest.mark.slow
@pytest.mark.parametrize("kind", [Unsharded, Shard])
def test_a_dead_archiver_is_expected_after_a_restart_of_all_nodes_until_it_is_retired(starling, kind):
    cluster = kind()
    console = Console(starling, cluster)
    report_to(*cluster.hosts)
    cluster.restart(*cluster.hosts)
    cluster.settle()
    assert all(map(expects, cluster.hosts))
    assert "no archiver has reported" in console.findings()["archive-behind"]["text"]
    console.cure("archive-behind")
    cluster.restart(*cluster.hosts)
    assert not any(map(expects, cluster.hosts))


@pytest.mark.slow
def test_a_new_member_expects_the_archiver_until_it_is_reset():
    cluster = Shard()
    report_to(*cluster.hosts)
    new = cluster.add_host()
    new.call("CLUSTER", "MEET", cluster.primary.host, "7000")
    cluster.until(lambda: expects(new), 30_000)
    new.call("CLUSTER", "RESET")
    assert not expects(new)


@pytest.mark.slow
def test_a_node_that_was_down_learns_of_the_retirement_and_of_the_next_archiver():
    cluster = Shard()
    report_to(*cluster.hosts)
    for lag, is_expected in (("off", False), ("0", True)):
        cluster.replica.crash()
        report_to(*cluster.alive(), lag=lag)
        cluster.replica.start()
        assert expects(cluster.replica) != is_expected
        cluster.run(10_000)
        assert {*map(expects, cluster.hosts)} == {is_expected}


@pytest.mark.parametrize(("settings", "is_stored"), [({"appendonly": "yes"}, True), ({"save": ""}, False)])
def test_a_standalone_server_with_data_files_expects_its_archiver_after_a_restart(settings, is_stored):
    cluster, (host,) = standalone(1, **{"appendonly": "no"} | settings)
    for lag, is_expected in (("none", False), ("0", is_stored), ("off", False)):
        report_to(host, lag=lag)
        cluster.run(200)
        restart(host)
        assert expects(host) == is_expected


@pytest.mark.slow
def test_a_copy_of_the_directory_expects_no_archiver(tmp_path):
    def status(folder, *requests):
        with Server(folder, save="60 1") as server:
            for each in requests:
                server.client().execute_command(each)
            until("the file", (folder / "dump.rdb.archived").exists)
            return server.client().info().get("archive_status")

    (original := tmp_path / "original").mkdir()
    assert status(original, "REPLCONF archive-point 0", "SAVE") == "ok"
    assert status(original.copy(tmp_path / "copy")) is None
    assert status(original) == "no-report"
