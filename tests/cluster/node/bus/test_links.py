"""Links by themselves; what two buses do with them is in test_bus.py and test_sealed_bus.py."""

from __future__ import annotations

import pytest

from starling.protocol.gossip.codec import encode
from tests.cluster.node.bus.bus_pair import FIRST, SECOND, Two, large_view, probe

SECRET = ("a secret of the cluster",)


@pytest.mark.parametrize("secrets", [(), (SECRET, SECRET)])
def test_what_waits_for_a_link_has_a_limit(secrets: tuple[tuple[str, ...], ...]) -> None:
    two = Two(*secrets)
    size = len(encode(large_view()))
    two.buses[0].sendbuf_limit = 2 * size
    for _ in range(5):
        two.buses[0].send(SECOND, large_view())
    (link,) = two.buses[0].describe()
    assert link.unsent_bytes == 3 * size
    two.simulation.run_for(50)
    assert two.got[1] == [(FIRST._replace(by_link=True), large_view())] * 3
    assert two.buses[0].stats.frames_dropped == 2


@pytest.mark.parametrize("first", [b"GET / HTTP/1.1\r\n", b"STARLNG3\x42\x68", b"\0"])
def test_who_is_no_node_is_put_off_at_once(first: bytes) -> None:
    two = Two()
    stranger = two.stranger(first)
    assert not stranger.is_open
    assert not stranger.heard
    assert two.buses[1].stats.corrupt == 1


def test_who_speaks_tls_to_a_node_without_it_is_told_apart_in_the_log() -> None:
    two = Two()
    two.stranger(b"\x16\x03\x01\x02\x00\x01")
    assert two.logged(1)[0].endswith(": unexpected TLS; check tls-cluster")


def test_an_opener_is_known_when_its_first_words_are_whole() -> None:
    two = Two()
    assert two.stranger(b"STARLNG1\x42").is_open
    assert two.buses[1].describe() == []
    assert two.stranger(b"STARLNG1\x42\x68" + encode(probe())).is_open
    (link,) = two.buses[1].describe()
    assert (link.host, link.bus_port) == ("10.9.9.9", 17000)
