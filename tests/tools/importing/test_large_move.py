"""Moves three Redis 8.8 shards into four Starling shards under 5,000 mixed writes a second.

STARLING_IMPORT_KEYS=5000000 gives the figures in docs/internals/import.md. They are printed, beside the time
of a backup and a restore under the same load.
"""

import os
import sys
from collections import Counter
from contextlib import closing
from time import monotonic

import pytest

from starling.protocol.keyslot import key_slot
from starling.tools.lib.client.connection import NO_AUTH, Clients, ServerError, as_dict
from starling.tools.lib.nodes.slots import even_shares
from tests.e2e.cluster import RunningCluster
from tests.support.process import output_of
from tests.support.waiting import repeating, until
from tests.tools.importing.sides import HOST, Side, mixed_writes, redis_cluster

pytestmark = [
    pytest.mark.e2e,
    pytest.mark.release,
    pytest.mark.timeout(3600),
    pytest.mark.skipif("STARLING_IMPORT_KEYS" not in os.environ, reason="set STARLING_IMPORT_KEYS"),
]

WRITES_PER_S = 5000
TAGS = [f"tag{number}" for number in range(100)]
# The tool reports its own peak, because a child's ru_maxrss starts at the size of its parent.
TOOL = """
import os, sys
from starling.cluster.node.os.system import peak_bytes_of
from starling.tools.cli import main
status = main(sys.argv[1:])
print(peak_bytes_of(os.getpid()))
sys.exit(status)
"""


def run_tool(*args):
    """Returns the seconds that a subcommand took, and its peak memory in MB."""
    began_s = monotonic()
    output = output_of(sys.executable, "-c", TOOL, *args, timeout_s=3600)
    return monotonic() - began_s, int(output.split()[-1]) / 1e6


class Load:
    """Sends each transaction to the source, and from the first refusal on to the target."""

    def __init__(self, clients, old_ports):
        self.clients, self.ports, self.new_ports = clients, old_ports, {}
        self.acknowledged, self.delivered, self.sent = Counter(), {}, 0
        self.began_s, self.closed_s, self.opened_s = monotonic(), None, {}

    def write(self):
        for _ in range(min(50, int((monotonic() - self.began_s) * WRITES_PER_S / 10) - self.sent)):
            self.sent += 1
            tag = TAGS[self.sent % len(TAGS)]
            writes = [("MULTI",), *mixed_writes(tag, self.sent), ("EXEC",)]
            writes.insert(-1, ("XACK", f"{{{tag}}}stream", "g", self.delivered.get(tag, "0-1")))
            reply = self.clients[HOST, self.ports[tag]].pipeline(writes)[-1]
            if isinstance(reply, ServerError):
                self.ports, self.closed_s = self.new_ports, self.closed_s or monotonic()
                continue
            self.acknowledged[tag] += 1
            self.delivered[tag] = reply[2]
            if self.closed_s:
                self.opened_s.setdefault(self.ports[tag], monotonic())


def test_a_large_cluster_moves_under_load(launch, tmp_path, capfd):
    old, keys = (
        redis_cluster(launch, "redis-8.8", 1, "--cluster-node-timeout", "15000"),
        int(os.environ["STARLING_IMPORT_KEYS"]),
    )
    owners = [
        node
        for node, (first, last) in zip(old.nodes, even_shares(3), strict=False)
        for _ in range(first, last + 1)
    ]
    for start in range(0, keys, 30_000):
        writes = {node: [] for node in old.nodes[:3]}
        for number in range(start, min(keys, start + 30_000)):
            key, value = b"key:%d" % number, b"%032d" % number
            writes[owners[key_slot(key)]].append(
                (b"SET", key, value) if number % 10 else (b"HSET", key, b"a", value, b"b", 1)
            )
        for node, some in writes.items():
            old.ask(node, *some)
    for tag in TAGS:
        old.run(f"XGROUP CREATE {{{tag}}}stream g $ MKSTREAM")
    options = {"primaries": 4, "cluster-node-timeout": "15000", "appendonly": "yes"}
    old_ports = {tag: owners[key_slot(tag.encode())].port for tag in TAGS}
    with closing(Clients(NO_AUTH, 60)) as clients, capfd.disabled():
        load = Load(clients, old_ports)
        with RunningCluster(tmp_path / "restored", **options) as target, repeating(load.write, 0.01):
            copy_s = run_tool("backup", old.address, tmp_path / "backup")[0]
            copy_s += run_tool("restore", target.address, tmp_path / "backup", "--yes")[0]
        with RunningCluster(tmp_path / "imported", **options) as target:
            new = Side(target.local.node_dirs)
            load.new_ports = {
                tag: node.port
                for tag in TAGS
                for node in new.primaries()
                if new.ask(node, ("EXISTS", tag)) == [0]
            }
            load.began_s, load.sent = monotonic(), 0
            with repeating(load.write, 0.01):
                import_s, memory_mb = run_tool("import", old.address, new.address, "--yes")
                until("writes on all shards", lambda: len(load.opened_s) == 4)
            print(
                f"import {import_s:.0f} s and {memory_mb:.0f} MB, backup and restore {copy_s:.0f} s, "
                f"{10 * load.sent / (monotonic() - load.began_s):.0f} writes/s, "
                f"which stopped for {max(load.opened_s.values()) - load.closed_s:.2f} s"
            )
            for tag, writes in load.acknowledged.items():
                reads = "GET {%s}counter", "LINDEX {%s}list -1", "HGET {%s}session hits"
                assert [int(new.run(each % tag)) for each in reads] == [writes] * 3
                stream = as_dict(new.run(f"XINFO STREAM {{{tag}}}stream"))
                assert (stream[b"entries-added"], new.run(f"XPENDING {{{tag}}}stream g")[0]) == (writes, 1)
            assert sum(new.ask(node, ("DBSIZE",))[0] for node in new.primaries()) > keys
            assert memory_mb < 300
