from __future__ import annotations

import pytest

from starling.protocol.resp.types import NO_REPLY, OK, ErrorReply, Verbatim
from tests.support.engine_harness import NOW_MS, EngineHarness
from tests.support.oracle import Oracle


def fields(reply: object) -> dict[str, str]:
    assert isinstance(reply, Verbatim)
    rows = (row for row in reply.text.decode().split("\r\n") if ":" in row)
    return dict(row.split(":", 1) for row in rows)


@pytest.mark.parity
def test_info_has_the_fields_of_redis_in_their_order(oracle: Oracle) -> None:
    measured = ("cmdstat_", "errorstat_", "latency_", "db")
    theirs = oracle.call("INFO", "everything").text.decode().split("\r\n")
    reply = EngineHarness().call("INFO", "everything")
    assert isinstance(reply, Verbatim)
    names = [row.split(":")[0] for row in theirs if not row.startswith(measured)]
    ours = [row.split(":")[0] for row in reply.text.decode().split("\r\n") if not row.startswith(measured)]
    ours.remove("starling_version")
    ours.remove("starling_hot_path")
    persistence = {name for name in names if name.startswith("rdb_")} | {"rdb_last_save_time"}
    assert [name for name in ours if name not in persistence] == [
        name for name in names if name not in persistence
    ]


def test_info_reflects_executed_commands() -> None:
    harness = EngineHarness()
    for argv in (("SET", "k", "v"), ("SET", "j", "v", "EX", "9"), ("GET", "k"), ("GET", "no"), ("NOSUCH",)):
        harness.call(*argv)
    info = fields(harness.call("INFO", "everything"))
    assert info["db0"] == "keys=2,expires=1,avg_ttl=0"
    assert (info["keyspace_hits"], info["keyspace_misses"]) == ("1", "1")
    assert info["errorstat_ERR"] == "count=1"
    assert info["cmdstat_set"].startswith("calls=2,")
    assert (info["redis_mode"], info["cluster_enabled"], info["role"]) == ("standalone", "0", "master")
    assert "cmdstat_set" not in fields(harness.call("INFO"))
    assert list(fields(harness.call("INFO", "cluster"))) == ["cluster_enabled"]
    assert fields(harness.call("INFO", "nosuch")) == {}


def test_config_set_notifies_the_host_and_is_atomic() -> None:
    harness = EngineHarness()
    assert harness.call("CONFIG", "SET", "maxclients", "10", "hz", "20") == OK
    assert harness.host.changed == ["maxclients", "hz"]
    harness.host.refuses = "Address already in use"
    assert harness.call("CONFIG", "SET", "port", "7000") == (
        b"ERR CONFIG SET failed (possibly related to argument 'port') - Address already in use"
    )
    assert harness.options.port == 6379
    assert harness.call("CONFIG", "GET", "MAXCL*", "port") == {b"port": b"6379", b"maxclients": b"10"}


@pytest.mark.parametrize(
    ("args", "reply"),
    [
        (("nosuch", "1"), b"ERR Unknown option or number of arguments for CONFIG SET - 'nosuch'"),
        (("user", "x"), b"ERR Unknown option or number of arguments for CONFIG SET - 'user'"),
        (("hz", "1", "x"), b"ERR syntax error"),
        (
            ("hz", "1", "hz", "2"),
            b"ERR CONFIG SET failed (possibly related to argument 'hz') - duplicate parameter",
        ),
        (
            ("port", "x"),
            b"ERR CONFIG SET failed (possibly related to argument 'port') - argument couldn't be parsed into "
            b"an integer",
        ),
    ],
)
def test_config_set_rejects_invalid_arguments(args: tuple[str, ...], reply: bytes) -> None:
    assert EngineHarness().call("CONFIG", "SET", *args) == reply


def test_config_resetstat() -> None:
    harness = EngineHarness()
    harness.call("GET", "k")
    harness.call("NOSUCH")
    harness.call("CONFIG", "RESETSTAT")
    info = fields(harness.call("INFO", "everything"))
    assert (info["keyspace_misses"], info["total_error_replies"]) == ("0", "0")
    assert "cmdstat_get" not in info


def test_config_rewrite() -> None:
    harness = EngineHarness()
    assert harness.call("CONFIG", "REWRITE") == OK
    harness.host.refuses = "The server is running without a config file"
    assert harness.call("CONFIG", "REWRITE") == b"ERR The server is running without a config file"


def test_time_and_saves() -> None:
    harness = EngineHarness()
    assert harness.call("TIME") == [b"%d" % (NOW_MS // 1000), b"7"]
    assert harness.call("LASTSAVE") == 1234
    assert (harness.call("SAVE"), harness.call("BGSAVE")) == (OK, b"Background saving started")
    harness.host.refuses = "Background save already in progress"
    assert harness.call("BGSAVE") == b"ERR Background save already in progress"


@pytest.mark.parametrize(
    ("args", "expected"),
    [
        ((), (None, False, False, False)),
        (("NOSAVE",), (False, False, False, False)),
        (("save", "now"), (True, True, False, False)),
        (("FORCE", "NOW"), (None, True, True, False)),
    ],
)
def test_shutdown(args: tuple[str, ...], expected: tuple[bool | None, bool, bool, bool]) -> None:
    harness = EngineHarness()
    assert harness.call("SHUTDOWN", *args) is NO_REPLY
    assert harness.host.shutdowns == [expected]


@pytest.mark.parametrize(
    "args", [("X",), ("SAVE", "NOSAVE"), ("ABORT", "NOW"), ("ABORT",), ("FAILOVER", "ABORT"), ("FAILOVER",)]
)
def test_invalid_shutdown_options_do_not_shut_down(args: tuple[str, ...]) -> None:
    harness = EngineHarness()
    assert isinstance(harness.call("SHUTDOWN", *args), ErrorReply)
    assert harness.host.shutdowns == []


def test_slowlog_and_latency() -> None:
    harness = EngineHarness()
    harness.call("CONFIG", "SET", "slowlog-log-slower-than", "1000", "latency-monitor-threshold", "5")
    harness.stopwatch.step_usec = 6000
    harness.call("SET", "k", "v")
    harness.stopwatch.step_usec = 0
    entries = harness.call("SLOWLOG", "GET")
    assert entries == [[0, NOW_MS // 1000, 6000, [b"SET", b"k", b"v"], b"127.0.0.1:5000", b""]]
    assert harness.call("SLOWLOG", "LEN") == 1
    assert harness.call("LATENCY", "LATEST") == [[b"command", NOW_MS // 1000, 6, 6]]
    assert harness.call("LATENCY", "HISTORY", "command") == [[NOW_MS // 1000, 6]]
    assert (harness.call("LATENCY", "RESET"), harness.call("LATENCY", "LATEST")) == (1, [])
    assert (harness.call("SLOWLOG", "RESET"), harness.call("SLOWLOG", "LEN")) == (OK, 0)
