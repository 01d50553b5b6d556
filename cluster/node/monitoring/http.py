"""The HTTP server on `metrics-port`, for Prometheus and for liveness and readiness probes.

    GET /metrics    the metrics
    GET /live       200 whenever the event loop is running
    GET /ready      200, or 503 with the reason why the node should not get traffic

Each connection carries one request and headers are ignored, so only the request line is parsed. There is no
authentication, so request size, connection time and the number of connections are limited.

prometheus-client's server would not do, because its threads would read the node's state while it changes.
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
"""The maximum lifetime of a connection. It equals Prometheus's default scrape timeout."""

CONNECTIONS_MAX = 256
"""The most simultaneous connections to the metrics port. Beyond it the oldest is closed, so that stalled
clients cannot lock out real ones.
"""
SCRAPES_MAX = 16
"""The same for those that have asked for /metrics, since each holds a large response."""

PATHS: Final = ("/metrics", "/live", "/ready")
_REQUEST = re.compile(rb"([!-~]+) ([!-~]+) HTTP/1\.[0-9]")
_PLAIN = "text/plain; charset=utf-8"
_METRICS = "text/plain; version=0.0.4; charset=utf-8"


class MetricsHost(Protocol):
    """The attributes and methods of the server node (ServerNode) that the metrics HTTP server needs."""

    world: World
    server: Server


class MetricsServer:
    """Tracks the connections to the metrics port."""

    def __init__(self, host: MetricsHost) -> None:
        self.host = host
        self.scrapes = Scrapes(host.world, host.server)
        self._connections: dict[HttpConnection, None] = {}
        self._scraping: dict[HttpConnection, None] = {}

    def accept(self) -> HttpConnection:
        return HttpConnection(self)

    def add(self, connection: HttpConnection, *, is_scrape: bool = False) -> None:
        """Registers a connection, and closes the oldest one if there are too many."""
        group, limit = (self._scraping, SCRAPES_MAX) if is_scrape else (self._connections, CONNECTIONS_MAX)
        group[connection] = None
        if len(group) > limit:
            oldest = next(iter(group))
            self.remove(oldest)
            oldest.abort()

    def remove(self, connection: HttpConnection) -> None:
        """Unregisters a closed connection."""
        self._connections.pop(connection, None)
        self._scraping.pop(connection, None)


class HttpConnection:
    """One connection to the metrics port. It reads a single HTTP request, responds and closes."""

    def __init__(self, metrics_server: MetricsServer) -> None:
        self._metrics_server = metrics_server
        self._link: Link | None = None
        self._timer: Timer | None = None
        self._request = b""
        self._is_head = self._is_served = False

    def connected(self, link: Link) -> None:
        self._link = link
        world = self._metrics_server.host.world
        self._timer = world.call_at(world.now_ms() + CONNECTION_MS, self.abort)
        self._metrics_server.add(self)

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
        self._metrics_server.remove(self)

    def abort(self) -> None:
        """Closes the connection immediately."""
        if self._link is not None:
            self._link.abort()

    def _serve(self, method: str, path: str) -> None:
        host = self._metrics_server.host
        self._is_head = method == "HEAD"
        if path not in PATHS:
            self._refuse(HTTPStatus.NOT_FOUND, f"Available paths: {', '.join(PATHS)}")
        elif method not in ("GET", "HEAD"):
            self._refuse(HTTPStatus.METHOD_NOT_ALLOWED, headers={"Allow": "GET, HEAD"})
        elif path == "/live":
            self._respond(HTTPStatus.OK, b"This node lives\n")
        elif path == "/ready":
            reason = why_not_ready(host.server)
            if reason:
                self._refuse(HTTPStatus.SERVICE_UNAVAILABLE, f"This node is not ready: {reason}")
            else:
                self._respond(HTTPStatus.OK, b"This node is ready\n")
        elif self._link is not None and host.server.is_protected() and not is_local(self._link.peer_address):
            self._refuse(HTTPStatus.FORBIDDEN, "protected-mode is on, and there is no password")
        else:
            self._is_served = True
            self._metrics_server.add(self, is_scrape=True)
            self._metrics_server.scrapes.request(
                lambda text: self._respond(HTTPStatus.OK, text, {"Content-Type": _METRICS})
            )

    def _refuse(self, status: HTTPStatus, reason: str = "", headers: Mapping[str, str] | None = None) -> None:
        self._respond(status, f"{reason or status.phrase}\n".encode(), headers)

    def _respond(self, status: HTTPStatus, body: bytes, headers: Mapping[str, str] | None = None) -> None:
        self._is_served = True
        if self._link is None:
            return
        fields = {"Content-Type": _PLAIN, "Content-Length": f"{len(body)}", "Connection": "close"}
        fields |= headers or {}
        lines = [f"HTTP/1.1 {status.value} {status.phrase}", *(f"{name}: {fields[name]}" for name in fields)]
        head = "".join(f"{line}\r\n" for line in lines) + "\r\n"
        self._link.write(head.encode() + (b"" if self._is_head else body))
        self._link.close()
