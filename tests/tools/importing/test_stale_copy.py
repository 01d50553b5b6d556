"""After an interrupted switch, the target opens only with all the writes that the source has taken."""

from unittest.mock import patch

import pytest

from starling.testing import Cluster
from starling.tools.lib.client.connection import as_dict
from tests.support.server_process import REDIS_7_0
from tests.tools.importing.sides import Side, key_in

pytestmark = [pytest.mark.e2e, pytest.mark.xdist_group("stale-copy"), pytest.mark.timeout(900)]

END, LIMIT = "CLUSTER IMPORT END", "min-replicas-to-write"
FIRST, LAST = key_in(0), key_in(16383)
sharded_only = pytest.mark.parametrize("cluster", ["sharded"], indirect=True)


@pytest.fixture(scope="module", params=["sharded", "unsharded"])
def cluster(request, tmp_path_factory):
    options = {"unsharded": request.param == "unsharded", "replicas": 0, "write_acks": 0}
    with Cluster(tmp_path_factory.mktemp("target"), node_timeout_ms=5000, **options) as started:
        yield started


@pytest.fixture
def new(cluster):
    side = Side(cluster.nodes)
    for node in side.nodes:
        side.ask(node, ("CLUSTER", "IMPORT", "END", "FORCE"), ("FLUSHALL",))
    return side


@pytest.fixture
def old(launch):
    server = launch(REDIS_7_0, config="")
    server.run(f"MSET {FIRST} 1 {LAST} 1")
    return server


@pytest.fixture
def move(old, new, starling, tmp_path, monkeypatch):
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))
    return lambda code=0: starling("import", old.address, new.address, "--yes", code=code)


def interrupt():
    raise KeyboardInterrupt


def write_and_close_again(old, way):
    """The write leaves the number of keys as it is."""
    closed = as_dict(Side([old]).ask(old, ("CONFIG", "GET", LIMIT, "replicaof"))[0])
    old.run("CLIENT UNPAUSE", "REPLICAOF NO ONE", f"CONFIG SET {LIMIT} 0", f"INCR {LAST}")
    if way == "restart":
        old.shutdown()
        old.start()
    else:
        old.ok("CONFIG", "SET", LIMIT, closed[LIMIT.encode()])
        old.ok("REPLICAOF", *(closed[b"replicaof"] or b"NO ONE").split())


@pytest.mark.parametrize("way", ["restart", "commands"])
def test_a_source_that_was_open_meanwhile_is_copied_again(way, old, new, move, before):
    before(END, interrupt)
    move(code=130)
    write_and_close_again(old, way)
    move()
    assert new.run(f"INCR {LAST}") == 3
    assert not Side([old]).accepts_writes()


def test_a_source_that_has_stayed_closed_is_not_copied_again(new, move, before, tmp_path):
    before(END, interrupt)
    move(code=130)
    assert "Imported and verified" not in move()
    assert new.run(f"INCR {LAST}") == 2
    assert not [*tmp_path.glob("starling-import-*")]


def test_a_source_that_has_lost_its_data_does_not_replace_the_copy(old, new, move, before):
    before(END, interrupt)
    move(code=130)
    old.kill()
    (old.folder / "dump.rdb").unlink(missing_ok=True)
    old.start()
    assert "may have lost" in move(code=1)
    assert new.run(f"GET {LAST}") == b"1"


@sharded_only
def test_only_the_operator_finishes_an_opening_without_proof(old, new, move, before, starling):
    before(END, lambda: before(END, interrupt))
    move(code=130)
    assert new.run(f"SET {FIRST} mine") == b"OK"
    write_and_close_again(old, "restart")
    assert "may have taken writes" in move(code=1)
    assert new.run(f"SET {LAST} mine") != b"OK"
    with patch("starling.tools.importing.subcommands.confirm"):
        starling("import", old.address, new.address)
    assert [new.run(f"GET {FIRST}"), new.run(f"SET {LAST} mine")] == [b"mine", b"OK"]
