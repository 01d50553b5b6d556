from __future__ import annotations

from tests.cluster.node.single import HOST, SingleNode


def test_what_one_refusal_undoes_is_undone_in_the_process_too() -> None:
    """CONFIG SET takes all or nothing: not only in what CONFIG GET tells."""
    single = SingleNode()
    raw = single.connect()
    single.network.bind_stream(single.world, HOST, 7200, lambda: raw)
    assert raw.send(b"CONFIG SET port 7100 tls-port 7200\r\n").startswith(b"-ERR CONFIG SET failed")
    assert single.connect().send(b"PING\r\n") == b"+PONG\r\n"
    assert single.connect(7100).is_closed
    assert single.logged("Possibly related to new port setting. Restoring previous settings.")


def test_a_port_for_tls_comes_and_goes() -> None:
    single = SingleNode()
    raw = single.connect()
    assert raw.send(b"CONFIG SET tls-port 7200\r\n") == b"+OK\r\n"
    assert single.connect(7200).send(b"PING\r\n") == b"+PONG\r\n"
    assert raw.send(b"CONFIG SET tls-port 0 maxclients 10\r\n") == b"+OK\r\n"
    assert single.connect(7200).is_closed
