"""Helpers that send HTTP requests to a simulated node and parse its Prometheus metrics."""

from __future__ import annotations

from prometheus_client.parser import text_string_to_metric_families

from starling.cluster.node.monitoring.metrics import exposition
from starling.cluster.server.server import Server
from tests.cluster.node.single import SingleNode

METRICS_PORT = 9121

Key = tuple[str, frozenset[tuple[str, str]]]


def request(path: str, method: str = "GET") -> bytes:
    """Encodes an HTTP request."""
    return f"{method} {path} HTTP/1.1\r\nHost: node\r\n\r\n".encode()


def fetch(single: SingleNode, path: str, method: str = "GET") -> tuple[int, bytes]:
    """Sends a request to the metrics port and returns the response's status and body."""
    raw = single.connect(METRICS_PORT)
    answer = parse_response(raw.send(request(path, method)))
    assert raw.is_closed
    return answer


def parse_response(data: bytes) -> tuple[int, bytes]:
    """Splits an HTTP response into its status and body."""
    head, _, body = data.partition(b"\r\n\r\n")
    return int(head.split()[1]), body


def values(text: str) -> dict[Key, float]:
    """Parses metrics into a dict keyed by name and labels, and asserts that there are no duplicates."""
    families = list(text_string_to_metric_families(text))
    assert len({each.name for each in families}) == len(families)
    samples = [sample for family in families for sample in family.samples]
    found = {key(sample.name, **sample.labels): sample.value for sample in samples}
    assert len(found) == len(samples)
    return found


def key(name: str, **labels: str) -> Key:
    """Builds the dict key under which values() stores the Prometheus sample with this metric name and these
    labels.
    """
    return name, frozenset(labels.items())


def scrape(server: Server) -> dict[Key, float]:
    return values(b"".join(exposition(server)).decode())
