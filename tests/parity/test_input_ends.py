"""Sends random pipelines that wait, and whose input ends at any byte, to each kind of port and to Redis.

The end of input queues behind the requests before it. Only a command that blocks in Redis too is cancelled,
together with what follows it. The effects must equal Redis's, and a half-closed client must get at least
Redis's replies.

Redis's own result must not depend on timing. So a pipeline fits in one of its reads, and a wait either ends
before the input does or never.
"""

import math
import os
from contextlib import contextmanager, nullcontext, suppress
from dataclasses import dataclass, replace
from functools import cache
from random import Random

import pytest

from starling.cluster.node.clients.stalls import GAVE_UP_MS
from starling.protocol.resp.primitives import encode_command
from starling.testing import Cluster, Server
from starling.tools.lib.errors import WaitTimeoutError
from starling.tools.sim.nodes.cluster import PORT
from tests.cluster.node.simulated import standalone
from tests.cluster.node.standalone.clients import STANDALONE, unsharded
from tests.cluster.node.standalone.routing.cluster import Routed
from tests.parity.ports import RealPort, SimulatedPort
from tests.support.oracle import Oracle

pytestmark = [pytest.mark.parity, pytest.mark.timeout(900)]

FIRST = int(os.environ.get("STARLING_PARITY_SEED", "0"))
SEEDS = [
    pytest.param(range(FIRST, FIRST + 32), id="first"),
    pytest.param(range(FIRST + 32, FIRST + 500), id="more", marks=pytest.mark.release),
]
TAGS = ("{a}", "{b}", "{c}")
"""Each is on another of three shards."""
MALFORMED = ("*x\r\n", "*1\r\n+PING\r\n", "*1\r\n$-5\r\n", 'ECHO "open\r\n')
REDIS_READ_BYTES = 16 * 1024
SET_UP = (
    *(f"DEL {tag}n {tag}log {tag}full {tag}empty {tag}served" for tag in TAGS),
    *(f"RPUSH {tag}full a b c d e f g h i j k l m n o p" for tag in TAGS),
    "ACL SETUSER app resetkeys",
    "CONFIG SET slowlog-max-len 128",
)
READS = (
    *(f"GET {tag}n" for tag in TAGS),
    *(f"LRANGE {tag}{name} 0 -1" for tag in TAGS for name in ("log", "full", "empty", "served")),
    "CONFIG GET slowlog-max-len",
    "ACL GETUSER app",
)


@dataclass(frozen=True)
class Case:
    head: tuple[str, ...]
    """The requests whose replies the client reads before it ends its input."""
    tail: tuple[str, ...]
    cut_bytes: int
    """How much of the last request is missing."""
    obstacle: str
    """What holds the tail up while the input ends. A lifted pause instead ends just before the input does."""
    end: str
    end_after_ms: int
    is_new: bool
    """Whether these are the first requests of the connection."""


def draw_requests(rng, *, is_head):
    tag, number = rng.choice(TAGS), rng.randrange(1000)
    count, log = f"INCR {tag}n", f"RPUSH {tag}log {number}"
    if is_head and rng.random() < 0.4:
        return [rng.choice((f"BLPOP {tag}served 0", f"BLPOP {tag}empty 0.005", "WAIT 9 5"))]
    if not is_head and rng.random() < 0.15:
        blocking = (f"BLPOP {tag}empty 0", f"BLMOVE {tag}empty {tag}log LEFT RIGHT 0", "WAIT 9 0")
        return [rng.choice((*blocking, "QUIT", rng.choice(MALFORMED)))]
    choices = (
        [log],
        [log, count],
        [count] * 40,
        [f"GET {tag}n"],
        [rng.choice(("PING", f"INCR {tag}full", "GET", "WAIT 0 0", "DBSIZE"))],
        ["MSET " + " ".join(f"{each}n {number}" for each in TAGS)],
        [f"BLPOP {tag}full 0"],
        [f"EVAL return(redis.call('INCR',KEYS[1])) 1 {tag}n"],
        [f"ACL SETUSER app ~{number}"],
        [f"CONFIG SET slowlog-max-len {number}"],
        ["MULTI", log, f"BLPOP {tag}empty 0", rng.choice(("EXEC", "EXEC", "DISCARD"))],
        [f"WATCH {tag}n", rng.choice((count, log)), "MULTI", log, "EXEC"],
    )
    return rng.choice(choices)


def draw_case(seed):
    rng = Random(seed)
    head = [each for _ in range(rng.choice((0, 1, 4))) for each in draw_requests(rng, is_head=True)]
    tail = [each for _ in range(rng.choice((2, 4, 10))) for each in draw_requests(rng, is_head=False)]
    cut_bytes = 0
    if rng.random() < 0.3:
        del tail[rng.randint(1, len(tail)) :]
        cut_bytes = rng.randrange(len(encoded(tail[-1:])))
    obstacle = rng.choice(("", "", "script", "stall", "pause", "lifted pause"))
    end = rng.choice(("half_close", "close"))
    # After a close, only CLIENT LIST shows when the server is done, so the client must have been listed.
    is_new = end == "half_close" and rng.random() < 0.5
    return Case(tuple(head), tuple(tail), cut_bytes, obstacle, end, rng.choice((0, 0, 1, 3, 300)), is_new)


def encoded(requests):
    return b"".join(
        each.encode() if each in MALFORMED else encode_command(each.encode().split()) for each in requests
    )


@contextmanager
def paused(port):
    for admin in port.admins:
        assert admin.ask("CLIENT PAUSE 600000 WRITE") == [b"OK"]
    yield
    for admin in port.admins:
        assert admin.ask("CLIENT UNPAUSE") == [b"OK"]


@contextmanager
def running_script(port, admin):
    admin.write(encode_command([b"EVAL", port.long_script.encode(), b"0"]))
    port.idle(3)
    yield
    assert admin.take(1) == [None]


def send_head(port, client, case, more):
    with paused(port) if case.obstacle == "lifted pause" else nullcontext():
        client.write(encoded(case.head) + more)
        port.idle(10 * (case.obstacle == "lifted pause"))
    for index, request in enumerate(case.head):
        if "served" in request:
            client.wait(index)
            port.idle(case.end_after_ms)
            port.other.ask(f"RPUSH {request.split()[1]} job")
    client.wait(len(case.head))


def wait_for_end(port, client, case):
    if case.end == "half_close":
        client.wait(math.inf)
    listed = " addr={}:{} ".format(*client.address).encode()
    viewers = port.other, *port.admins
    port.until("the client's end", lambda: all(listed not in each.ask("CLIENT LIST")[0] for each in viewers))


def may_drop_the_rest(port, case):
    """One address drops the rest of a pipeline whose client has timed out on a shard that stays stalled."""
    has_timed_out = case.end == "close" and case.end_after_ms >= GAVE_UP_MS
    return len(port.admins) > 1 and has_timed_out and case.obstacle in ("script", "stall")


def play(port, case):
    """Returns the replies that the client has read."""
    port.other.ask(*SET_UP)
    client, tail = port.connect(), encoded(case.tail)[: -case.cut_bytes or None]
    assert len(encoded(case.head) + tail) < REDIS_READ_BYTES
    if not case.is_new:
        client.ask("PING")
    if case.obstacle in ("", "lifted pause"):
        send_head(port, client, case, tail)
        tail = b""
    else:
        send_head(port, client, case, b"")
    delays = {
        "script": running_script(port, port.admins[len(tail) % len(port.admins)]),
        "stall": port.stalled(),
    }
    with paused(port) if case.obstacle == "pause" else nullcontext():
        with delays.get(case.obstacle, nullcontext()):
            if tail:
                client.write(tail)
            port.idle(case.end_after_ms)
            getattr(client, case.end)()
            port.idle(10)
        wait_for_end(port, client, case)
    client.close()
    # A blocked command that has outlived its client would take one of these.
    port.other.ask(*(f"RPUSH {tag}empty late" for tag in TAGS))
    replies = client.replies[: len(case.head) if case.end == "close" else None]
    assert len(replies) <= len(case.head + case.tail)
    # The servers differ in their number of replicas.
    pairs = zip(case.head + case.tail, replies, strict=False)
    return [(request, type(reply) if request.startswith("WAIT") else reply) for request, reply in pairs]


def effects_on(port):
    *values, user = port.other.ask(*READS)
    return dict(zip(READS, [*values, sorted(user[user.index(b"keys") + 1].split())], strict=True))


def check(port, case, redis):
    expected_replies, expected_effects = redis(case)
    assert play(port, case)[: len(expected_replies)] == expected_replies
    if case.end == "close":  # The last requests may still be on their way between nodes.
        with suppress(TimeoutError, WaitTimeoutError):
            port.until("the effects", lambda: effects_on(port) == expected_effects)
    effects = effects_on(port)
    if effects != expected_effects and may_drop_the_rest(port, case):
        shorter = (replace(case, tail=case.tail[:size], cut_bytes=0) for size in range(1, len(case.tail)))
        assert any(effects == redis(each)[1] for each in shorter), "the requests that ran are no prefix"
    else:
        assert effects == expected_effects


def check_seeds(port, seeds, redis):
    for seed in seeds:
        try:
            check(port, draw_case(seed), redis)
        except Exception as error:
            error.add_note(f"STARLING_PARITY_SEED={seed} begins with this case: {draw_case(seed)}")
            raise


@pytest.fixture(scope="module")
def redis(tmp_path_factory):
    """Returns a function that gives Redis's replies and effects for a case."""
    with (
        Oracle(tmp_path_factory.mktemp("redis"), hz=500) as server,
        RealPort(server.port, [server.port], server._started().pid) as port,
    ):
        yield cache(lambda case: (play(port, case), effects_on(port)))


SETTINGS = {"cluster_write_acks_timeout_ms": "30000", "standalone_split_transactions": "yes"}


def simulated_port(kind):
    settings = SETTINGS | {"cluster_node_timeout": "15000"}
    if kind == "plain":
        cluster, (host,) = standalone(1, appendonly="yes", appendfsync="always")
        return SimulatedPort(cluster, host, PORT, [host], host)
    if kind == "one-address":
        cluster = Routed(**settings)
        return SimulatedPort(cluster, cluster.shards[0], STANDALONE, cluster.shards, cluster.shards[1])
    cluster = unsharded(**settings)
    if kind == "write-acks":
        return SimulatedPort(cluster, cluster.primary, PORT, [cluster.primary], cluster.replica)
    entry = cluster.replica if kind == "relayed" else cluster.primary
    return SimulatedPort(cluster, entry, STANDALONE, [cluster.primary], cluster.primary)


@contextmanager
def real_port(kind):
    if kind in ("plain", "tls"):
        with (
            Server(tls=kind == "tls") as server,
            RealPort(server.port, [server.port], server._started().pid, server.tls) as port,
        ):
            yield port
        return
    shape = {"one_address": True, "replicas": 0} if kind == "one-address" else {"unsharded": True}
    with Cluster(node_timeout_ms=60_000, cluster_settle_ms=100, **shape, **SETTINGS) as cluster:
        primaries = [*dict.fromkeys(map(cluster.primary_of, TAGS))]
        entry = next(each for each in cluster.nodes if (each in primaries) != (kind == "relayed"))
        number = entry.port if kind == "write-acks" else entry.standalone_port
        with RealPort(number, [each.port for each in primaries], primaries[0].pid) as port:
            yield port


@pytest.mark.parametrize("seeds", SEEDS)
@pytest.mark.parametrize("kind", ["plain", "write-acks", "primary", "relayed", "one-address"])
def test_simulated_nodes(kind, seeds, redis):
    check_seeds(simulated_port(kind), seeds, redis)


@pytest.mark.parametrize("seeds", SEEDS)
@pytest.mark.parametrize(
    "kind",
    [
        "tls",
        "one-address",
        *(
            pytest.param(each, marks=pytest.mark.release)
            for each in ("plain", "write-acks", "primary", "relayed")
        ),
    ],
)
def test_real_nodes(kind, seeds, redis):
    with real_port(kind) as port:
        check_seeds(port, seeds, redis)
