"""The source and the target of an import between clusters, and an application that writes meanwhile."""

from contextlib import closing, contextmanager, suppress
from functools import cache
from itertools import count

from starling.protocol.keyslot import key_slot
from starling.tools.lib.client.connection import NO_AUTH, Client, Clients, UnreachableError
from starling.tools.lib.members.form import form
from starling.tools.lib.migration.plan import Assignment
from starling.tools.lib.nodes.slots import even_shares
from tests.peers.content import content
from tests.support.waiting import repeating, until

HOST = "127.0.0.1"
KILLED_AT = """
import os, sys
from starling.tools.lib.client.connection import Client
from starling.tools.cli import main
text, _, skipped = sys.argv[1].partition("+")
send, step, passes = Client.pipeline, text.split(), iter(range(int(skipped or 0)))
def pipeline(self, requests, **options):
    if requests and list(requests[0][: len(step)]) == step and next(passes, None) is None:
        os.kill(os.getpid(), 9)
    return send(self, requests, **options)
Client.pipeline = pipeline
main(sys.argv[2:])
"""
"""Runs the tool, and kills it before it sends a command. "COMMAND+N" lets the first N pass."""
SCRIPT = "redis.call('RPUSH', KEYS[1], redis.call('INCR', KEYS[2])) redis.call('LTRIM', KEYS[1], -20, -1)"


@cache
def key_in(slot):
    return next(key for key in map(str, count()) if key_slot(key.encode()) == slot)


class Side:
    """A cluster of any kind, or a standalone server with its replicas."""

    def __init__(self, nodes, access=NO_AUTH):
        self.nodes, self.access = nodes, access

    def ask(self, node, *requests):
        with closing(Client((HOST, node.port), self.access, timeout_s=60)) as client:
            return client.pipeline(requests)

    def primaries(self):
        found = []
        for node in self.nodes:
            with suppress(UnreachableError):
                found += [node] * (self.ask(node, ("ROLE",))[0][0] == b"master")
        return found

    @property
    def address(self):
        return f"{HOST}:{self.primaries()[0].port}"

    def run(self, *commands):
        """Returns the last reply of the primary that does not redirect the commands."""
        for node in self.primaries():
            replies = self.ask(node, *(each.split() for each in commands))
            if not any("MOVED" in str(each) for each in replies):
                return replies[-1]
        raise AssertionError(replies)

    def accepts_writes(self):
        probes = [("DEL", f"{{{key_in(slot)}}}absent") for slot in (0, 6000, 10000, 16383)]
        return any(0 in self.ask(node, *probes) for node in self.primaries())

    def content(self, databases=1):
        parts = [content(node, counters=False, databases=databases) for node in self.primaries()]
        assert all(part["functions"] == parts[0]["functions"] for part in parts)
        return {key: value for part in parts for key, value in part.items()}


def redis_cluster(launch, kind, replicas=1, *args):
    """Returns three shards. Node 3 replicates node 0, and so on."""
    options = "--cluster-enabled", "yes", "--cluster-node-timeout", "2000", "--repl-diskless-sync-delay", "0"
    servers = [launch(kind, *options, *args, config="") for _ in range(3 + 3 * replicas)]
    addresses = [(HOST, server.port) for server in servers]
    roles = [*map(Assignment, addresses, even_shares(3), strict=False)]
    roles += [Assignment(address, primary=addresses[at % 3]) for at, address in enumerate(addresses[3:])]
    with closing(Clients(NO_AUTH)) as clients:
        form(roles, {address: clients[address] for address in addresses})
    for server in servers[3:]:
        server.wait_for("replication", "master_link_status", "up")
    return Side(servers)


def mixed_writes(tag, number):
    """Ten writes in one slot, of which the first is a counter."""
    key = f"{{{tag}}}"
    return [
        ("INCR", f"{key}counter"),
        ("EVAL", SCRIPT, 2, f"{key}list", f"{key}scripted"),
        ("XADD", f"{key}stream", "MAXLEN", "~", 100, "*", "n", number),
        ("XREADGROUP", "GROUP", "g", "c", "STREAMS", f"{key}stream", ">"),
        ("HINCRBY", f"{key}session", "hits", 1),
        ("PEXPIRE", f"{key}session", 3_600_000),
        ("ZINCRBY", f"{key}ranking", 0.1, number % 500),
        ("SADD", f"{key}set", number, number + 1),
        ("SPOP", f"{key}set"),
        ("SET", f"{key}string{number % 50}", number, "EX", 3600),
    ]


@contextmanager
def application(side):
    """Writes to all shards, through failovers. Yields the last acknowledged value of each counter."""
    tags, numbers, counters = [key_in(slot) for slot in (0, 6000, 10000, 16383)], count(), {}
    for tag in tags:
        side.run(f"XGROUP CREATE {{{tag}}}stream g $ MKSTREAM")

    def write():
        number = next(numbers)
        writes = mixed_writes(tags[number % len(tags)], number)
        for node in side.nodes:
            with suppress(UnreachableError):
                if isinstance(value := clients[HOST, node.port].pipeline(writes)[0], int):
                    counters[writes[0][1]] = value
                    return

    with closing(Clients(side.access, 60)) as clients, repeating(write, 0.01):
        until("the first writes", lambda: len(counters) == len(tags))
        yield counters
