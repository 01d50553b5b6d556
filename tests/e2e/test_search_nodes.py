"""Search indexes in files, replication and clusters, and beside other servers."""

import select
import socket

import pytest
import redis

from starling.protocol.search_definitions import Definitions, encode
from starling.testing import Cluster
from tests.support.documents import MODULE, launch_with_json
from tests.support.search_indexes import FILL, assert_filled, definition
from tests.support.server_process import REDIS_7_0, STARLING
from tests.support.waiting import until
from tests.tools.importing.sides import Side

pytestmark = pytest.mark.e2e
ONLY_I = [b"*1", b"+i"]


def test_the_field_skips_unknown_records_but_not_damage():
    known = [b"FT.ALIASADD", b"x", b"i"]
    assert Definitions.decode(encode([[b"LATER", b"i", b"1"], known])).requests == [known]
    for damaged in (encode([known])[:-3], b"*x\r\n", b"text\n"):
        with pytest.raises(ValueError, match="damaged"):
            Definitions.decode(damaged)


def test_definitions_survive_each_kind_of_file(launch):
    node = launch(STARLING, "--appendonly", "yes")
    node.run(*FILL, "SELECT 1", "SET other 1", "SELECT 0")
    wanted = definition(node)
    for preamble in ("", "yes", "no"):
        if preamble:
            node.run(f"CONFIG SET aof-use-rdb-preamble {preamble}")
            node.rewrite_aof()
        for load in ("LOADAOF", "RELOAD"):
            node.run(f"DEBUG {load}")
            assert_filled(node)
            assert definition(node) == wanted
    node.run("FT.CREATE j SCHEMA n NUMERIC", "DEBUG RELOAD NOSAVE NOFLUSH")
    assert_filled(node, "j")
    node.shutdown()
    node.start()
    assert_filled(node)
    assert "Skipped" not in node.log
    plain = launch(REDIS_7_0)
    plain.load(node)
    assert plain.run("DBSIZE") == b":2\r\n"


def test_each_kind_of_full_sync_replaces_the_definitions(launch):
    primary, replica = launch(STARLING), launch(STARLING)
    primary.run(*FILL)
    for sends, loads in ("no", "disabled"), ("yes", "swapdb"), ("yes", "on-empty-db"):
        primary.run(f"CONFIG SET repl-diskless-sync {sends} repl-diskless-sync-delay 0")
        replica.reset()
        replica.run(f"CONFIG SET repl-diskless-load {loads}", "FT.CREATE own SCHEMA n TAG")
        replica.replicate(primary)
        assert_filled(replica)
        assert replica.run("FT._LIST").split() == ONLY_I
    primary.run("FT.DROPINDEX i DD")
    replica.catch_up(primary)
    assert replica.run("FT._LIST") == b"*0\r\n" and replica.run("DBSIZE") == b":0\r\n"
    primary.run(*FILL)
    replica.catch_up(primary)
    assert_filled(replica)


def test_an_aof_of_redis_loads_without_what_is_unsupported(launch, tmp_path):
    lines = (
        *(FILL[0], FILL[-1], "FT._CREATEIFNX i SCHEMA t TAG", "FT._ALTERIFNX i SCHEMA ADD n NUMERIC"),
        *("FT._ALIASADDIFNX x i", "FT._ALIASADDIFNX y i", "FT.SYNUPDATE i 1 a b"),
        *("FT._CREATEIFNX shapes SCHEMA s GEOSHAPE", "FT.ALIASUPDATE y shapes"),
        *("FT._CREATEIFNX j SCHEMA t TAG", "FT._DROPINDEXIFX j _FORCEKEEPDOCS"),
    )
    (files := tmp_path / "files").mkdir()
    (files / "appendonly.aof").write_bytes(encode(line.encode().split() for line in lines))
    node = launch(STARLING, "--appendonly", "yes", files=files)
    assert_filled(node)
    assert node.run("FT._LIST").split() == ONLY_I and node.do("FT.INFO", "y").startswith(b"-")
    assert "GEOSHAPE" in node.log and "Failed to apply" not in node.log


@pytest.mark.release
def test_a_server_that_becomes_a_shard_keeps_its_indexes(launch):
    node = launch(STARLING)
    node.run(*FILL)
    node.shutdown()
    node.start("--cluster-enabled", "yes")
    assert node.run("DBSIZE") == b":2\r\n" and b"search_number_of_indexes:1" in node.run("INFO modules")


@pytest.mark.modules
@pytest.mark.parametrize("kinds", [(MODULE, STARLING), (STARLING, MODULE)])
def test_the_stream_between_redis_and_starling(launch, kinds):
    primary, replica = (launch_with_json(launch, kind) for kind in kinds)
    replica.replicate(primary)
    primary.do("FT.CREATE", "shapes", "SCHEMA", "s", "GEOSHAPE")
    primary.run(*FILL)
    replica.catch_up(primary)
    until("the index", lambda: assert_filled(replica) or True, despite=AssertionError)
    primary.run("FT.DROPINDEX i DD")
    replica.catch_up(primary)
    assert replica.run("FT._LIST") == b"*0\r\n" and replica.run("DBSIZE") == b":0\r\n"
    assert "Failed to apply" not in replica.log


def test_an_unsharded_cluster_treats_a_query_like_any_read(tmp_path):
    query = "FT.SEARCH", "x", "*", "LIMIT", 0, 0
    options = {"node_timeout_ms": 15_000, "cluster_settle_ms": 200, "cluster_write_acks_timeout_ms": 60_000}
    with Cluster(tmp_path, unsharded=True, replicas=2, write_acks=1, **options) as cluster:
        side, [primary] = Side(cluster.nodes), cluster.primaries()
        replicas = [each for each in cluster.nodes if each is not primary]
        with socket.create_connection(("127.0.0.1", replicas[0].standalone_port), 60) as relayed:
            for line in FILL:
                relayed.sendall(line.encode() + b"\r\n")
                assert relayed.recv(1000)[:1] in b"+:"
            side.ask(primary, ("SET", "k", 1), ("WAIT", 2, 0))
            *moved, listed, _, read = side.ask(
                replicas[0], query, query, ("FT.DROPINDEX", "i"), ("FT._LIST",), ("READONLY",), query
            )
            assert {each.code for each in moved} == {"MOVED"} and listed == [b"i"] and read == [2]
        with redis.RedisCluster("127.0.0.1", primary.port) as library:
            replica = library.get_node("127.0.0.1", replicas[0].port)
            assert library.execute_command("FT.TAGVALS", "i", "g", target_nodes=replica) in ([], set())
        for each in replicas:
            each.pause()
        with socket.create_connection(("127.0.0.1", primary.port), 60) as client:
            client.sendall(b"CLIENT REPLY SKIP\r\nHSET a:3 n 3\r\nFT.SEARCH x * LIMIT 0 0\r\n")
            until("the query", lambda: b"ft.search:calls=1" in side.ask(primary, ("INFO", "commandstats"))[0])
            assert not select.select([client], [], [], 0.1)[0]
            for each in replicas:
                each.resume()
            assert client.recv(1000) == b"*1\r\n:3\r\n"
