from __future__ import annotations

from tests.tools.sim.nodes.hosts import Pair, Recorder


def test_stream_stays_in_order_despite_jitter() -> None:
    pair = Pair()
    pair.network.conditions.jitter_us = 100_000
    for number in range(50):
        pair.client_link.write(b"%d " % number)
    assert pair.client_link.unsent_bytes() > 0
    pair.simulation.run_for(5000)
    assert pair.server.data.split() == [b"%d" % number for number in range(50)]
    assert pair.client_link.unsent_bytes() == 0
    assert pair.client_link.local_address == pair.server_link.peer_address


def test_close_delivers_pending_data_and_notifies_both_ends_once() -> None:
    pair = Pair()
    pair.server_link.write(b"bye")
    pair.server_link.close()
    pair.server_link.write(b"never")
    pair.simulation.run_for(100)
    assert pair.client.data == b"bye"
    assert (pair.client.ends, pair.server.ends) == ([""], [""])


def test_paused_reading_defers_data() -> None:
    pair = Pair()
    pair.server_link.pause_reading()
    pair.client_link.write(b"later")
    pair.simulation.run_for(100)
    assert pair.server.data == b""
    pair.server_link.resume_reading()
    pair.simulation.run_for(1)
    assert pair.server.data == b"later"


def test_partition_delays_streams_and_drops_datagrams() -> None:
    pair = Pair()
    got: list[bytes] = []
    pair.worlds[0].datagram("*", 9000, lambda data, *_: got.append(data))
    sender = pair.worlds[1].datagram("*", 9000, lambda *_: None)
    pair.network.cut(["10.0.0.1"], ["10.0.0.2"])
    pair.client_link.write(b"held")
    sender.send(b"lost", "10.0.0.1", 9000)
    late = Recorder()
    pair.worlds[1].connect("10.0.0.1", 7000, late, timeout_ms=700)
    pair.simulation.run_for(1000)
    assert (pair.server.data, got, late.ends) == (b"", [], ["Connection timed out"])
    pair.network.heal()
    sender.send(b"found", "10.0.0.1", 9000)
    pair.simulation.run_for(1000)
    assert (pair.server.data, got) == (b"held", [b"found"])


def test_loss_drops_the_given_fraction_of_datagrams() -> None:
    pair = Pair()
    got: list[bytes] = []
    pair.worlds[0].datagram("*", 9000, lambda data, *_: got.append(data))
    sender = pair.worlds[1].datagram("*", 9000, lambda *_: None)
    pair.network.conditions.loss = 0.3
    for _ in range(1000):
        sender.send(b"x", "10.0.0.1", 9000)
    pair.simulation.run_for(100)
    assert 620 < len(got) < 780


def test_connect_to_a_closed_port_is_refused() -> None:
    pair = Pair()
    late = Recorder()
    pair.worlds[1].connect("10.0.0.1", 7001, late)
    pair.simulation.run_for(100)
    assert late.ends == ["Connection refused"]


def test_stalled_stream_times_out_only_with_a_stall_limit() -> None:
    pair = Pair()
    stalled, long_timeout = Recorder(), Recorder()
    pair.worlds[1].connect("10.0.0.1", 7000, stalled, stall_ms=700)
    pair.worlds[1].connect("10.0.0.1", 7000, long_timeout)
    pair.simulation.run_for(100)
    pair.network.cut(["10.0.0.1"], ["10.0.0.2"])
    for one in (stalled, long_timeout):
        assert one.link is not None
        one.link.write(b"lost")
    pair.simulation.run_for(1500)
    assert (stalled.ends, long_timeout.ends) == (["Connection timed out"], [])


def test_a_connect_succeeds_if_the_cut_heals_before_its_timeout():
    pair = Pair()
    pair.network.cut(["10.0.0.1"], ["10.0.0.2"])
    long_timeout, short_timeout = Recorder(), Recorder()
    pair.worlds[1].connect("10.0.0.1", 7000, long_timeout, timeout_ms=60_000)
    pair.worlds[1].connect("10.0.0.1", 7000, short_timeout, timeout_ms=1500)
    pair.simulation.run_for(2500)
    pair.network.heal()
    pair.simulation.run_for(1000)
    assert long_timeout.link is not None
    assert short_timeout.ends == ["Connection timed out"]
