"""Compares sharded clusters of Starling and Valkey 9.1 on random requests in several databases."""

from contextlib import ExitStack, closing
from random import Random

import pytest

from starling.tools.lib.local.processes import NODE_COMMAND
from tests.e2e.cluster import RunningCluster
from tests.parity import drive
from tests.parity.shards import HOST, SLOT, SOURCE, TARGET, Shards
from tests.support.peers import peer_program

pytestmark = [pytest.mark.parity, pytest.mark.xdist_group("databases")]

KEYS = ["{t2}a", "{t2}b", "{t2}c"]
QUEUED = (
    "SELECT @db, SET @key @n, GET @key, INCR @key, DEL @key, RPUSH @key @n, MSET @key 1 @key 2, TYPE @key"
)
ACROSS = "MOVE @key @db, COPY @key @key DB @db, COPY @key @key DB @db REPLACE, MOVE @key 4, SWAPDB 0 1"
SLOT_WIDE = f"DBSIZE, CLUSTER COUNTKEYSINSLOT {SLOT}, CLUSTER SLOT-STATS SLOTSRANGE {SLOT} {SLOT}"
STABLE = (
    f"FLUSHDB, CLUSTER FLUSHSLOT {SLOT}, WATCH @key, BLPOP @key 0.001, COPY @key @key DB 4, "
    "EVAL redis.call('select',ARGV[1])return(redis.call('exists',KEYS[1])) 1 @key @db"
)


@pytest.fixture(scope="module")
def both(tmp_path_factory):
    options = {"cluster-databases": "4", "cluster-node-timeout": "60000"}
    with ExitStack() as stack:
        clusters = [
            stack.enter_context(RunningCluster(tmp_path_factory.mktemp("db"), 3, 0, command=each, **options))
            for each in (NODE_COMMAND, [peer_program("valkey-9.1")])
        ]
        yield [stack.enter_context(closing(Shards(each))) for each in clusters]


def draw(rng, *families):
    values = {"@db": "0123", "@key": KEYS, "@n": "123"}
    template = rng.choice(", ".join(families).split(", "))
    return " ".join(rng.choice(values.get(arg, [arg])) for arg in template.split())


def agree(both, node, request):
    ours, theirs = (each.do(node, request) for each in both)
    assert ours == theirs, (node, request)
    return ours


def test_random_requests(both):
    rng = Random(drive.FIRST_SEED)
    for _ in range(2000):
        if rng.random() < 0.1:
            queued = [draw(rng, QUEUED, QUEUED, ACROSS, "FLUSHDB") for _ in range(4)]
            requests = ["MULTI", *queued, rng.choice(["EXEC", "EXEC", "DISCARD"])]
        else:
            requests = [draw(rng, QUEUED, QUEUED, QUEUED, ACROSS, SLOT_WIDE, STABLE)]
        for request in requests:
            agree(both, SOURCE, request)


def test_random_requests_while_a_slot_moves(both):
    rng, codes = Random(drive.FIRST_SEED), set()
    for _ in range(20):
        for request in ("UNWATCH", "FLUSHALL", *(draw(rng, "SELECT @db, SET @key 1") for _ in range(30))):
            agree(both, SOURCE, request)
        agree(both, TARGET, f"CLUSTER SETSLOT {SLOT} IMPORTING source")
        agree(both, SOURCE, f"CLUSTER SETSLOT {SLOT} MIGRATING target")
        for _ in range(20):
            database, key = rng.randrange(4), rng.choice(KEYS)
            # Like Redis, Starling redirects a command while it is queued, unless a SELECT precedes it.
            transaction = ["MULTI", *(draw(rng, each) for each in ("SELECT @db", QUEUED, QUEUED)), "EXEC"]
            # In database 0, Starling's MIGRATE also finds the keys of other databases.
            moved = rng.randrange(1, 4)
            moves = [f"SELECT {moved}", f"MIGRATE {HOST} target-port {key} {moved} 5000"]
            for request in rng.choice([transaction, moves, [draw(rng, QUEUED, ACROSS)]]):
                codes.add(agree(both, SOURCE, request).split()[0])
            for request in (f"SELECT {database}", "ASKING", draw(rng, "GET @key, MOVE @key @db, DBSIZE")):
                agree(both, TARGET, request)
        for node in (SOURCE, TARGET):
            agree(both, node, "FLUSHALL")
            agree(both, node, f"CLUSTER SETSLOT {SLOT} STABLE")
    assert {"-ASK", "-TRYAGAIN"} <= codes


def test_a_slot_stays_while_any_database_has_its_keys(both):
    for request in ("FLUSHALL", "SELECT 2", "SET {t2}a 1", f"CLUSTER GETKEYSINSLOT {SLOT} 5", "SELECT 1"):
        agree(both, SOURCE, request)
    assert agree(both, SOURCE, f"CLUSTER GETKEYSINSLOT {SLOT} 5") == "*0\r\n"
    assert "still hold keys" in agree(both, SOURCE, f"CLUSTER SETSLOT {SLOT} NODE target")
