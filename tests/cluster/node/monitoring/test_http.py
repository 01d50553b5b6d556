from __future__ import annotations

import subprocess
import sys

import pytest

from starling.cluster.node.monitoring.http import CONNECTION_MS, CONNECTIONS_MAX, REQUEST_BYTES_MAX
from tests.cluster.node.monitoring.http_client import METRICS_PORT, fetch, parse_response, request
from tests.cluster.node.single import SingleNode


@pytest.fixture
def single() -> SingleNode:
    return SingleNode(metrics_port=str(METRICS_PORT))


def test_each_path_returns_its_status_and_body(single: SingleNode) -> None:
    status, body = fetch(single, "/metrics")
    assert (status, body[:6], body[-1:]) == (200, b"# HELP", b"\n")
    assert fetch(single, "/live") == (200, b"This node lives\n")
    assert fetch(single, "/ready?verbose") == (200, b"This node is ready\n")
    assert fetch(single, "/") == (404, b"Available paths: /metrics, /live, /ready\n")
    assert fetch(single, "/metrics", "POST") == (405, b"Method Not Allowed\n")


def test_an_unready_node_is_live_and_reports_the_reason() -> None:
    single = SingleNode(metrics_port=str(METRICS_PORT), cluster_enabled="yes")
    assert fetch(single, "/live")[0] == 200
    assert fetch(single, "/ready") == (503, b"This node is not ready: it has not joined a cluster\n")


def test_head_is_answered_without_the_body(single: SingleNode) -> None:
    heads = []
    for method in ("GET", "HEAD"):
        answer = single.connect(METRICS_PORT).send(request("/live", method))
        heads.append(answer.partition(b"\r\n\r\n")[0])
    assert answer.endswith(b"\r\n\r\n")
    assert heads[0] == heads[1]
    assert b"Content-Length: 16" in heads[1]


@pytest.mark.parametrize(
    ("sent", "status"),
    [
        (b"PING\r\n", 400),
        (b"*1\r\n$4\r\nPING\r\n", 400),
        (b"\x16\x03\x01 hello\r\n", 400),
        (b"GET /live HTTP/2\r\n\r\n", 400),
        (b"x" * (REQUEST_BYTES_MAX + 1), 431),
        (b"GET /live HTTP/1.1\r\n" + b"A: b\r\n" * REQUEST_BYTES_MAX, 431),
    ],
)
def test_malformed_and_oversized_requests_are_rejected(single: SingleNode, sent: bytes, status: int) -> None:
    raw = single.connect(METRICS_PORT)
    assert parse_response(raw.send(sent))[0] == status
    assert raw.is_closed


def test_a_request_may_arrive_slowly_until_the_timeout(single: SingleNode) -> None:
    raw, endless = single.connect(METRICS_PORT), single.connect(METRICS_PORT)
    answer = b"".join(raw.send(bytes((each,)), wait_ms=1) for each in request("/live"))
    assert parse_response(answer + raw.take())[0] == 200
    assert endless.send(b"GET ", wait_ms=CONNECTION_MS - 1000) == b""
    assert not endless.is_closed
    assert endless.send(b"/li", wait_ms=1000) == b""
    assert endless.is_closed


def test_the_oldest_stalled_connection_is_closed_at_the_limit(single: SingleNode) -> None:
    stalled = [single.connect(METRICS_PORT) for _ in range(CONNECTIONS_MAX)]
    assert not any(each.is_closed for each in stalled)
    assert fetch(single, "/live")[0] == 200
    assert [each.is_closed for each in stalled] == [True] + [False] * (CONNECTIONS_MAX - 1)
    assert single.connect().send(b"PING\r\n") == b"+PONG\r\n"


def test_many_probes_may_connect_before_any_asks(single: SingleNode) -> None:
    probes = [single.connect(METRICS_PORT) for _ in range(40)]
    assert all(each.send(b"GET /ready HTTP/1.0\r\n\r\n").startswith(b"HTTP/1.1 200") for each in probes)


def test_protected_mode_hides_metrics_but_not_probes_from_remote_clients() -> None:
    single = SingleNode(metrics_port=str(METRICS_PORT), protected_mode="yes")
    assert fetch(single, "/metrics") == (403, b"protected-mode is on, and there is no password\n")
    assert [fetch(single, path)[0] for path in ("/live", "/ready")] == [200, 200]
    single.restart(requirepass="secret")
    assert fetch(single, "/metrics")[0] == 200


@pytest.mark.slow
def test_prometheus_client_is_imported_only_with_a_metrics_port() -> None:
    program = (
        "import sys\n"
        "from tests.cluster.node.single import SingleNode\n"
        "SingleNode()\n"
        "assert 'prometheus_client' not in sys.modules\n"
        "SingleNode(metrics_port='9121')\n"
        "assert 'prometheus_client' in sys.modules\n"
    )
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
