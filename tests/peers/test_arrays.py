"""Exchanges arrays with Redis 8.8, and keeps them away from the servers that cannot hold them."""

from __future__ import annotations

import pytest

from tests.support.server_process import STARLING, Launch, ServerProcess
from tests.support.types.array import KEYS, TEXT_KEY, Requests
from tests.support.waiting import until

pytestmark = pytest.mark.parity


def write(server: ServerProcess, seed: int) -> None:
    requests = Requests(seed)
    for _ in range(200):
        server.do(*requests.request())
    server.do("ARINSERT", KEYS[0], "last")


def content(server: ServerProcess) -> list[bytes]:
    return [server.do("ARSCAN", key, 0, (1 << 64) - 2) + server.do("ARNEXT", key) for key in KEYS]


def test_arrays_are_replicated_in_both_directions(launch: Launch, ours: ServerProcess) -> None:
    peer = launch("redis-8.8")
    for seed, (primary, replica) in enumerate(((peer, ours), (ours, peer))):
        primary.run("REPLICAOF NO ONE")
        replica.run("FLUSHALL")
        write(primary, seed)
        replica.replicate(primary)
        assert content(replica) == content(primary)
        write(primary, seed + 2)
        replica.catch_up(primary)
        assert content(replica) == content(primary)


def test_only_a_file_with_an_array_has_the_format_of_redis_8_8(launch: Launch, native: ServerProcess) -> None:
    write(native, 0)
    native.run("CONFIG SET rdb-format valkey-9")
    native.save()
    for kind in ("redis-8.8", STARLING):
        assert content(launch(kind, files=native.folder)) == content(native)
    refusing = launch("redis-7.4", files=native.folder, wait=False)
    assert (refusing.exit_code(), "RDB format version 14" in refusing.log) == (1, True)
    native.run("CONFIG SET rdb-format auto")
    native.do("DEL", *KEYS, TEXT_KEY)
    native.save()
    assert (native.folder / "dump.rdb").read_bytes().startswith(b"REDIS0010")


@pytest.mark.parametrize("older", ["redis-7.4", "valkey-9.1"])
def test_a_server_without_arrays_is_refused(older: str, launch: Launch, native: ServerProcess) -> None:
    peer = launch(older)
    native.run("SET kept 1", "ARSET a 0 x")
    assert b"version or checksum" in native.do("MIGRATE", "127.0.0.1", peer.port, "a", 0, 30_000)
    assert native.run("DEL a") == b":1\r\n"
    peer.replicate(native)
    native.run("MULTI", "ARSET a 0 x", "SET later 1", "EXEC")
    native.wait_for_log("it does not support the type array")
    native.wait_for_log("cannot be synced: there are keys of the type array")
    assert peer.run("MGET kept later") == b"*2\r\n$1\r\n1\r\n$-1\r\n"
    native.run("DEL a")
    until("the full sync", lambda: peer.do("GET", "later") == b"$1\r\n1\r\n")


def test_a_server_without_arrays_is_still_refused_after_a_restart_from_the_aof(launch: Launch) -> None:
    native, peer = launch(STARLING, "--appendonly", "yes"), launch("redis-7.4")
    native.run("SET kept 1")
    peer.replicate(native)
    native.run("MULTI", "ARSET a 0 x", "SET later 1", "EXEC")
    native.wait_for_log("it does not support the type array")
    native.shutdown()
    native.start()

    def is_refused() -> bool:
        return "cannot be synced" in native.log.rpartition("Ready to accept")[2]

    until("the replica's return", lambda: is_refused() or "unknown command" in peer.log)
    assert is_refused()
