"""Moves keys and functions between Starling and each newer release with MIGRATE, DUMP and RESTORE."""

from __future__ import annotations

from random import Random

import pytest

from starling.protocol.checksum import crc64
from starling.protocol.rdb.decode import parse_payload
from starling.protocol.rdb.errors import CorruptFile, CorruptPayload
from starling.protocol.rdb.file_reader import FileReader
from tests.peers.content import DATABASES, content, keys_of
from tests.peers.formats import FORMATS
from tests.peers.workloads import FIELD_EXPIRY, STREAM_STATE, commands_for, fill
from tests.support.local import Local
from tests.support.rdb_files import decode_file
from tests.support.server_process import Launch, ServerProcess

pytestmark = pytest.mark.parity


def move_all(source: ServerProcess, target: ServerProcess) -> None:
    target.ok("CONFIG", "SET", "requirepass", "secret")
    for database in reversed(range(DATABASES)):
        source.ok("SELECT", database)
        if keys := keys_of(source):
            source.ok(
                "MIGRATE", "127.0.0.1", target.port, "", database, 30_000, "AUTH", "secret", "KEYS", *keys
            )
    target.ok("CONFIG", "SET", "requirepass", "")
    target.ok("FUNCTION", "RESTORE", source.client.call("FUNCTION", "DUMP").text, "FLUSH")


def values(server: ServerProcess) -> dict[object, object]:
    """Returns the data without the exact expiry times, because MIGRATE sends them as relative TTLs."""
    return {
        key: each if key == "functions" else (each[0], each[1] > 0) for key, each in content(server).items()
    }


def test_keys_arrive_by_migrate_and_go_back(kind: str, launch: Launch, native: ServerProcess) -> None:
    peer = launch(kind, "--sanitize-dump-payload", "yes")
    fill(peer, kind)
    expected = values(peer)
    move_all(peer, native)
    assert (values(native), keys_of(peer)) == (expected, [])
    native.ok("CONFIG", "SET", "rdb-format", FORMATS[kind])
    for key in keys_of(native):
        peer.ok(
            "RESTORE",
            key,
            max(0, int(native.client.call("PTTL", key).text)),
            native.client.call("DUMP", key).text,
        )
    assert values(peer).items() <= expected.items()
    peer.reset()
    native.ok("CONFIG", "SET", "rdb-format", "auto")
    move_all(native, peer)
    assert (values(peer), keys_of(native)) == (expected, [])


def test_migrate_keeps_a_hash_whose_field_ttls_the_target_cannot_hold(
    launch: Launch, native: ServerProcess
) -> None:
    peer = launch("redis-7.2")
    native.run("HSETEX h EX 5000 FIELDS 1 f v", "SET s 1")
    reply = native.do("MIGRATE", "127.0.0.1", peer.port, "", 0, 30_000, "KEYS", "h", "s")
    assert reply == b"-ERR Target instance does not support the hash field TTLs of key 'h'\r\n"
    assert (keys_of(native), keys_of(peer)) == ([b"h"], [b"s"])


@pytest.mark.parametrize("kind", ["redis-8.8", "valkey-9.1"])
def test_damage_to_the_newer_encodings_is_an_error_or_a_usable_value(kind: str, launch: Launch) -> None:
    peer, local, rng = launch(kind, "--rdbcompression", "no"), Local(), Random(0)
    wanted = [each for each in commands_for(kind) if each in (*FIELD_EXPIRY, *STREAM_STATE)]
    peer.run(
        *(each for each in wanted if "large" not in each),
        "SADD set a b",
        f"HSETEX h EX 900 FIELDS 1 f {'v' * 70}",
    )
    for command in ("ARSET array 0 text 3.5 7", "VADD vectors VALUES 2 1 2 e"):
        peer.do(*command.split())
    for key in keys_of(peer):
        payload = peer.client.call("DUMP", key).text
        body, version = payload[:-10], payload[-10:-8]
        for size in range(len(body)):
            with pytest.raises(CorruptPayload):
                parse_payload(body[:size] + version + bytes(8), checksum=False)
            for byte in (0, 0x81, 0xFF, rng.randrange(256)):
                damaged = body[:size] + bytes((byte,)) + body[size + 1 :] + version
                reply = local.call(
                    "RESTORE", "k", 0, damaged + crc64(damaged).to_bytes(8, "little"), "REPLACE"
                )
                if reply == b"OK":
                    assert (
                        local.call("RESTORE", "copy", 0, local.call("DUMP", "k") or payload, "REPLACE")
                        == b"OK"
                    )
                else:
                    assert reply.startswith(b"ERR Bad data format")
    peer.ok("SAVE")
    data = (peer.folder / "dump.rdb").read_bytes()
    for size in range(len(data)):
        with pytest.raises(CorruptFile):
            list(decode_file(data[:size] + bytes((data[size] ^ 0x81,)) + data[size + 1 :]))
        reader = FileReader(on_unsupported=lambda _: None, skips_values=True)
        reader.feed(data[:size])
        list(reader.parts())
        reader.feed(data[size:])
        reader.end()
        list(reader.parts())
        assert reader.is_done
