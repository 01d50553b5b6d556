"""HTTP requests to a simulated node, and metrics as Prometheus reads them."""

from __future__ import annotations

from prometheus_client.parser import text_string_to_metric_families

from tests.cluster.node.single import SingleNode

METRICS_PORT = 9121

Key = tuple[str, frozenset[tuple[str, str]]]


def request(path: str, method: str = "GET") -> bytes:
    """As a client sends it."""
    return f"{method} {path} HTTP/1.1\r\nHost: node\r\n\r\n".encode()


def ask(single: SingleNode, path: str, method: str = "GET") -> tuple[int, bytes]:
    """Status and body of the answer."""
    raw = single.connect(METRICS_PORT)
    answer = answered(raw.send(request(path, method)))
    assert raw.is_closed
    return answer


def answered(data: bytes) -> tuple[int, bytes]:
    """Status and body."""
    head, _, body = data.partition(b"\r\n\r\n")
    return int(head.split()[1]), body


def values(text: str) -> dict[Key, float]:
    """By name and labels. Neither a name nor a sample may come twice."""
    families = list(text_string_to_metric_families(text))
    assert len({each.name for each in families}) == len(families)
    samples = [sample for family in families for sample in family.samples]
    found = {key(sample.name, **sample.labels): sample.value for sample in samples}
    assert len(found) == len(samples)
    return found


def key(name: str, **labels: str) -> Key:
    """Where `values` has a sample."""
    return name, frozenset(labels.items())
