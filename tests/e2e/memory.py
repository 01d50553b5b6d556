"""Compares used_memory with resident memory: `python -m tests.e2e.memory [--keys 1000000]`.

For each type, a new node is filled with small values. The table shows the growth of used_memory, the growth
of the process's RSS, and the total of MEMORY USAGE.
"""

from __future__ import annotations

import argparse
import socket
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path

from starling.protocol.resp.primitives import encode_command
from starling.tools.up.ports import free_port
from tests.support.process import Process, client_of

Request = list[bytes]
BATCH = 1000
MEMBERS = 5
SAMPLED_KEYS = 200
DEVIATION_MAX = 0.15

KINDS: dict[str, Callable[[int], Request]] = {
    "strings of 100 bytes": lambda at: [b"SET", b"key:%d" % at, b"%0100d" % at],
    "strings that expire": lambda at: [b"SET", b"key:%d" % at, b"%0100d" % at, b"EX", b"%d" % (10_000 + at)],
    "numbers": lambda at: [b"SET", b"key:%d" % at, b"%d" % at],
    "lists": lambda at: [b"RPUSH", b"key:%d" % at, *(b"element:%d" % each for each in _range(at))],
    "hashes": lambda at: [b"HSET", b"key:%d" % at, *(b"field:%d" % each for each in _range(at, 2))],
    "sets": lambda at: [b"SADD", b"key:%d" % at, *(b"member:%d" % each for each in _range(at))],
    "sorted sets": lambda at: [
        b"ZADD",
        b"key:%d" % at,
        *(arg for each in _range(at) for arg in (b"%d" % each, b"member:%d" % each)),
    ],
    "streams": lambda at: [b"XADD", b"key:%d" % at, b"1-1", b"field", b"value:%d" % at],
}


def _range(at: int, times: int = 1) -> range:
    return range(at, at + MEMBERS * times)


def fill(port: int, keys: int, request: Callable[[int], Request]) -> None:
    """Writes the keys in pipelines. Raises AssertionError on an error reply."""
    with socket.create_connection(("127.0.0.1", port)) as link:
        for start in range(0, keys, BATCH):
            count = min(BATCH, keys - start)
            link.sendall(b"".join(encode_command(request(at)) for at in range(start, start + count)))
            _take_lines(link, count, bulks=request(0)[0] == b"XADD")


def _take_lines(link: socket.socket, count: int, *, bulks: bool) -> None:
    got = b""
    lines = count * (2 if bulks else 1)
    while got.count(b"\n") < lines:
        piece = link.recv(1 << 16)
        assert piece, "the node has closed the connection"
        got += piece
    assert b"-" not in {got[:1], *(line[:1] for line in got.split(b"\r\n"))}, got[:200]


def measured(folder: Path, keys: int, request: Callable[[int], Request]) -> tuple[int, int, int]:
    """Fills a new node. Returns the growth of used_memory and of RSS, and the total of MEMORY USAGE."""
    port = free_port()
    process = Process(folder, ["--port", str(port), "--bind", "127.0.0.1", "--save", ""])
    process.wait_for("Ready to accept connections")
    client = client_of(port)
    try:
        fill(port, BATCH, lambda at: [b"SET", b"first:%d" % at, b"value"])  # Warm up one-time allocations.
        before = client.info("memory")
        fill(port, keys, request)
        after = client.info("memory")
        step = max(1, keys // SAMPLED_KEYS)
        sizes = [client.memory_usage(f"key:{at}") or 0 for at in range(0, keys, step)]
    finally:
        client.close()
        process.process.kill()
        process.end()
    grown = [after[name] - before[name] for name in ("used_memory", "used_memory_rss")]
    return grown[0], grown[1], sum(sizes) * keys // len(sizes)


def rows(keys: int, kinds: list[str]) -> Iterator[tuple[str, int, int, int]]:
    for kind in kinds:
        with tempfile.TemporaryDirectory() as folder:
            yield kind, *measured(Path(folder), keys, KINDS[kind])


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--keys", type=int, default=1_000_000)
    parser.add_argument("kinds", nargs="*", default=list(KINDS))
    args = parser.parse_args()
    print(f"{args.keys} keys, bytes a key    used_memory  resident  deviation  MEMORY USAGE")
    worst = 0.0
    for kind, used, resident, usage in rows(args.keys, args.kinds):
        deviation = used / resident - 1
        worst = max(worst, abs(deviation))
        print(
            f"{kind:28}{used / args.keys:13.1f}{resident / args.keys:10.1f}{deviation:10.1%}"
            f"{usage / args.keys:14.1f}",
            flush=True,
        )
    return int(worst > DEVIATION_MAX)


if __name__ == "__main__":
    raise SystemExit(main())
