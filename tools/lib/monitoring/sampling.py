"""Samples the requests that a node executes, with short bursts of MONITOR.

MONITOR needs no setting and no eviction policy, exists on every server, and ends with its connection, so even
a killed tool leaves nothing behind. It slows a node down, so each burst ends after a fixed number of requests
or bytes. A busy node is thus monitored for a small part of the time, and an idle one throughout.
"""

from __future__ import annotations

import re
import time
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from contextlib import closing
from dataclasses import dataclass, field
from threading import Event
from typing import Any, NamedTuple

from starling.tools.lib.client.connection import Client

BURSTS = 5
BURST_REQUESTS = 4000
BURST_BYTES = 2 * 2**20
_POLL_S = 0.05
_REQUESTS_PER_PIPELINE = 500

_LINE = re.compile(rb"(\d+\.\d+) \[(\d+) (\S+)\] ")
_ARGUMENT = re.compile(rb'"([^"\\]*(?:\\.[^"\\]*)*)"')


class Key(NamedTuple):
    database: int
    name: bytes


@dataclass
class Sample:
    """How often the sampled requests used each key, and for how long the node was monitored."""

    uses: Counter[Key] = field(default_factory=Counter)
    requests: int = 0
    duration_s: float = 0.0

    def rates(self) -> dict[Key, float]:
        """Returns the estimated uses per second of each key."""
        return {key: count / self.duration_s for key, count in self.uses.items()}


def sample_requests(client: Client, duration_s: float, stop: Event, *, reads_only: bool) -> Sample:
    """Monitors a node in bursts that are spread over `duration_s`, or until `stop` is set.

    Pass `reads_only` for a replica, whose writes repeat its primary's. Raises AdminError.
    """
    sample, lines, started_s = Sample(), [], time.monotonic()
    with closing(client):
        for number in range(1, BURSTS + 1):
            end_s = started_s + duration_s * number / BURSTS
            burst, monitored_s = _burst(client, end_s, stop)
            lines += burst
            sample.duration_s += monitored_s
            if stop.wait(max(end_s - time.monotonic(), 0)):
                return sample
        requests = Counter(filter(None, map(parse_line, lines)))
        for (database, _), keys, count in _with_keys(client, requests, reads_only):
            sample.requests += count
            for key in set(keys):
                sample.uses[Key(database, key)] += count
    return sample


def _burst(client: Client, end_s: float, stop: Event) -> tuple[list[bytes], float]:
    """Returns the lines of one MONITOR session, and the time that they cover."""
    lines: list[bytes] = []
    size = 0
    with closing(client):
        client.call("MONITOR")
        started_s = time.monotonic()
        while len(lines) < BURST_REQUESTS and size < BURST_BYTES:
            left_s = end_s - time.monotonic()
            received = [
                line for line in client.receive(min(max(left_s, 0.001), _POLL_S)) if _is_request(line)
            ]
            lines += received
            size += sum(map(len, received))
            if left_s <= 0 or stop.is_set():
                return lines, time.monotonic() - started_s
    # This process may lag behind a busy node, so only the node's own timestamps give the true rate.
    first_s, last_s = (float(line.split(b" ", 1)[0]) for line in (lines[0], lines[-1]))
    return lines, last_s - first_s if last_s > first_s else time.monotonic() - started_s


def _is_request(line: object) -> bool:
    return isinstance(line, bytes) and _LINE.match(line) is not None


Request = tuple[int, tuple[bytes, ...]]
"""A request's database and arguments."""


def parse_line(line: bytes) -> Request | None:
    """Parses a line of MONITOR. Returns None for a script's calls, since its EVAL already names the keys."""
    head = _LINE.match(line)
    if head is None or head[3] == b"lua":
        return None
    args = tuple(
        arg.decode("unicode_escape", "replace").encode("latin-1", "replace") if b"\\" in arg else arg
        for arg in _ARGUMENT.findall(line, head.end())
    )
    return (int(head[2]), args) if args else None


def _with_keys(
    client: Client, requests: Mapping[Request, int], reads_only: bool
) -> Iterator[tuple[Request, Sequence[bytes], int]]:
    """Yields each request that has keys, with its keys and count. The node says where the keys are."""
    names = sorted({args[0].lower() for _, args in requests})
    commands: dict[bytes, Any] = {}
    if names:
        commands = dict(zip(names, client.call("COMMAND", "INFO", *names), strict=True))
    irregular = []
    for request, count in requests.items():
        args = request[1]
        if not (command := commands[args[0].lower()]):
            continue
        flags, first, last, step = command[2:6]
        if reads_only and b"readonly" not in flags:
            continue
        if b"movablekeys" in flags or any(subcommand[3] for each in command[9:10] for subcommand in each):
            irregular.append(request)
        elif first > 0:
            yield request, args[first : (last if last >= 0 else len(args) + last) + 1 : step or 1], count
    for start in range(0, len(irregular), _REQUESTS_PER_PIPELINE):
        some = irregular[start : start + _REQUESTS_PER_PIPELINE]
        replies = client.pipeline([("COMMAND", "GETKEYS", *args) for _, args in some])
        for request, keys in zip(some, replies, strict=True):
            if isinstance(keys, list) and keys:
                yield request, keys, requests[request]
