"""Seeded histories in which every index must equal a plain scan. STARLING_INDEX_RUNS sets their number."""

from __future__ import annotations

import os
from itertools import islice
from random import Random

import pytest

from starling.cluster.search.planner import find
from starling.cluster.search.query.options import QueryOptions
from starling.cluster.search.query.parser import parse_query
from starling.protocol.keyslot import key_slot
from starling.tools.sim.nodes.cluster import PORT
from tests.cluster.node.simulated import config_set, logged, restart, standalone
from tests.cluster.search.changing import OPTIONS, QUERIES, check, define, fields_of, random_write, scanned
from tests.support.local import Local, QuietHost
from tests.support.oracle import to_argv

pytestmark = [
    pytest.mark.slow,
    pytest.mark.parametrize("seed", range(int(os.environ.get("STARLING_INDEX_RUNS", "2")))),
]


def check_node(host) -> int:
    """Asks the engine directly, so that no time passes between the queries and the scan."""
    engine = host.node.engine
    session = engine.open("127.0.0.1:1", "127.0.0.1:2", lambda _: None, lambda: None)

    def call(*args):
        engine.serve(session, [b"MULTI"])
        engine.serve(session, to_argv(args))
        return engine.serve(session, [b"EXEC"])[0]

    count = check(call)
    engine.close(session)
    return count


def evict_some(primary) -> None:
    """A simulated node measures no memory, so this makes it seem full for a moment."""
    server = primary.node.server
    config_set([primary], "maxmemory", "1mb")
    server.memory.freed(server.memory.limited_bytes() - (1 << 20) - 1000)
    server.perform_evictions()
    config_set([primary], "maxmemory", "0")


def test_a_primary_and_its_replicas_agree_with_a_scan(seed):
    random, compared, evicted = Random(seed), 0, 0
    settings = {"appendonly": "yes", "maxmemory_policy": "allkeys-random", "repl_diskless_sync_delay": "0"}
    cluster, hosts = standalone(3, seed, enable_debug_command="yes", **settings)
    primary, *replicas = hosts

    def attach(replica):
        restart(replica, repl_diskless_load=random.choice(("disabled", "swapdb")))
        cluster.until(lambda: replica.call("REPLICAOF", primary.host, str(PORT)) == b"OK", 5000)

    for replica in replicas:
        attach(replica)
    define(primary.call)
    events = [
        lambda: restart(primary),
        lambda: attach(random.choice(replicas)),
        lambda: evict_some(primary),
        lambda: (primary.call(random.choice(("FLUSHALL", "FLUSHDB")), "ASYNC"), define(primary.call)),
        lambda: primary.call("SWAPDB", "0", "1"),
        lambda: primary.call("BGREWRITEAOF"),
        lambda: primary.call("DEBUG", "RELOAD"),
        lambda: primary.call("DEBUG", "SET-ACTIVE-EXPIRE", "0"),
        lambda: primary.call("FT.ALTER", "hash", "SCHEMA", "ADD", "other", "TAG"),
    ]
    for event in random.sample(events, len(events)):
        for is_disturbed in (False, True):
            for _ in range(40):
                primary.call(*random_write(random, 12))
            if is_disturbed:
                event()
                evicted += primary.node.server.statistics.evicted_keys
            cluster.run(random.randrange(20, 150))
            cluster.until(lambda: all(each.node.server.replica_side.link_up for each in replicas), 20_000)
            compared += sum(map(check_node, hosts))
    assert compared > 100
    assert evicted
    assert not any(logged(host, "Internal error") for host in hosts)


def check_snapshot(snapshot, documents) -> None:
    snapshot.check()
    values = {snapshot.keys[id_]: snapshot.value(id_) for id_ in snapshot.live}
    is_json = snapshot.schema.is_json
    assert {
        key: fields_of(each.text() if is_json else each.flat()) for key, each in values.items()
    } == documents
    assert sorted(map(snapshot.id_of, documents)) == list(snapshot.live)
    options = QueryOptions()
    options.take(OPTIONS, options.take(OPTIONS, 0))
    for query, matches in QUERIES.items():
        steps = find(snapshot, parse_query(query.encode(), snapshot.schema, options), options)
        found = {snapshot.keys[id_] for id_ in finished(steps).ids}
        assert found == {key for key, fields in documents.items() if matches(fields)}, query


def finished(steps):
    try:
        while True:
            next(steps)
    except StopIteration as end:
        return end.value


@pytest.mark.both_builds
@pytest.mark.no_shadow("slots are dropped and hidden without a command, and the clock goes back")
def test_held_snapshots_stay_the_same_across_writes_and_sweeps(seed, monkeypatch):
    jobs, held, random = [], [], Random(seed)
    monkeypatch.setattr(QuietHost, "in_background", lambda _, job: jobs.append(job))
    local = Local()
    database, catalog, keys = local.server.databases[0], local.server.search, (10, 150)[seed % 2]
    define(local.call)
    for _ in range(40):
        for _ in range(random.randrange(80)):
            local.call(*random_write(random, keys))
            jobs[:] = [job for job in jobs if random.random() < 0.7 or [*islice(job, 1)]]
        catalog.tick()
        slot = key_slot(b"a:%d" % random.randrange(10))
        random.choice((database.drop_slot, database.hide_slot, *[database.reveal_slot] * 3))(slot)
        local.now_ms += random.randrange(-40, 100)
        database.deletes_expired = random.random() < 0.5
        database.expire_some(2)
        database.expire_fields(2)
        check(local.call)
        name = random.choice(("hash", "json"))
        snapshot = catalog.find(name.encode()).snapshot()
        snapshot.hold()
        held.append((snapshot, scanned(local.call, name)))
        if len(held) > 2:
            snapshot, documents = held.pop(random.randrange(3))
            check_snapshot(snapshot, documents)
            snapshot.release()
    assert local.host.lines == []
