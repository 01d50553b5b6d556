"""A small S3 server on loopback that fails chosen requests, which a real one cannot be made to do."""

from __future__ import annotations

import os
from base64 import b64encode
from collections.abc import Iterator
from contextlib import suppress
from hashlib import sha256
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Event, Thread
from urllib.parse import parse_qs, urlsplit

import pytest

HANG, LOSE_ANSWER = (0, "hang"), (0, "lose the answer")
SLOW_DOWN, CONFLICT = (503, "SlowDown"), (409, "ConditionalRequestConflict")


class FaultyS3(ThreadingHTTPServer):
    """`faults` has the outcomes of the next requests such as "PUT name": a status and a code, or None."""

    url = "s3://bucket"

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.objects: dict[str, bytes] = {}
        self.parts: dict[int, bytes] = {}
        self.faults: dict[str, list[tuple[int, str] | None]] = {}
        self.requests: list[str] = []
        self.has_object_lock = False
        self.is_closed = Event()


class _Handler(BaseHTTPRequestHandler):
    server: FaultyS3

    def log_message(self, *_: object) -> None:
        pass

    def _serve(self) -> None:
        url, body = urlsplit(self.path), self.rfile.read(int(self.headers.get("Content-Length", 0)))
        method, name = self.command, url.path.removeprefix("/bucket").lstrip("/")
        query = parse_qs(url.query, keep_blank_values=True)
        self.server.requests.append(request := f"{method} {name}".strip())
        fault = (self.server.faults.get(request) or [None]).pop(0)
        if fault == HANG:
            self.server.is_closed.wait()
            return
        status, answer, headers = (
            _error(*fault) if fault and fault[0] else self._apply(method, name, query, body)
        )
        if fault != LOSE_ANSWER:
            with suppress(ConnectionError):
                self.send_response(status)
                for header, value in {"Content-Length": len(answer), "ETag": '"1"', **headers}.items():
                    self.send_header(header, str(value))
                self.send_header("Last-Modified", self.date_time_string())
                self.end_headers()
                self.wfile.write(answer)

    do_GET = do_PUT = do_POST = do_DELETE = _serve  # noqa: N815

    def _apply(self, method: str, name: str, query: dict, body: bytes) -> tuple[int, bytes, dict]:
        objects, parts = self.server.objects, self.server.parts
        if method == "PUT":
            checksum = b64encode(sha256(body).digest()).decode()
            if self.server.has_object_lock and self.headers["x-amz-checksum-sha256"] != checksum:
                return _error(400, "InvalidRequest")
            if "partNumber" in query:
                parts[int(query["partNumber"][0])] = body
            elif name in objects and self.headers["If-None-Match"]:
                return _error(412, "PreconditionFailed")
            else:
                objects[name] = body
            return 200, b"", {"x-amz-checksum-sha256": checksum}
        if method == "POST":
            if "delete" in query:  # Not every store has the bulk delete.
                return _error(501, "NotImplemented")
            if "uploadId" in query:
                objects[name] = b"".join(parts[number] for number in sorted(parts))
            return 200, b"<Result><UploadId>1</UploadId><ETag>1</ETag></Result>", {}
        if method == "DELETE":
            objects.pop(name, None)
            return 204, b"", {}
        if not name:
            return 200, b"<ListBucketResult></ListBucketResult>", {}
        if name not in objects:
            return _error(404, "NoSuchKey")
        first, last = map(int, self.headers["Range"].removeprefix("bytes=").split("-"))
        if not (data := objects[name][first : last + 1]):
            return _error(416, "InvalidRange")
        return 206, data, {"Content-Range": f"bytes {first}-{first + len(data) - 1}/{len(objects[name])}"}


def _error(status: int, code: str) -> tuple[int, bytes, dict]:
    return status, f"<Error><Code>{code}</Code></Error>".encode(), {}


@pytest.fixture
def faulty_s3(monkeypatch) -> Iterator[FaultyS3]:
    """A running server. This process has only its AWS_* variables."""
    for name in [name for name in os.environ if name.startswith("AWS_")]:
        monkeypatch.delenv(name)
    with FaultyS3() as server:
        monkeypatch.setenv("AWS_ENDPOINT_URL", f"http://127.0.0.1:{server.server_port}")
        monkeypatch.setenv("AWS_ACCESS_KEY_ID", "tester")
        monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "hunter2")
        Thread(target=server.serve_forever, args=(0.01,)).start()
        yield server
        server.is_closed.set()
        server.shutdown()
