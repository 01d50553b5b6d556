"""The dashboard's HTTP server. It listens on localhost only, and serves only those who know its token.

    GET  /          the page and its static files
    GET  /stream    server-sent events, one for each part of the page state that changes
    GET  /slot?of=  the details of one slot, given its number or a key
    GET  /heat?by=  the keys, memory or load around the ring
    POST /play      runs an action: {"name": ..., "arguments": {...}}

Every user of the machine can reach this port, so all but the static files need `?token=`, which is in the URL
that the command prints. A cookie would not do, because browsers send it to every port of the host.

Another site that is open in the same browser can also send requests here. The `Host` header must be local,
which defeats DNS rebinding, and `Origin`, if present, must match it.
"""

from __future__ import annotations

import json
import mimetypes
import secrets
import sys
import threading
from collections.abc import Callable, Mapping
from contextlib import suppress
from hmac import compare_digest
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from importlib import resources
from typing import Any
from urllib.parse import parse_qsl, urlsplit

from starling.tools.dashboard.feed import Feed
from starling.tools.dashboard.play.api import Play
from starling.tools.lib.errors import AdminError

HOST = "127.0.0.1"
_HOSTS = {"127.0.0.1", "localhost", "::1"}
"""The host names accepted in the `Host` header. The header's port is not checked, because a browser that
connects through an ssh tunnel sends the tunnel's port.
"""
_REQUEST_BYTES_MAX = 65536
_STALL_S = 10.0
_NO_TOKEN = "Open the URL that `starling dashboard` has printed. Its token is new at each start."
_POLICY = "default-src 'none'; connect-src 'self'; img-src 'self'; script-src 'self'; style-src 'self'"
_HEADERS = {
    "Cache-Control": "no-store",
    "Content-Security-Policy": f"{_POLICY}; base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
    "Cross-Origin-Resource-Policy": "same-origin",
    "Referrer-Policy": "no-referrer",
    "X-Content-Type-Options": "nosniff",
}


def _read_page() -> dict[str, bytes]:
    """Returns the dashboard's HTML, CSS and JavaScript files by URL path. No other file is ever served."""
    folder = resources.files("starling.tools.dashboard") / "page"
    files = {f"/{file.name}": file.read_bytes() for file in folder.iterdir() if file.is_file()}
    files["/"] = files.pop("/index.html")
    return files


class PageServer(ThreadingHTTPServer):
    """The dashboard's HTTP server, with one thread per request or open event stream.

    The `inspect_slot` and `heat` callbacks return the JSON data of /slot and /heat. Port 0 picks a free port.
    Raises AdminError if the port cannot be bound.
    """

    daemon_threads = True

    def __init__(
        self,
        port: int,
        feed: Feed,
        inspect_slot: Callable[[str], Mapping[str, Any]],
        heat: Callable[[str], Mapping[str, Any]],
        play: Play | None = None,
    ) -> None:
        self.feed = feed
        self.inspect_slot = inspect_slot
        self.heat = heat
        self.play = play
        self.token = secrets.token_hex(16)
        self.files = _read_page()
        self.has_ended = threading.Event()
        try:
            super().__init__((HOST, port), _Request)
        except OSError as error:
            raise AdminError(f"port {port} (dashboard) cannot be used: {error.strerror}") from error

    @property
    def url(self) -> str:
        return f"http://{HOST}:{self.server_port}/?token={self.token}"

    def handle_error(self, request: object, client_address: object) -> None:
        """Ignores socket errors, which only mean that the browser closed the connection."""
        if not isinstance(sys.exception(), OSError):
            super().handle_error(request, client_address)  # type: ignore[arg-type]

    def shutdown(self) -> None:
        self.has_ended.set()
        super().shutdown()


class _Request(BaseHTTPRequestHandler):
    server: PageServer
    timeout = _STALL_S

    def do_GET(self) -> None:
        path, query = self._target()
        if not self._admit(path, query):
            return
        if path == "/stream":
            self._stream()
        elif path == "/slot":
            self._query(self.server.inspect_slot, query.get("of", ""))
        elif path == "/heat":
            self._query(self.server.heat, query.get("by", ""))
        elif path in self.server.files:
            kind = mimetypes.guess_type(path)[0] or "text/html"
            self._respond(HTTPStatus.OK, self.server.files[path], kind)
        else:
            self._refuse(HTTPStatus.NOT_FOUND, "Not found")

    def do_POST(self) -> None:
        path, query = self._target()
        if not self._admit(path, query):
            return
        play = self.server.play
        if path != "/play" or play is None:
            self._refuse(HTTPStatus.NOT_FOUND, "The dashboard is read-only; start it with --play")
        else:
            self._act(play)

    def _target(self) -> tuple[str, dict[str, str]]:
        path, query = urlsplit(self.path)[2:4]
        return path, dict(parse_qsl(query))

    def _admit(self, path: str, query: Mapping[str, str]) -> bool:
        """Returns whether the request may be served, and otherwise refuses it."""
        host, origin = self.headers.get("Host", ""), self.headers.get("Origin")
        is_ours = urlsplit(f"//{host}").hostname in _HOSTS and origin in (None, f"http://{host}")
        # A browser sends no Origin with an image or a link, but it says which site asked. Only a link to the
        # page itself is accepted from elsewhere.
        if self.headers.get("Sec-Fetch-Site") in ("same-site", "cross-site") and path != "/":
            is_ours = False
        if not is_ours:
            self._refuse(HTTPStatus.FORBIDDEN, "Open the dashboard at http://localhost or http://127.0.0.1")
            return False
        is_static = path != "/" and path in self.server.files
        if is_static or compare_digest(query.get("token", "").encode(), self.server.token.encode()):
            return True
        self._refuse(HTTPStatus.FORBIDDEN, _NO_TOKEN)
        return False

    def _stream(self) -> None:
        self._begin(HTTPStatus.OK, "text/event-stream")
        number = 0
        with self.server.feed.reading(), suppress(OSError):
            while not self.server.has_ended.is_set():
                number, parts = self.server.feed.after(number, 1.0)
                # Send an SSE comment when nothing has changed, so that a closed page is detected.
                lines = [f"event: {name}\ndata: {text}\n\n" for name, text in parts.items()] or [":\n\n"]
                self.wfile.write("".join(lines).encode())

    def _query(self, read: Callable[[str], Mapping[str, Any]], text: str) -> None:
        try:
            found = read(text)
        except AdminError as error:
            self._refuse(HTTPStatus.CONFLICT, str(error))
        else:
            self._respond(HTTPStatus.OK, json.dumps(found).encode(), "application/json")

    def _act(self, play: Play) -> None:
        length = self.headers.get("Content-Length", "")
        if not length.isdecimal() or int(length) > _REQUEST_BYTES_MAX:
            self._refuse(HTTPStatus.BAD_REQUEST, "Content-Length is missing or too large")
            return
        try:
            request = json.loads(self.rfile.read(int(length)))
            arguments = {str(name): str(value) for name, value in request["arguments"].items()}
            play.act(str(request["name"]), arguments)
        except AdminError as error:  # This comes first because some AdminErrors are also ValueErrors.
            self._refuse(HTTPStatus.CONFLICT, str(error))
        except (AttributeError, KeyError, TypeError, ValueError) as error:
            self._refuse(HTTPStatus.BAD_REQUEST, f"Invalid request: {error!r}")
        else:
            self._respond(HTTPStatus.OK, b"", "text/plain")

    def _refuse(self, status: HTTPStatus, reason: str) -> None:
        self._respond(status, f"{reason}\n".encode(), "text/plain")

    def _respond(self, status: HTTPStatus, body: bytes, kind: str) -> None:
        self._begin(status, kind, {"Content-Length": f"{len(body)}"})
        self.wfile.write(body)

    def _begin(self, status: HTTPStatus, kind: str, headers: Mapping[str, str] | None = None) -> None:
        self.send_response(status)
        for name, value in {"Content-Type": f"{kind}; charset=utf-8", **_HEADERS, **(headers or {})}.items():
            self.send_header(name, value)
        self.end_headers()

    def log_message(self, *_: object) -> None:
        """Suppresses the access log, which would clutter the user's terminal."""
