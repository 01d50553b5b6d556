from __future__ import annotations

from contextlib import chdir
from pathlib import Path

import pytest
import redis

from starling.cluster.node.clients.ports import StartError
from starling.tools.lib.local.ports import free_port
from tests.cluster.node.single import HOST, SingleNode
from tests.support.process import Start


def test_an_optional_bind_address_may_be_missing() -> None:
    assert SingleNode(bind=f"{HOST} -::1").connect().send(b"PING\r\n") == b"+PONG\r\n"
    with pytest.raises(StartError, match=r"Failed listening on port 7000 \(TCP\), aborting\."):
        SingleNode(bind=f"{HOST} 10.7.7.7")
    with pytest.raises(StartError, match="Failed listening"):
        SingleNode(bind="-10.7.7.7")


def test_config_set_port_keeps_connections_and_restores_the_old_port_on_failure(single: SingleNode) -> None:
    raw = single.connect()
    assert raw.send(b"CONFIG SET port 7100\r\n") == b"+OK\r\n"
    assert raw.send(b"PING\r\n") == b"+PONG\r\n"
    assert single.connect(7100).send(b"PING\r\n") == b"+PONG\r\n"
    assert single.connect().is_closed
    single.network.bind_stream(single.world, HOST, 7200, lambda: raw)
    assert raw.send(b"CONFIG SET port 7200\r\n") == (
        b"-ERR CONFIG SET failed (possibly related to argument 'port') - Unable to listen on this port. "
        b"Check server logs.\r\n"
    )
    assert raw.send(b"CONFIG GET port\r\n") == b"*2\r\n$4\r\nport\r\n$4\r\n7100\r\n"
    assert single.connect(7100).send(b"PING\r\n") == b"+PONG\r\n"


def test_the_metrics_port_can_be_moved_and_reports_errors_like_other_ports(single: SingleNode) -> None:
    raw = single.connect()
    live = b"GET /live HTTP/1.1\r\n\r\n"
    assert single.connect(9121).is_closed
    assert raw.send(b"CONFIG SET metrics-port 9121\r\n") == b"+OK\r\n"
    assert single.connect(9121).send(live).startswith(b"HTTP/1.1 200 OK\r\n")
    assert raw.send(b"CONFIG SET metrics-port 7000\r\n") == (
        b"-ERR CONFIG SET failed (possibly related to argument 'metrics-port') - Unable to listen on this "
        b"port. Check server logs.\r\n"
    )
    assert single.logged(
        "# Warning: Could not create server TCP listening socket *:7000: bind: Address already in use"
    )
    assert raw.send(b"CONFIG GET metrics-port\r\n") == b"*2\r\n$12\r\nmetrics-port\r\n$4\r\n9121\r\n"
    assert single.connect(9121).send(live).startswith(b"HTTP/1.1 200 OK\r\n")
    assert raw.send(b"CONFIG SET metrics-port 0\r\n") == b"+OK\r\n"
    assert single.connect(9121).is_closed
    with pytest.raises(StartError, match=r"Failed listening on port 7000 \(HTTP\), aborting\."):
        SingleNode(metrics_port="7000")


def test_a_unix_socket_that_cannot_be_opened_aborts_startup() -> None:
    with pytest.raises(StartError, match="Failed opening Unix socket: bind: Operation not supported"):
        SingleNode(unixsocket="node.sock")


@pytest.mark.slow
def test_a_node_without_bind_addresses_serves_its_unix_socket(start: Start, tmp_path: Path) -> None:
    config = tmp_path / "redis.conf"
    config.write_text(f"port {free_port()}\nbind 127.0.0.1\nunixsocket s\n")
    for _ in range(2):
        process = start(str(config))
        process.wait_for("Ready to accept connections")
        with chdir(tmp_path), redis.Redis(unix_socket_path="s") as client:
            assert client.config_set("bind", "") and client.config_rewrite()
        process.terminate()
        assert process.end()[0] == 0
    assert "required for the Cluster bus" in start(str(config), "--cluster-enabled", "yes").end()[1]
    assert "Configured to not listen anywhere" in start(str(config), "--unixsocket", "").end()[1]
