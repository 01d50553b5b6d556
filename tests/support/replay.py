"""Sends seeded random requests to one node and prints the results, to compare the Cython-compiled build with
the pure-Python build.

Usage: python -m tests.support.replay SEED RUNS

Both builds must print the same replies, data, statistics and AOF contents. Requests are split across reads at
random positions. The node runs in the simulator, so nothing depends on real time.
"""

from __future__ import annotations

import sys
from hashlib import sha1
from random import Random

import starling
from starling.protocol.resp.primitives import encode_command
from tests.cluster.node.single import RawClient, SingleNode
from tests.parity.drive import LATER, SOON, Family
from tests.parity.families import families

UNUSUAL_REQUESTS = (b"PING\r\n", b"\r\n", b"*0\r\n", b"get k\r\n", b"*1\r\n$4\r\nPING\r\n")
MALFORMED_REQUESTS = (
    b"*x\r\n",
    b"*1\r\n$-1\r\n",
    b"*2\r\n:1\r\n",
    b"GET 'a\r\n",
    b"*-5\r\n",
    b"*01\r\n$4\r\nPING\r\n",
)
SESSION_COMMANDS = [
    "MULTI",
    "EXEC",
    "DISCARD",
    "WATCH k",
    "HELLO 3",
    "HELLO 2",
    "CLIENT REPLY SKIP",
    "RESET",
    "SELECT 1",
]


def bytes_of(rng: Random, family: Family) -> bytes:
    """Returns random RESP requests for one connection, drawn from `family` (a group of related commands).
    Some are malformed on purpose.
    """
    made = bytearray()
    for command in family.cases().draw(rng).script:
        if command[0] in (LATER, SOON):
            continue
        made += encode_command(command)
        chance = rng.random()
        if chance < 0.04:
            made += encode_command([arg.encode() for arg in rng.choice(SESSION_COMMANDS).split()])
        elif chance < 0.06:
            made += rng.choice(UNUSUAL_REQUESTS)
    if rng.random() < 0.05:
        made += rng.choice(MALFORMED_REQUESTS)
    return bytes(made)


def send(rng: Random, raw: RawClient, data: bytes) -> bytes:
    """Sends the data in chunks of random size and returns the replies."""
    replies, at = b"", 0
    while at < len(data) and not raw.is_closed:
        size = rng.choice((1, 7, 40, 500, 10_000, 1_000_000))
        replies += raw.send(data[at : at + size], 1)
        at += size
    return replies + raw.take(5)


def main(seed: int, runs: int) -> None:
    """Sends random requests on `runs` connections and prints a hash of each one's replies. Then prints the
    node's data digest, statistics and file hashes.
    """
    print(starling.IS_COMPILED, file=sys.stderr)
    rng, single = Random(seed), SingleNode(appendonly="yes", appendfsync="no")
    driven = [family for _, family in sorted(families().items()) if isinstance(family, Family)]
    for run in range(runs):
        raw = single.connect()
        replies = send(rng, raw, bytes_of(rng, driven[run % len(driven)]))
        print(run, sha1(replies).hexdigest(), replies[-300:])
    raw = single.connect()
    server = single.node.server
    print(raw.send(encode_command([b"DEBUG", b"DIGEST"])))
    for name, stats in sorted(server.statistics.commands.items()):
        print(name, stats.calls, stats.rejected_calls, stats.failed_calls)
    print(sorted(server.statistics.errors.items()), server.dirty)
    print([(each.hits, each.misses, each.expired, len(each)) for each in server.databases])
    for name, content in sorted(single.disk.contents.items()):
        print(name, sha1(content).hexdigest(), len(content))


if __name__ == "__main__":
    main(int(sys.argv[1]), int(sys.argv[2]))
