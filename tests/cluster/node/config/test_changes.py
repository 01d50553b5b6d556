from __future__ import annotations

from tests.cluster.node.single import HOST, RawClient, SingleNode


def test_a_failed_config_set_rolls_back_its_side_effects(single: SingleNode, raw: RawClient) -> None:
    """CONFIG SET is atomic for the listening sockets too, not only for the values that CONFIG GET shows."""
    single.network.bind_stream(single.world, HOST, 7200, lambda: raw)
    assert raw.send(b"CONFIG SET port 7100 tls-port 7200\r\n").startswith(b"-ERR CONFIG SET failed")
    assert single.connect().send(b"PING\r\n") == b"+PONG\r\n"
    assert single.connect(7100).is_closed
    assert single.logged("Possibly related to new port setting. Restoring previous settings.")


def test_the_tls_port_can_be_opened_and_closed_at_runtime(single: SingleNode, raw: RawClient) -> None:
    assert raw.send(b"CONFIG SET tls-port 7200\r\n") == b"+OK\r\n"
    assert single.connect(7200).send(b"PING\r\n") == b"+PONG\r\n"
    assert raw.send(b"CONFIG SET tls-port 0 maxclients 10\r\n") == b"+OK\r\n"
    assert single.connect(7200).is_closed
