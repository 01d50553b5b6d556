"""Sends HTTP requests to the metrics port of a real node."""

from __future__ import annotations

from contextlib import closing
from http.client import HTTPConnection

from starling.tools.lib.local.cluster import HOST


def get(port: int, path: str, timeout_s: float = 10) -> tuple[int, str]:
    """Sends an HTTP GET and returns the status and body."""
    with closing(HTTPConnection(HOST, port, timeout=timeout_s)) as connection:
        connection.request("GET", path)
        answer = connection.getresponse()
        return answer.status, answer.read().decode()
