from __future__ import annotations

import subprocess
import sys

import pytest

from starling.cluster.node.monitoring.http import CONNECTION_MS, CONNECTIONS_MAX, REQUEST_BYTES_MAX
from tests.cluster.node.monitoring.http_client import METRICS_PORT, answered, ask, request
from tests.cluster.node.single import SingleNode


@pytest.fixture
def single() -> SingleNode:
    return SingleNode(metrics_port=str(METRICS_PORT))


def test_each_path_has_its_answer(single: SingleNode) -> None:
    status, body = ask(single, "/metrics")
    assert (status, body[:6], body[-1:]) == (200, b"# HELP", b"\n")
    assert ask(single, "/live") == (200, b"This node is alive\n")
    assert ask(single, "/ready?verbose") == (200, b"This node is ready\n")
    assert ask(single, "/") == (404, b"Available paths: /metrics, /live, /ready\n")
    assert ask(single, "/metrics", "POST") == (405, b"Method Not Allowed\n")


def test_a_node_that_is_not_ready_lives_and_says_why(single: SingleNode) -> None:
    single = SingleNode(metrics_port=str(METRICS_PORT), cluster_enabled="yes")
    assert ask(single, "/live")[0] == 200
    assert ask(single, "/ready") == (503, b"This node is not ready: it has not joined a cluster\n")


def test_head_is_answered_without_the_body(single: SingleNode) -> None:
    heads = []
    for method in ("GET", "HEAD"):
        answer = single.connect(METRICS_PORT).send(request("/live", method))
        heads.append(answer.partition(b"\r\n\r\n")[0])
    assert answer.endswith(b"\r\n\r\n")
    assert heads[0] == heads[1]
    assert b"Content-Length: 19" in heads[1]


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
def test_what_is_no_request_is_refused(single: SingleNode, sent: bytes, status: int) -> None:
    raw = single.connect(METRICS_PORT)
    assert answered(raw.send(sent))[0] == status
    assert raw.is_closed


def test_a_request_may_come_byte_by_byte_but_not_for_ever(single: SingleNode) -> None:
    raw, endless = single.connect(METRICS_PORT), single.connect(METRICS_PORT)
    answer = b"".join(raw.send(bytes((each,)), wait_ms=1) for each in request("/live"))
    assert answered(answer + raw.take())[0] == 200
    assert endless.send(b"GET ", wait_ms=CONNECTION_MS - 1000) == b""
    assert not endless.is_closed
    assert endless.send(b"/li", wait_ms=1000) == b""
    assert endless.is_closed


def test_those_that_stall_give_way_to_new_ones(single: SingleNode) -> None:
    stalled = [single.connect(METRICS_PORT) for _ in range(CONNECTIONS_MAX)]
    assert not any(each.is_closed for each in stalled)
    assert ask(single, "/live")[0] == 200
    assert [each.is_closed for each in stalled] == [True] + [False] * (CONNECTIONS_MAX - 1)
    assert single.connect().send(b"PING\r\n") == b"+PONG\r\n"


def test_a_protected_node_tells_strangers_no_more_than_how_it_is() -> None:
    single = SingleNode(metrics_port=str(METRICS_PORT), protected_mode="yes")
    assert ask(single, "/metrics") == (403, b"protected-mode is on, and there is no password\n")
    assert [ask(single, path)[0] for path in ("/live", "/ready")] == [200, 200]
    single.world.kill()
    single.start(requirepass="secret")
    assert ask(single, "/metrics")[0] == 200


def test_only_a_node_with_the_port_loads_the_library() -> None:
    program = (
        "import sys\n"
        "from tests.cluster.node.single import Single\n"
        "Single()\n"
        "assert 'prometheus_client' not in sys.modules\n"
        "Single(metrics_port='9121')\n"
        "assert 'prometheus_client' in sys.modules\n"
    )
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
