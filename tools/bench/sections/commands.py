"""Benchmarks the most common commands, unpipelined and at pipeline depth 16."""

from __future__ import annotations

from itertools import repeat
from typing import Final

from starling.tools.bench.harness.load import KEYS, Load, fill, fill_by, fill_strings
from starling.tools.bench.harness.results import Plan, Rows, run_rounds, side_by_side
from starling.tools.bench.harness.servers import RunningServer, running
from starling.tools.lib.client.connection import Client

COMMANDS: Final = {
    "PING": "PING",
    "SET": "SET key:__rand_int__ abc",
    "GET": "GET key:__rand_int__",
    "INCR": "INCR counter:__rand_int__",
    "MSET of 10 keys": "MSET" + " key:__rand_int__ abc" * 10,
    "LPUSH": "LPUSH pushed abc",
    "RPOP": "RPOP queue",
    "LRANGE of 100 elements": "LRANGE list 0 99",
    "SADD": "SADD set member:__rand_int__",
    "SPOP": "SPOP pool",
    "HSET": "HSET hash field:__rand_int__ abc",
    "ZADD": "ZADD scores __rand_int__ member:__rand_int__",
    "ZRANGEBYSCORE of 10 members": "ZRANGEBYSCORE scores __rand_int__ +inf LIMIT 0 10",
    "XADD": "XADD stream MAXLEN ~ 10000 * field abc",
}


def run_commands(plan: Plan) -> Rows:
    """Benchmarks each command in COMMANDS. The data is loaded beforehand, so that the first and the last
    repetition see the same data set.
    """
    with side_by_side(map(running, plan.programs)) as servers:
        for server in servers:
            make_data(server.client, KEYS)
        for name, args in COMMANDS.items():
            prepare = {"RPOP": fill_queue, "SPOP": fill_pool}.get(name)
            for load in Load(name, args.split(), plan.seconds, prepare=prepare).at_each_depth(plan.requests):
                yield from run_rounds(plan, servers, load)


def make_data(client: Client, count: int) -> None:
    """Creates `count` strings and counters, and a set, sorted set and hash with `count` elements each."""
    numbers = [f"{number:012}" for number in range(count)]
    fill_strings(client, count)
    fill(client, (("SET", f"counter:{number}", 1) for number in numbers))
    client.call("RPUSH", "list", *range(1000))
    fill_by(client, ("SADD", "set"), ((f"member:{number}",) for number in numbers))
    fill_by(client, ("ZADD", "scores"), ((number, f"member:{number}") for number in numbers))
    fill_by(client, ("HSET", "hash"), ((f"field:{number}", "abc") for number in numbers))


def fill_queue(server: RunningServer, count: int) -> None:
    """Creates a list with enough elements for `count` RPOP commands."""
    server.client.call("DEL", "queue")
    fill_by(server.client, ("RPUSH", "queue"), repeat(("abc",), count))


def fill_pool(server: RunningServer, count: int) -> None:
    """Creates a set with enough members for `count` SPOP commands."""
    server.client.call("DEL", "pool")
    fill_by(server.client, ("SADD", "pool"), ((f"member:{number}",) for number in range(count)))
