"""Tests for the deltas that turn the AOF into the replication stream."""

from random import Random

from starling.protocol.aof_delta import DeltaEncoder, decode
from starling.protocol.psync import CommandStream
from starling.protocol.resp.large_bulks import command_pieces
from starling.protocol.resp.primitives import encode_command


def round_trip(pieces, aof):
    encoder = DeltaEncoder()
    encoder.add(pieces, bytearray(aof), 0)
    delta = bytes(encoder.finish())
    return delta, b"".join(each if type(each) is bytes else aof[slice(*each)] for each in decode(delta, 0))


def test_any_stream_is_restored_from_any_aof():
    random = Random(0)
    texts = (b"PING", b"REPLCONF GETACK *", b"SELECT 1", b"INCR a", b"MULTI", b"SET k " + b"v" * 400)
    commands = [encode_command(each.split()) for each in texts]
    for _ in range(300):
        both = random.choices(commands, k=30)
        stream, aof = ([each for each in both if random.random() < 0.8] for _ in range(2))
        assert round_trip(stream, b"".join(aof))[1] == b"".join(stream)


def test_a_message_becomes_one_command_of_its_size_on_every_hop():
    for size in range(4, 1100):
        message = encode_command([b"publish", b"c", b"m" * size])
        delta, filler = round_trip([message], b"")
        assert delta == round_trip([filler], b"")[0] == b"f%d" % len(message)
        stream = CommandStream()
        stream.feed(filler)
        argv, raw = stream.next()
        assert argv[0] in (b"PING", b"REPLCONF")
        assert len(raw) == len(message)


def test_a_large_value_is_not_taken_for_a_message():
    value = encode_command([b"PUBLISH", b"c", bytes(1 << 20)])
    assert b"PING" not in round_trip(command_pieces([b"SET", b"k", value]), b"")[1]
