"""Tests for the aged workloads and their count of live bytes."""

from __future__ import annotations

import pytest

from starling.tools.bench.workloads import aged
from starling.tools.bench.workloads.aging import TYPES, Phase, agings
from tests.tools.bench.conftest import LocalClient

pytestmark = pytest.mark.slow
AGINGS = agings(3000)


def dumped_bytes_after(client: LocalClient, phase: Phase) -> int:
    for requests in phase.requests():
        client.call_all(requests)
    client.local.now_ms += 10
    client.call("CONFIG", "SET", "rdbcompression", "no")
    return sum(len(client.call("DUMP", key)) for key in client.call("KEYS", "*"))


@pytest.mark.parametrize("name", TYPES)
def test_scattered_removal_leaves_about_a_tenth(name: str) -> None:
    client = LocalClient()
    full, left = (dumped_bytes_after(client, phase) for phase in AGINGS[f"aged:scatter:{name}"].phases)
    assert 0 < left < full / 4


@pytest.mark.parametrize("name", TYPES)
def test_shrinking_keeps_every_key_and_about_a_tenth_of_it(name: str) -> None:
    client, sizes = LocalClient(), []
    length = {"string": "STRLEN", "hash": "HKEYS", "list": "LLEN", "set": "SCARD", "zset": "ZCARD"}
    for phase in AGINGS[f"aged:shrink:{name}"].phases:
        dumped_bytes_after(client, phase)
        assert client.call("DBSIZE") == len(phase.numbers)
        size = client.call(length.get(TYPES[name].kind, "XLEN"), "key:3")
        sizes.append(size if isinstance(size, int) else len(size))
    assert 0 < sizes[1] < sizes[0] / 4


def test_a_used_memory_that_misses_half_of_the_data_is_found(monkeypatch: pytest.MonkeyPatch) -> None:
    client = LocalClient()
    client.call_all([("SET", number, b"%020000d" % number) for number in range(500)])
    monkeypatch.setattr(aged, "_COUNTED_KEYS", 100)
    monkeypatch.setattr(aged, "_used_bytes", lambda _: 6_000_000)
    assert aged.used_memory_error(client, 1_000_000) == pytest.approx(-0.5, abs=0.05)
