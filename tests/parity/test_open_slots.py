"""Compares the replies of Starling and redis-server clusters while a slot is being migrated."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from starling.protocol.keyslot import key_slot
from tests.e2e.cluster import RunningCluster
from tests.parity.shards import HOST, SLOT, SOURCE, TARGET, Shards
from tests.support.server_process import ServerProcess

pytestmark = [pytest.mark.parity, pytest.mark.xdist_group("open-slots")]


@pytest.fixture
def both(clusters: tuple[RunningCluster, RunningCluster]) -> Iterator[tuple[Shards, Shards]]:
    """Connections to a Starling cluster and a redis-server cluster. In each, one slot is MIGRATING on its
    owner, which holds three keys in it, and IMPORTING on another node.
    """
    ours, theirs = (Shards(cluster) for cluster in clusters)
    for each in (ours, theirs):
        assert each.do(SOURCE, "MSET {t2}1 a {t2}2 b {t2}3 c") == "+OK\r\n"
        assert each.do(TARGET, f"CLUSTER SETSLOT {SLOT} IMPORTING source") == "+OK\r\n"
        assert each.do(SOURCE, f"CLUSTER SETSLOT {SLOT} MIGRATING target") == "+OK\r\n"
    yield ours, theirs
    for each in (ours, theirs):
        for name in (SOURCE, TARGET):
            each.do(name, "FLUSHALL")
            each.do(name, f"CLUSTER SETSLOT {SLOT} STABLE")
        each.close()


def compare(both: tuple[Shards, Shards], script: str) -> list[str]:
    """Runs a script on the Starling and redis-server clusters, asserts that the replies match, and returns
    them. Each line is a node name followed by a request, such as "source GET k".
    """
    ours, theirs = both
    replies = []
    for line in filter(None, map(str.strip, script.splitlines())):
        name, _, request = line.partition(" ")
        reply = theirs.do(name, request)
        assert ours.do(name, request) == reply, line
        replies.append(reply)
    return replies


def test_migrate_works_on_an_open_slot_whatever_keys_are_there(both: tuple[Shards, Shards]) -> None:
    """MIGRATE must work on a migrating or importing slot even if some keys are missing, because a key may
    expire after GETKEYSINSLOT.

    It must also move keys back from the importing node after the owner has set the slot to STABLE. That is
    needed to undo an interrupted migration.
    """
    replies = compare(
        both,
        f"""
        source MIGRATE {HOST} target-port '' 0 5000 KEYS {{t2}}1 {{t2}}gone
        source MIGRATE {HOST} target-port '' 0 5000 KEYS {{t2}}gone
        source MIGRATE {HOST} target-port {{t2}}gone 0 5000
        source GET {{t2}}1
        source MGET {{t2}}1 {{t2}}2
        source CLUSTER SETSLOT {SLOT} STABLE
        target MIGRATE {HOST} source-port '' 0 5000 KEYS {{t2}}gone
        target MIGRATE {HOST} source-port '' 0 5000 KEYS {{t2}}1 {{t2}}gone
        source MGET {{t2}}1 {{t2}}2
        third MIGRATE {HOST} source-port '' 0 5000 KEYS {{t2}}1
        target CLUSTER SETSLOT {SLOT} STABLE
        target MIGRATE {HOST} source-port '' 0 5000 KEYS {{t2}}1
        source MIGRATE {HOST} target-port '' 0 5000 KEYS {{t2}}1
        """,
    )
    assert replies[:3] == ["+OK\r\n", "+NOKEY\r\n", "+NOKEY\r\n"]
    assert replies[6:8] == ["+NOKEY\r\n", "+OK\r\n"]


@pytest.mark.parametrize(
    "script",
    [
        "MULTI; SET {t2}n 1; GET {t2}n; EXEC",
        "MULTI; SET {t2}n 1; DISCARD",
        "MULTI; SET {t2}n; EXEC",
        "MULTI; GET {t2}n; MGET {t2}n {t2}1; EXEC",
        "MULTI; ASKING; PING; EXEC",
        "ASKING; GET {t2}n",
        "WATCH {t2}n",
        "NOSUCH",
        "GET",
        "EXEC",
        "RESET",
    ],
)
def test_asking_lasts_for_one_request_or_one_transaction(both: tuple[Shards, Shards], script: str) -> None:
    requests = "\n".join(f"target {request}" for request in script.split("; "))
    replies = compare(both, f"target ASKING\n{requests}\ntarget GET {{t2}}n")
    assert replies[-1].startswith(f"-MOVED {SLOT} ")


def test_asking_within_a_transaction_ends_with_it(both: tuple[Shards, Shards]) -> None:
    replies = compare(both, "target MULTI\ntarget ASKING\ntarget EXEC\ntarget GET {t2}n")
    assert replies[-1].startswith(f"-MOVED {SLOT} ")


def test_a_slot_is_deleted_at_its_owner_only(both: tuple[Shards, Shards]) -> None:
    """`redis-cli --cluster fix` deletes a slot with CLUSTER DELSLOTS and then adds it again. In between, the
    other nodes must keep redirecting clients to the slot's owner.
    """
    replies = compare(
        both,
        f"""
        source CLUSTER SETSLOT {SLOT} STABLE
        target CLUSTER SETSLOT {SLOT} STABLE
        source CLUSTER DELSLOTS {SLOT}
        source GET {{t2}}1
        target GET {{t2}}1
        third GET {{t2}}1
        third GET {{t2}}1
        target CLUSTER ADDSLOTS {SLOT}
        source CLUSTER ADDSLOTS {SLOT}
        source GET {{t2}}1
        """,
    )
    assert replies[5] == replies[6] == f"-MOVED {SLOT} {HOST}:source-port\r\n"


def test_a_restored_file_with_keys_of_other_slots_is_noticed(server: ServerProcess) -> None:
    """A node that loads an RDB file with keys in another node's slot must mark that slot as importing.
    Otherwise `redis-cli --cluster fix` would never find those keys.
    """
    server.ok("MSET", "{t2}1", "a", "{t2}2", "b", "x", "c", "foo", "d")
    server.shutdown()
    me, other = "a" * 40, "b" * 40
    (server.folder / "nodes.conf").write_text(
        f"{me} 127.0.0.1:7000@17000 myself,master - 0 0 3 connected {key_slot(b'foo')}\n"
        f"{other} 127.0.0.1:7001@17001 master - 0 0 4 connected {SLOT}\n"
        "vars currentEpoch 4 lastVoteEpoch 2\n"
    )
    server.start("--cluster-enabled", "yes")
    nodes = server.do("CLUSTER", "NODES").decode().splitlines()
    (line,) = (line for line in nodes if "myself" in line)
    assert line.endswith(f" connected {key_slot(b'foo')} {key_slot(b'x')} [{SLOT}-<-{other}]")
    assert f"I have keys for unassigned slot {key_slot(b'x')}. Taking responsibility for it." in server.log
    text = f"I have keys for slot {SLOT}, but the slot is assigned to another node. Setting it to importing"
    assert text in server.log
