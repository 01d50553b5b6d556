"""Shows an archiver's reports in `starling status`, INFO and the metrics."""

import json
import math

import pytest

from tests.cluster.node.monitoring.http_client import scrape
from tests.cluster.node.replication.unsharded import Unsharded
from tests.cluster.node.simulated import info_fields, standalone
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
