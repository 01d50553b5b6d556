"""The moments that power cuts are aimed at.

An aim is a context manager that starts something, and enters its block when that is under way. Its value
lists the nodes that are in the middle of it, and is empty if the moment never came, as when a busy machine
has caused a failover meanwhile.
"""

from __future__ import annotations

import threading
from contextlib import ExitStack, closing, contextmanager, suppress
from itertools import takewhile

from starling.protocol.data_check import OPTION
from starling.tools.lib.client.connection import Client, info
from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes.slots import ranges
from starling.tools.lib.nodes.topology import own_view

_TIMEOUT_S = 20.0
_SLOTS_MOVED = 1500


def _replica(cluster, random):
    primaries = cluster.primaries()
    return random.choice([node for node in cluster.nodes if node not in primaries])


def _until_one_of(cluster, random, *texts):
    return cluster.until_logged(random.choice(texts), _TIMEOUT_S)


@contextmanager
def fail_mark(cluster, random):
    with _until_one_of(cluster, random, "as failing") as nodes:
        cluster.cut(_replica(cluster, random))
    yield nodes


@contextmanager
def election(cluster, random):
    steps = ("Starting a failover election", "Failover auth granted", "Failover election won")
    with _until_one_of(cluster, random, *steps) as nodes:
        if random.random() < 0.7:
            cluster.cut(random.choice(cluster.primaries()))
        else:
            _replica(cluster, random).admin.pipeline([("CLUSTER", "FAILOVER")])
    yield nodes


@contextmanager
def save(cluster, random):
    with _until_one_of(cluster, random, "Background saving started", "Background saving terminated") as nodes:
        for node in cluster.nodes:
            node.admin.pipeline([("BGSAVE", "SCHEDULE")])
    yield nodes


@contextmanager
def rewrite(cluster, random):
    with _until_one_of(
        cluster, random, "rewriting started", "rewrite terminated", "rewrite finished"
    ) as nodes:
        for node in cluster.nodes:
            node.admin.pipeline([("BGREWRITEAOF",)])
    yield nodes


@contextmanager
def full_sync(cluster, random):
    replica = _replica(cluster, random).admin
    steps = ("sync: receiving", "sync: Loading DB", "sync: Finished with success", "rewrite terminated")
    with _until_one_of(cluster, random, *steps) as nodes:
        replica.pipeline([("REPLCONF", OPTION, "resync", info(replica, "replication")["master_replid"])])
    yield nodes


@contextmanager
def shared_change(cluster, random):
    """Creates one user after another, so that one change has just been answered and the next is under way."""
    coordinator, entry, prefix = (
        cluster.autopilot.coordinator(),
        random.choice(cluster.nodes),
        random.random(),
    )
    answered, ending = threading.Event(), threading.Event()

    def create_users():
        with closing(Client(entry.admin.address, timeout_s=3)) as client:
            while not ending.is_set():
                name = f"user-{prefix}-{len(cluster.users)}".encode()
                with suppress(AdminError):
                    client.call("CLUSTER", "SHARED", "ACL", "SETUSER", name, "on")
                    cluster.users.add(name)
                    answered.set()

    (thread := threading.Thread(target=create_users)).start()
    try:
        yield [coordinator] if answered.wait(_TIMEOUT_S) else []
    finally:
        ending.set()
        thread.join()


@contextmanager
def slot_move(cluster, random):
    """Moves slots away from the primary that has the most."""
    source, *others = sorted(cluster.primaries(), key=lambda node: -len(own_view(node.admin).slots))
    target = random.choice(others)
    bounds = [slot for pair in ranges(sorted(own_view(source.admin).slots)[:_SLOTS_MOVED]) for slot in pair]
    request = ("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", *bounds, "NODE", own_view(target.admin).id)
    with _until_one_of(cluster, random, "has started", "configEpoch", "is complete") as nodes:
        source.admin.pipeline([request])
    yield nodes and [source, target]


@contextmanager
def key_by_key_move(cluster, random):
    """Moves one slot after another with redis-cli's commands, until the cut. Each slot has keys."""
    source, *others = sorted(cluster.primaries(), key=lambda node: -len(own_view(node.admin).slots))
    random.shuffle(others)
    slots = sorted(own_view(source.admin).slots)
    counts = source.admin.pipeline([("CLUSTER", "COUNTKEYSINSLOT", slot) for slot in slots])
    slots = [slot for slot, count in zip(slots, counts, strict=True) if count]
    random.shuffle(slots)
    aimed_slot, is_under_way, ending = random.choice(slots[:10]), threading.Event(), threading.Event()

    def move_slots():
        with ExitStack() as stack, suppress(AdminError):
            addresses = [node.admin.address for node in (source, *others)]
            clients = [stack.enter_context(closing(Client(each, timeout_s=3))) for each in addresses]
            while not ending.is_set():
                for slot in takewhile(lambda _: not ending.is_set(), slots):
                    if slot == aimed_slot:
                        is_under_way.set()
                    _move_slot(slot, *clients)
                clients[:2] = clients[1], clients[0]

    (thread := threading.Thread(target=move_slots)).start()
    try:
        yield [source, others[0]] if is_under_way.wait(_TIMEOUT_S) else []
    finally:
        ending.set()
        thread.join()
        cluster.needs_fix = True


def _move_slot(slot, source, target, *others):
    source_id, target_id = source.text("CLUSTER", "MYID"), target.text("CLUSTER", "MYID")
    target.call("CLUSTER", "SETSLOT", slot, "IMPORTING", source_id)
    source.call("CLUSTER", "SETSLOT", slot, "MIGRATING", target_id)
    while keys := source.call("CLUSTER", "GETKEYSINSLOT", slot, 10):
        source.call("MIGRATE", *target.address, "", 0, 2000, "KEYS", *keys)
    for client in (target, source, *others):
        client.call("CLUSTER", "SETSLOT", slot, "NODE", target_id)


@contextmanager
def recovery(cluster, random):
    """The power fails again while the nodes recover from a cut."""
    with _until_one_of(
        cluster, random, "Ready to accept", "REPLICA sync started", "state changed: ok"
    ) as nodes:
        cluster.cut(*cluster.nodes)
        cluster.power_on(*cluster.nodes)
    yield nodes


_IN_ANY_CLUSTER = (election, shared_change, rewrite, full_sync, save, fail_mark, recovery)
AIMS = {"unsharded": _IN_ANY_CLUSTER, "sharded": (slot_move, *_IN_ANY_CLUSTER, key_by_key_move)}
