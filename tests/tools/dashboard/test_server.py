from __future__ import annotations

import http.client
import json
from collections.abc import Iterator
from contextlib import closing
from typing import Any

import pytest

from starling.tools.dashboard.feed import Feed
from starling.tools.dashboard.server import HOST, PageServer
from starling.tools.lib.errors import AdminError
from tests.support.listener import serving
from tests.tools.dashboard.fake_play import FakePlay


def inspect_slot(text: str) -> dict[str, Any]:
    if text == "x":
        raise AdminError("no such slot")
    return {"slot": text}


def heat(metric):
    return {"metric": metric}


@pytest.fixture
def play() -> FakePlay:
    return FakePlay()


@pytest.fixture
def server(play: FakePlay) -> Iterator[PageServer]:
    with serving(PageServer(0, Feed(), inspect_slot, heat, play)) as served:
        yield served


def fetch(server: PageServer, path: str, *request: str, **headers: str) -> tuple[int, str]:
    """Sends a request with the token."""
    return send(server, f"{path}{'&' if '?' in path else '?'}token={server.token}", *request, **headers)


def send(
    server: PageServer, path: str, method: str = "GET", body: str | None = None, **headers: str
) -> tuple[int, str]:
    with closing(http.client.HTTPConnection(HOST, server.server_port, timeout=10)) as connection:
        connection.request(method, path, body, {name.replace("_", "-"): headers[name] for name in headers})
        answer = connection.getresponse()
        return answer.status, answer.read().decode()


@pytest.mark.parametrize("path", ["/?", "/slot?of=1&", "/heat?by=keys&", "/stream?"])
@pytest.mark.parametrize("query", ["", "token=", "token=x", "token=%C3%A9%FF"])
def test_nothing_is_shown_without_the_token(server: PageServer, path: str, query: str) -> None:
    status, text = send(server, path + query)
    assert (status, "Open the URL" in text, server.token in text) == (403, True, False)


def test_the_url_has_the_token_and_the_static_files_do_not(server: PageServer) -> None:
    assert server.url == f"http://{HOST}:{server.server_port}/?token={server.token}"
    assert fetch(server, "/", Sec_Fetch_Site="cross-site")[0] == 200
    for path in server.files.keys() - {"/"}:
        status, text = send(server, path)
        assert (status, server.token in text) == (200, False)


def test_only_the_pages_files_are_served(server: PageServer) -> None:
    assert fetch(server, "/")[0] == 200
    assert [fetch(server, path)[0] for path in ("/../server.py", "/%2e%2e/server.py", "/x")] == [404] * 3


def test_slot_details_and_heat_are_served(server: PageServer) -> None:
    assert fetch(server, "/heat?by=keys") == (200, '{"metric": "keys"}')
    assert fetch(server, "/slot?of=%7Ba%7D+b") == (200, '{"slot": "{a} b"}')
    assert fetch(server, "/slot?of=x") == (409, "no such slot\n")


@pytest.mark.parametrize(
    ("headers", "status"),
    [
        ({"Host": "localhost:1"}, 200),
        ({"Host": "[::1]:80"}, 200),
        ({"Host": "evil.example"}, 403),
        ({"Host": "127.0.0.1.evil.example:80"}, 403),
        ({"Host": "localhost:1", "Origin": "http://localhost:1"}, 200),
        ({"Host": "localhost:1", "Origin": "http://localhost:2"}, 403),
        ({"Origin": "null"}, 403),
    ],
)
def test_foreign_host_or_origin_is_rejected(server: PageServer, headers: dict[str, str], status: int) -> None:
    assert fetch(server, "/", **headers)[0] == status


def test_stream_sends_each_change(server: PageServer) -> None:
    connection = http.client.HTTPConnection(HOST, server.server_port, timeout=10)
    connection.request("GET", f"/stream?token={server.token}")
    answer = connection.getresponse()
    for number in (1, 2):
        server.feed.publish({"cluster": {"number": number}})
        lines = [answer.readline() for _ in range(3)]
        assert lines == [b"event: cluster\n", b'data: {"number":%d}\n' % number, b"\n"]
    assert server.feed.readers == 1
    connection.close()


def test_an_action_needs_the_token(server: PageServer, play: FakePlay) -> None:
    body = json.dumps({"name": "kill", "arguments": {"node": "127.0.0.1:7000"}})
    assert send(server, "/play", "POST", body)[0] == 403
    assert send(server, "/play?token=x", "POST", body)[0] == 403
    assert not play.acts
    assert fetch(server, "/play", "POST", body) == (200, "")
    assert play.acts == [("kill", {"node": "127.0.0.1:7000"})]


@pytest.mark.parametrize(
    ("body", "status", "text"),
    [
        ('{"name": "fly", "arguments": {}}', 409, "there is no 'fly'\n"),
        ('{"name": "kill"}', 400, "Invalid request: KeyError('arguments')\n"),
        ("[]", 400, None),
        ("{", 400, None),
        (" " * 70000, 400, None),
    ],
)
def test_unknown_or_malformed_action_is_rejected(
    server: PageServer, body: str, status: int, text: str | None
) -> None:
    answer = fetch(server, "/play", "POST", body)
    assert answer == (status, text or answer[1])


def test_a_port_in_use_is_named(server: PageServer) -> None:
    with pytest.raises(
        AdminError, match=rf"^port {server.server_port} .* cannot be used: Address already in use$"
    ):
        PageServer(server.server_port, Feed(), inspect_slot, heat)


def test_dashboard_is_read_only_without_play() -> None:
    with serving(PageServer(0, Feed(), inspect_slot, heat)) as server:
        assert fetch(server, "/play", "POST", "{}")[0] == 404
