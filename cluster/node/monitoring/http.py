"""What listens at `metrics-port`: HTTP for Prometheus, and for probes of whether the node lives and is ready.

    GET /metrics    the metrics
    GET /live       200: the event loop turns, or there would be no answer
    GET /ready      200, or 503 with the reason why clients should not be sent here

There is one request a connection, and no header changes the answer, so it takes no more than a look at the
first line. Anyone who reaches the port may ask: what one asker can take is bounded in bytes, in time and in
connections.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from http import HTTPStatus
from typing import Final, Protocol

from starling.cluster.node.clients.addresses import is_local
from starling.cluster.node.monitoring.readiness import why_not_ready
from starling.cluster.node.monitoring.scrapes import Scrapes
from starling.cluster.node.world import Link, Timer, World
from starling.cluster.server.server import Server

REQUEST_BYTES_MAX = 8192
CONNECTION_MS = 10_000
"""From the first packet to the last; Prometheus waits no longer either."""

CONNECTIONS_MAX = 16
"""One more ends the oldest: an honest one needs a moment, and must not be locked out by those that stall."""

PATHS: Final = ("/metrics", "/live", "/ready")
_REQUEST = re.compile(rb"([!-~]+) ([!-~]+) HTTP/1\.[0-9]")
_PLAIN = "text/plain; charset=utf-8"
_METRICS = "text/plain; version=0.0.4; charset=utf-8"


class MonitoredHost(Protocol):
    """What is told of, and how it is reached."""

    world: World
    server: Server

    def is_protected(self) -> bool: ...


class Monitor:
    """All connections to the port."""

    def __init__(self, host: MonitoredHost) -> None:
        self.host = host
        self.scrapes = Scrapes(host.world, host.server)
        self._connections: dict[HttpConnection, None] = {}

    def accept(self) -> HttpConnection:
        """Somebody connects."""
        return HttpConnection(self)

    def joined(self, connection: HttpConnection) -> None:
        """A connection stands."""
        self._connections[connection] = None
        if len(self._connections) > CONNECTIONS_MAX:
            oldest = next(iter(self._connections))
            self.left(oldest)
            oldest.abort()

    def left(self, connection: HttpConnection) -> None:
        """A connection has ended."""
        self._connections.pop(connection, None)


class HttpConnection:
    """One request and its answer: an Endpoint of the World."""

    def __init__(self, monitor: Monitor) -> None:
        self._monitor = monitor
        self._link: Link | None = None
        self._timer: Timer | None = None
        self._request = b""
        self._is_head = self._is_served = False

    def connected(self, link: Link) -> None:
        self._link = link
        world = self._monitor.host.world
        self._timer = world.call_at(world.now_ms() + CONNECTION_MS, self.abort)
        self._monitor.joined(self)

    def received(self, data: bytes) -> None:
        if self._is_served:
            return
        self._request += data
        line, has_line, _ = self._request.partition(b"\r\n")
        request = _REQUEST.fullmatch(line)
        if has_line and request is None:
            self._refuse(HTTPStatus.BAD_REQUEST)
        elif request is not None and b"\r\n\r\n" in self._request[:REQUEST_BYTES_MAX]:
            self._serve(request[1].decode(), request[2].decode().partition("?")[0])
        elif len(self._request) > REQUEST_BYTES_MAX:
            self._refuse(HTTPStatus.REQUEST_HEADER_FIELDS_TOO_LARGE)

    def closed(self, _reason: str) -> None:
        self._link = None
        if self._timer is not None:
            self._timer.cancel()
        self._monitor.left(self)

    def abort(self) -> None:
        """Ends it at once."""
        if self._link is not None:
            self._link.abort()

    def _serve(self, method: str, path: str) -> None:
        host = self._monitor.host
        self._is_head = method == "HEAD"
        if path not in PATHS:
            self._refuse(HTTPStatus.NOT_FOUND, f"There are {', '.join(PATHS)}")
        elif method not in ("GET", "HEAD"):
            self._refuse(HTTPStatus.METHOD_NOT_ALLOWED, headers={"Allow": "GET, HEAD"})
        elif path == "/live":
            self._answer(HTTPStatus.OK, b"This node is alive\n")
        elif path == "/ready":
            reason = why_not_ready(host.server)
            if reason:
                self._refuse(HTTPStatus.SERVICE_UNAVAILABLE, f"This node is not ready: {reason}")
            else:
                self._answer(HTTPStatus.OK, b"This node is ready\n")
        elif self._link is not None and host.is_protected() and not is_local(self._link.peer_address):
            self._refuse(HTTPStatus.FORBIDDEN, "protected-mode is on, and there is no password")
        else:
            self._is_served = True
            self._monitor.scrapes.ask(
                lambda text: self._answer(HTTPStatus.OK, text, {"Content-Type": _METRICS})
            )

    def _refuse(self, status: HTTPStatus, reason: str = "", headers: Mapping[str, str] | None = None) -> None:
        self._answer(status, f"{reason or status.phrase}\n".encode(), headers)

    def _answer(self, status: HTTPStatus, body: bytes, headers: Mapping[str, str] | None = None) -> None:
        self._is_served = True
        if self._link is None:
            return
        told = {"Content-Type": _PLAIN, "Content-Length": f"{len(body)}", "Connection": "close"}
        told |= headers or {}
        lines = [f"HTTP/1.1 {status.value} {status.phrase}", *(f"{name}: {told[name]}" for name in told)]
        head = "".join(f"{line}\r\n" for line in lines) + "\r\n"
        self._link.write(head.encode() + (b"" if self._is_head else body))
        self._link.close()
