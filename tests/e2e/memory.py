"""Compares used_memory with resident memory: `python -m tests.e2e.memory [--keys 1000000]`.

For each type, a new node is filled with small values. The table shows the growth of used_memory, the growth
of the process's RSS, and the total of MEMORY USAGE.
"""

from __future__ import annotations

import argparse
from collections.abc import Callable

from starling.tools.bench.harness.servers import STARLING, running
from starling.tools.lib.client.connection import Client, info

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


def fill(client: Client, keys: int, request: Callable[[int], Request]) -> None:
    for start in range(0, keys, BATCH):
        client.call_all([request(at) for at in range(start, min(start + BATCH, keys))])


def measured(keys: int, request: Callable[[int], Request]) -> tuple[int, int, int]:
    """Fills a new node. Returns the growth of used_memory and of RSS, and the total of MEMORY USAGE."""
    with running(STARLING, core=None) as server:
        client = server.client
        fill(client, BATCH, lambda at: [b"SET", b"first:%d" % at, b"value"])  # Warm up one-time allocations.
        before = info(client, "memory")
        fill(client, keys, request)
        after = info(client, "memory")
        step = max(1, keys // SAMPLED_KEYS)
        sizes = [client.call("MEMORY", "USAGE", f"key:{at}") or 0 for at in range(0, keys, step)]
    grown = [int(after[name]) - int(before[name]) for name in ("used_memory", "used_memory_rss")]
    return grown[0], grown[1], sum(sizes) * keys // len(sizes)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--keys", type=int, default=1_000_000)
    parser.add_argument("kinds", nargs="*", default=list(KINDS))
    args = parser.parse_args()
    print(f"{args.keys} keys, bytes a key    used_memory  resident  deviation  MEMORY USAGE")
    worst = 0.0
    for kind in args.kinds:
        used, resident, usage = measured(args.keys, KINDS[kind])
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
