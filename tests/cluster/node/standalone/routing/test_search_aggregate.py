"""FT.AGGREGATE and FT.CURSOR give the same replies in a sharded cluster as on a single node."""

import shlex
import struct
from random import Random

import pytest

from starling.cluster.commands.search import batches
from starling.cluster.search.aggregation import cursors, sharded
from starling.protocol.resp.reader import ReplyReader
from tests.cluster.node.persistence.durable import Node
from tests.cluster.node.replication.unsharded import Unsharded
from tests.cluster.node.simulated import is_error
from tests.support.aggregate_requests import AggregateRequests
from tests.support.local import Local, to_argv
from tests.support.search_shards import CREATE, TAGGED_SLOT, Shards

pytestmark = pytest.mark.slow

SCHEMA = "n NUMERIC t TAG SORTABLE x TEXT v VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC COSINE"
QUERIES = (
    *("*", "*", "*", "@n:[2 9]", "@n:[99 99]", "@v:[VECTOR_RANGE 0.1 $v]=>{$YIELD_DISTANCE_AS: d}"),
    *(f"*=>[KNN {count} @v $v AS d]" for count in (0, 9, 58)),
)
STAGES = (
    *("LOAD *", "LOAD 3 __key n x", "LOAD 1 t", "FILTER @n>1", "FILTER @x>0", "APPLY upper(@x) AS u"),
    *("APPLY split(@t) AS t", "APPLY sqrt(@n-2) AS t", "LIMIT 0 0", "LIMIT 0 2", "LIMIT 3 20", "LIMIT 1"),
    *("SORTBY 1 @x", "SORTBY 2 @n DESC", "SORTBY 3 @t DESC @n MAX 30", "WITHCURSOR COUNT 7", "GROUPBY 1 @n"),
    "GROUPBY 1 @t REDUCE TOLIST 1 @n REDUCE FIRST_VALUE 1 @x AS x REDUCE COUNT 0 AS n",
    "GROUPBY 0 REDUCE FIRST_VALUE 4 @x BY @n DESC REDUCE RANDOM_SAMPLE 2 @x 99 REDUCE TOLIST 1 @t AS t",
    "GROUPBY 1 @n REDUCE FIRST_VALUE 3 @t BY @x REDUCE COUNT_DISTINCT 1 @t REDUCE TOLIST 1 @x",
    "GROUPBY 0 REDUCE STDDEV 1 @n REDUCE QUANTILE 2 @n 0.5 REDUCE AVG 1 @x REDUCE MIN 1 @x REDUCE MAX 1 @n",
)
CURSOR = "FT.AGGREGATE", "idx", "*", "LOAD", "1", "__key", "WITHCURSOR", "COUNT", "1"


class Pair:
    """A sharded cluster and a single node with the same documents."""

    def __init__(self, protocol, setup):
        self.shards, self.local = Shards(4), Local(protocol=protocol)
        self.clients = [self.shards.client(host.host) for host in self.shards.hosts]
        for client in self.clients:
            client.call("HELLO", str(protocol))
        for argv in map(to_argv, setup):
            self.local.call(*argv)
            assert any(not is_error(client.call(*argv), b"") for client in self.clients)

    def call_single(self, *argv):
        reader = ReplyReader()
        reader.feed(self.local.raw(*argv))
        return reader.replies()[0]

    def compare(self, argv):
        self.clients.append(client := self.clients.pop(0))
        assert pages(client.call, to_argv(argv)) == pages(self.call_single, to_argv(argv)), argv


def pages(call, argv):
    reply, earlier = call(*argv), []
    while b"WITHCURSOR" in argv and type(reply) is list and reply[1]:
        earlier.append(reply[0])
        reply = call("FT.CURSOR", "READ", argv[1], str(reply[1]))
    return [*earlier, reply]


@pytest.mark.parametrize("protocol", [2, 3])
def test_ordinary_pipelines(protocol):
    requests = AggregateRequests(protocol)
    pair = Pair(protocol, requests.setup())
    for _ in range(200):
        pair.compare(requests.request())
    pair.compare(["FT.AGGREGATE", "unknown", "*", "LIMIT"])


@pytest.mark.parametrize("protocol", [2, 3])
def test_ties_errors_and_vectors_while_a_slot_moves(protocol, monkeypatch):
    monkeypatch.setattr(sharded, "_CHUNK_BYTES", 200)
    rng, setup = Random(protocol), [f"FT.CREATE i PREFIX 1 d: SCHEMA {SCHEMA}".split()]
    for number in range(60):
        vector = struct.pack("<2f", rng.randrange(3), rng.randrange(3))
        fields = ["n", rng.choice(["1", "2", "2.0", "3", "7"]), "t", rng.choice(["a", "B", "b,a", "c,a,c"])]
        fields += rng.choices([["x", number], ["x", f"word{number}"], []], (6, 1, 1))[0]
        setup.append(["HSET", f"d:{number}" + "{b}" * (number % 8 == 0), "v", vector, *fields])
    pair, options = Pair(protocol, setup), ["PARAMS", 2, "v", struct.pack("<2f", 1, 2), "DIALECT", 2]
    for _ in pair.shards.move_by_key(TAGGED_SLOT, *pair.shards.hosts[:2]):
        for _ in range(20):
            stages = shlex.split(" ".join(rng.sample(STAGES, rng.randint(1, 3))))
            pair.compare(["FT.AGGREGATE", "i", rng.choice(QUERIES), *stages, *options])
    for host in pair.shards.hosts:
        assert host.node.server.queries.memory.size_bytes == 0


def test_cursors_check_permissions_and_end_with_their_index():
    shards = Shards(4)
    reads = [(host, ("FT.CURSOR", "READ", "idx", str(host.call(*CURSOR)[1]))) for host in shards.hosts]
    assert shards.hosts[0].call("FT.ALTER", "idx", "SCHEMA", "ADD", "more", "TAG") == b"OK"
    for host, read in reads:
        assert host.call(*read)[0] == [25, [b"__key", b"doc:1"]]
        client = shards.client(host.host)
        client.call("ACL", "SETUSER", "other", "on", "nopass", "+@all", "~other:*")
        client.call("AUTH", "other", "any")
        assert is_error(client.call(*read), b"NOPERM")
    assert shards.hosts[1].call("FT.DROPINDEX", "idx") == shards.hosts[1].call(*CREATE) == b"OK"
    shards.until(lambda: not any(host.node.server.queries.cursors.open for host in shards.hosts), 1000)
    assert {host.call(*read) for host, read in reads} == {b"Cursor not found"}


def test_a_node_without_the_index_keeps_a_cursor():
    shards = Shards(4)
    replica = shards.hosts[3]
    shards.run(100)
    replica.node.server.search.clear()
    read = "FT.CURSOR", "READ", "idx", str(replica.call(*CURSOR)[1])
    assert replica.call(*read)[0] == [25, [b"__key", b"doc:1"]]
    assert replica.call("FT.DROPINDEX", "idx") == b"OK"
    shards.until(lambda: not replica.node.server.queries.cursors.open, 1000)


@pytest.mark.parametrize("stage", ["SORTBY 1 @n MAX 1 LOAD *", "GROUPBY 0 REDUCE AVG 1 @n"])
def test_parts_are_small_and_a_damaged_one_gives_an_error(stage, monkeypatch):
    shards, run = Shards(), sharded.MergingPipeline.run
    damages = [
        lambda _head, _body: [],
        lambda head, _body: [head],
        lambda head, body: [head[:-3], body],
        *(lambda head, body, byte=byte: [head, bytes([byte]) * len(body)] for byte in b"_,$*=?"),
    ]

    def damaged(self, parts):
        assert all(len(body) < 150 for _, body in parts)
        return run(self, [damages.pop()(*parts[0]), *parts[1:]])

    monkeypatch.setattr(sharded.MergingPipeline, "run", damaged)
    while damages:
        assert is_error(shards.hosts[0].call("FT.AGGREGATE", "idx", "*", *stage.split()), b"ERR A shard sent")


@pytest.mark.parametrize("holder", [0, 3])
def test_any_node_reads_and_deletes_a_cursor(holder):
    shards = Shards(4)
    cursor = str(shards.hosts[holder].call(*CURSOR)[1])
    rows = [host.call("FT.CURSOR", "READ", "idx", cursor)[0][1] for host in shards.hosts]
    assert rows == [[b"__key", key.encode()] for key in shards.keys[1:5]]
    assert shards.hosts[1].call("FT.CURSOR", "DEL", "idx", cursor) == b"OK"
    assert {host.call("FT.CURSOR", "READ", "idx", cursor) for host in shards.hosts} == {b"Cursor not found"}


def test_a_cursor_skips_no_rows_while_a_write_lacks_its_acks():
    shards = Shards(6, cluster_write_acks="1")
    cursor = str(shards.hosts[0].call(*CURSOR)[1])
    shards.isolate(shards.hosts[3])
    shards.send(shards.hosts[0].host, "SET", "b", "unacknowledged")
    shards.run(50)
    assert shards.hosts[1].call("FT.CURSOR", "READ", "idx", cursor)[0] == [25, [b"__key", b"doc:1"]]


def test_a_cursor_reveals_no_unacknowledged_deletion():
    cluster = Unsharded(cluster_write_acks="1")
    primary = cluster.primary
    for request in (CREATE, *(("HSET", f"doc:{number}", "n", "1") for number in range(3))):
        primary.call(*request)
    cursor = str(primary.call(*CURSOR)[1])
    cluster.isolate(primary)
    cluster.send(primary.host, "DEL", "doc:1")
    cluster.run(50)
    assert primary.call("FT.CURSOR", "READ", "idx", cursor)[0] == [3, [b"__key", b"doc:1"]]


@pytest.fixture
def _small_batches(monkeypatch):
    monkeypatch.setattr(batches, "_FIRST_MATCHES", 1)
    monkeypatch.setattr(cursors, "_BATCH_BYTES_MAX", 1)


@pytest.mark.usefixtures("_small_batches")
def test_a_cursor_streams_from_the_shards_while_a_slot_moves():
    shards = Shards(4)
    (_, *rows), cursor = shards.hosts[3].call(*CURSOR)
    moves = shards.move_by_key(TAGGED_SLOT, *shards.hosts[:2])
    while cursor:
        assert len(shards.hosts[3].node.server.queries.cursors.open[cursor].result.rows) < 10
        if len(rows) > 16:
            next(moves, None)
        (_, *page), cursor = shards.hosts[len(rows) % 4].call("FT.CURSOR", "READ", "idx", str(cursor))
        rows += page
    assert [key.decode() for _, key in rows] == shards.keys


@pytest.mark.usefixtures("_small_batches")
@pytest.mark.parametrize("in_transaction", [False, True])
def test_the_next_batch_of_a_cursor_waits_for_acks(in_transaction):
    cluster = Unsharded(cluster_write_acks="1")
    primary = cluster.primary
    for request in (CREATE, *(("HSET", f"doc:{number}", "n", "1") for number in range(4))):
        primary.call(*request)
    cursor = primary.call(*CURSOR)[1]
    replicas = [host for host in cluster.hosts if host is not primary]
    for host in replicas:
        host.world.pause()
    cluster.send(primary.host, "HSET", "doc:11", "n", "1")
    cluster.run(20)
    if in_transaction:
        engine = primary.node.engine
        session = engine.open("127.0.0.1:1", "127.0.0.1:2", lambda _: None, lambda: None)
        for line in ("MULTI", f"FT.CURSOR READ idx {cursor}", "EXEC"):
            engine.serve(session, line.encode().split())
    cluster.send(primary.host, "FT.CURSOR", "READ", "idx", str(cursor))
    cluster.run(300)
    held = primary.node.server.queries.cursors.open[cursor]
    assert held.is_busy
    for host in replicas:
        host.world.resume()
    cluster.until(lambda: not held.is_busy, 1000)
    row = primary.call("FT.CURSOR", "READ", "idx", str(cursor))[0][1]
    assert row[1] == (b"doc:2" if in_transaction else b"doc:11")


@pytest.mark.usefixtures("_small_batches")
def test_a_cursor_reads_on_as_soon_as_its_rows_are_stored():
    node = Node()
    node.client.pipeline(CREATE, *(("HSET", f"doc:{number}", "n", "1") for number in range(9)))
    read = "FT.CURSOR", "READ", "idx", str(node.connect().call(*CURSOR)[1])
    began_ms = node.cluster.simulation.now_ms
    for number in range(1, 9):
        rows = node.client.pipeline(("INCR", "other"), read)[-1]
        assert rows[0][1] == [b"__key", b"doc:%d" % number]
    assert node.cluster.simulation.now_ms - began_ms < 100


@pytest.mark.usefixtures("_small_batches")
def test_a_cursor_on_a_replica_does_not_depend_on_its_disk():
    node = Node(2, repl_diskless_sync_delay="0")
    replica = node.add_replica()
    replica.disk.fault = "hanging-fsync"
    node.client.pipeline(CREATE, *(("HSET", f"doc:{number}", "n", "1") for number in range(9)))
    node.cluster.run(200)
    read = "FT.CURSOR", "READ", "idx", str(replica.call(*CURSOR)[1])
    assert [replica.call(*read)[0][1] for _ in range(8)] == [[b"__key", b"doc:%d" % n] for n in range(1, 9)]


@pytest.mark.usefixtures("_small_batches")
def test_a_cursor_reads_on_after_its_node_has_become_a_replica():
    cluster = Unsharded(cluster_write_acks="1")
    primary = cluster.primary
    for request in (CREATE, *(("HSET", f"doc:{number}", "n", "1") for number in range(9))):
        primary.call(*request)
    read = "FT.CURSOR", "READ", "idx", str(primary.call(*CURSOR)[1])
    rows = [primary.call(*read)[0][1]]
    assert next(host for host in cluster.hosts if host is not primary).call("CLUSTER", "FAILOVER") == b"OK"
    cluster.until(lambda: primary.node.server.replica_side.link_up, 10_000)
    rows += [primary.call(*read)[0][1] for _ in range(7)]
    assert [key for _, key in rows] == [b"doc:%d" % number for number in range(1, 9)]


@pytest.mark.usefixtures("_small_batches")
@pytest.mark.parametrize("count", ["1", "9"])
def test_a_repeated_read_of_a_cursor_waits_for_acks_until_its_timeout(count):
    cluster = Unsharded(cluster_write_acks="1")
    primary = cluster.primary
    for request in (CREATE, *(("HSET", f"doc:{number}", "n", "1") for number in range(4))):
        primary.call(*request)
    cursor = primary.call(*CURSOR, "TIMEOUT", "50")[1]
    held = primary.node.server.queries.cursors.open[cursor]
    for host in cluster.hosts:
        if host is not primary:
            host.world.pause()
    cluster.send(primary.host, "HSET", "doc:11", "n", "1")
    cluster.run(20)
    sizes = []
    for each in ("1", count):
        cluster.send(primary.host, "FT.CURSOR", "READ", "idx", str(cursor), "COUNT", each)
        cluster.until(lambda: held.is_busy, 100)
        cluster.until(lambda: not held.is_busy, 300)
        sizes.append(len(held.result.rows))
    assert sizes[0] == sizes[1]  # No second batch before the first has its acks.
