"""Tests that no scan skips an element, or goes on forever, if another copy of the data gets its cursor."""

import random
from itertools import cycle, repeat

import pytest

from starling.cluster.server.scan_cursors import KEY_BITS, MEMBER_BITS, ScanCursors
from starling.protocol.keyslot import key_slot
from tests.cluster.node.migrating import KEY, Migrating
from tests.cluster.node.simulated import info_fields, restart
from tests.cluster.node.standalone.routing.cluster import Routed, replica_of
from tests.support.local import Local

NAMES = [b"{06S}%d" % number for number in range(700)]
ADD = {
    "SCAN": lambda name: ("SET", name, "v"),
    "HSCAN": lambda name: ("HSET", KEY, name, "v" * 70),
    "SSCAN": lambda name: ("SADD", KEY, name),
    "ZSCAN": lambda name: ("ZADD", KEY, str(hash_of(name)), name),
}
PAGES = 50


def hash_of(name):
    return key_slot(name[5:])


class Scan:
    def __init__(self, command):
        self._head = (command,) if command in ("SCAN", "CLUSTERSCAN") else (command, KEY)
        self.cursor, self.found, self.calls = b"0", set(), 0

    def step(self, call):
        self.cursor, page = call(*self._head, self.cursor, "COUNT", "20")
        self.found.update(page)
        self.calls += 1
        return self

    def finish(self, calls):
        """Takes a way to call a node for each step, and returns the names that were skipped."""
        while self.cursor != b"0":
            self.step(next(calls))
            assert self.calls < 1000
        return set(NAMES) - self.found


def begun(command, call):
    scan = Scan(command)
    for _ in range(10):
        scan.step(call)
    assert scan.cursor != b"0"
    return scan


def copies(command, count):
    """Returns nodes that have the same elements, each in another order."""
    nodes = [Local() for _ in range(count)]
    for number, node in enumerate(nodes):
        node.server.scan_cursors = ScanCursors(f"{number + 1:08x}")
        for name in random.Random(number).sample(NAMES, len(NAMES)):
            node.call(*ADD[command](name))
    return [node.call for node in nodes]


@pytest.mark.parametrize("command", ADD)
def test_a_successor_with_another_order_skips_nothing(command):
    first, second = copies(command, 2)
    assert begun(command, first).finish(repeat(second)) == set()


@pytest.mark.parametrize("command", ADD)
def test_a_scan_that_alternates_between_nodes_ends(command):
    calls = copies(command, 3)
    scan = Scan(command).step(calls[0])
    assert scan.finish(cycle(calls)) == set()
    assert scan.calls <= 3 * PAGES


def test_a_successor_with_a_packed_copy_answers_at_once():
    (first,), packed = copies("ZSCAN", 1), Local()
    packed.call("ZADD", KEY, 1, NAMES[0])
    assert packed.call("ZSCAN", KEY, begun("ZSCAN", first).cursor) == [b"0", [NAMES[0], b"1"]]


@pytest.mark.parametrize(("bits", "position_bits", "spare_bits"), [(KEY_BITS, 25, 14), (MEMBER_BITS, 32, 0)])
def test_a_cursor_keeps_its_position_and_fits_a_double(bits, position_bits, spare_bits):
    cursors, other = ScanCursors("ffffffff"), ScanCursors("fffffffe")
    for position in [each for size in range(position_bits) for each in (1 << size, (2 << size) - 1)]:
        cursor = cursors.cursor(5, position, bits) + 31
        assert cursor << spare_bits < 2**53
        assert (cursors.position(5, cursor, bits), other.position(5, cursor, bits)) == (position, 0)


def fill(call, command):
    for name in NAMES:
        call(*ADD[command](name))


@pytest.mark.slow
@pytest.mark.parametrize("is_routed", [False, True], ids=["own port", "one address"])
def test_zscan_across_a_failover_to_a_successor_that_has_restarted(is_routed):
    cluster = Routed(6, replicas=1)
    primary = next(host for host in cluster.shards if host.core.me.owned & 1)
    replica, routed = (
        replica_of(cluster, primary),
        cluster.plain(cluster.shards[cluster.shards[0] is primary]),
    )
    routed.call("ZADD", KEY, *(arg for name in NAMES for arg in (hash_of(name), name)))
    replica.call("BGREWRITEAOF")  # A snapshot has the members in the order of their scores.
    cluster.until(
        lambda: info_fields(replica.call("INFO", "persistence"))["aof_rewrite_in_progress"] == "0", 5000
    )
    restart(replica)
    cluster.until(lambda: replica.node.server.replica_side.link_up and cluster.is_stable(), 30_000)
    scan = begun("ZSCAN", routed.call if is_routed else primary.call)
    assert replica.call("CLUSTER", "FAILOVER") == b"OK"
    cluster.until(lambda: primary.core.me.is_replica and replica.core.is_ok, 10_000)
    assert scan.finish(repeat(routed.call if is_routed else replica.call)) == set()


@pytest.mark.slow
def test_zscan_across_a_reload():
    run = Migrating(0, replicas=0, enable_debug_command="yes")
    fill(run.source.call, "ZSCAN")
    scan = begun("ZSCAN", run.source.call)
    assert run.source.call("DEBUG", "RELOAD") == b"OK"
    assert scan.finish(repeat(run.source.call)) == set()


@pytest.mark.slow
@pytest.mark.parametrize("returns", [False, True])
def test_zscan_across_a_slot_move(returns):
    run = Migrating(0, replicas=0)
    fill(run.source.call, "ZSCAN")
    scan = begun("ZSCAN", run.call)
    for source, target in [(run.source, run.target), (run.target, run.source)][: 1 + returns]:
        run.open(source, target)
        run.finish(source, target)
    assert scan.finish(repeat(run.call)) == set()


@pytest.mark.slow
@pytest.mark.parametrize("ends", [False, True])
def test_clusterscan_finds_the_keys_that_have_moved_to_the_target(ends):
    run = Migrating(0, replicas=0)
    fill(run.source.call, "SCAN")
    run.open()
    assert run.migrate(*NAMES[::2]) == b"OK"
    scan = Scan("CLUSTERSCAN")
    while len(scan.found) < 400 and (not scan.calls or scan.cursor != b"0"):
        scan.step(run.call)
    if ends:
        run.finish()
    assert scan.finish(repeat(run.call)) == set()
