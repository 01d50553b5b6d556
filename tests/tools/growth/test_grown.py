"""The tools on a cluster of real processes that spreads only database 1."""

import json
from contextlib import closing

import pytest

from starling.protocol.keyslot import key_slot
from starling.protocol.spread import ALL_SPREAD
from starling.testing import Cluster
from starling.tools.importing.copying import Copy
from starling.tools.lib.bulk.running import RESTORE_RULES
from starling.tools.lib.client.connection import ServerError
from starling.tools.lib.nodes.topology import own_view
from tests.support.server_process import STARLING
from tests.tools.backup.helpers import at, connect
from tests.tools.growth.helpers import NAMES, fill, held, one_shard, owner, placed, run

pytestmark = [pytest.mark.e2e, pytest.mark.slow]


@pytest.fixture(scope="module")
def _grown(tmp_path_factory):
    with one_shard(tmp_path_factory.mktemp("grown")) as cluster:
        cluster.grow(3, spread=1)
        cluster.autopilot.pause()
        yield cluster


@pytest.fixture
def grown(_grown):
    """`plain` is the one address of a node without the whole databases, and `where` its own."""
    _grown.home, other = owner(_grown, 0), owner(_grown, 16383)
    assert other is not _grown.home
    _grown.plain, _grown.where = other.standalone_port, at(other.port)
    run(_grown.plain, 0, ("FLUSHALL",))
    return _grown


@pytest.fixture
def sharded(tmp_path):
    with Cluster(tmp_path / "sharded", replicas=0, node_timeout_ms=15_000, cluster_databases=4) as cluster:
        yield cluster


def test_backups_go_between_clusters_with_different_sets(grown, sharded, server, starling, tmp_path):
    fill(grown.plain)
    run(grown.plain, 0, ("SET", "large", bytes(2 << 20)), ("FT.CREATE", "items", "SCHEMA", "name", "TAG"))
    wanted, plain = placed(grown), server(kind=STARLING)
    output = starling("backup", at(grown.plain), tmp_path / "grown")
    assert "Backed up 181 keys of 3 shards" in output and "warning" not in output
    manifest = json.loads((tmp_path / "grown/manifest.json").read_text())
    assert (manifest["version"], manifest["spread"]) == (2, "1")

    for name, port in (("all", sharded.nodes[0].port), ("none", plain.port)):
        starling("restore", at(port), tmp_path / "grown", "--yes")
        assert (held(port) if name == "none" else placed(sharded, ALL_SPREAD)) == wanted
        starling("backup", at(port), tmp_path / name)
        manifest = json.loads((tmp_path / name / "manifest.json").read_text())
        assert (manifest["version"], manifest["spread"]) == (1, name)
    run(
        grown.home.port,
        0,
        ("ACL", "SETUSER", "restorer", "on", ">secret", *RESTORE_RULES.split(), "+@search"),
    )
    for name in ("all", "none", "grown"):
        run(grown.plain, 0, ("FLUSHALL",))
        starling(
            "restore", grown.where, tmp_path / name, "--yes", "--user", "restorer", "--password", "secret"
        )
        assert placed(grown) == wanted
        assert run(grown.home.port, 0, ("FT._LIST",)) == [[b"items"]]


def test_a_backup_by_the_last_release_has_the_whole_databases(grown, server, starling, tmp_path):
    fill(grown.plain)
    starling("backup", grown.where, backup := tmp_path / "backup")
    manifest = json.loads((backup / "manifest.json").read_text()) | {"version": 1}
    del manifest["spread"]
    manifest["shards"][0]["keys"] = 60
    (backup / "manifest.json").write_text(json.dumps(manifest))
    starling("restore", at((plain := server()).port), backup, "--yes")
    assert held(plain.port) == placed(grown)


@pytest.mark.parametrize("is_older", [False, True])
def test_slots_and_a_database_are_selected_by_their_shard(grown, server, starling, tmp_path, is_older):
    fill(port := server().port if is_older else grown.plain)
    starling("backup", at(port), backup := tmp_path / "backup")
    run(grown.plain, 0, ("FLUSHALL",))
    starling("restore", grown.where, backup, "--yes", "--slots", "9000-16383")
    high = {name for name in NAMES if key_slot(name) >= 9000}
    assert [{*keys} for keys in placed(grown).values()] == [set(), high, set()]
    starling("restore", grown.where, backup, "--yes", "--slots", "0")
    assert [{*keys} for keys in placed(grown).values()] == [{*NAMES}, high, {*NAMES}]
    starling("restore", grown.where, backup, "--yes", "--database", 1, "--replace")
    assert run(grown.home.port, 0, ("MGET", *NAMES)) == [[b"first 1"] * len(NAMES)]


def after_the_copy(monkeypatch, write):
    """Has `write` run once an import has copied the snapshots."""
    copy = Copy.write

    def write_later(*arguments):
        copy(*arguments)
        write()

    monkeypatch.setattr(Copy, "write", write_later)


def test_an_import_keeps_the_writes_of_whole_databases_whole(grown, server, starling, monkeypatch):
    run(port := server().port, 0, ("MSET", "x", 1, "y", 2))
    assert "must share a slot" not in starling("import", at(port), grown.where, "--rehearse")
    fill(port)
    assert "must share a slot" in starling("import", at(port), grown.where, "--rehearse")

    def write():
        run(port, 0, ("RENAME", NAMES[0], "a"), ("RPUSH", "b", 2, 1), ("SORT", "b", "BY", "w*", "STORE", "c"))
        run(port, 0, ("MOVE", "a", 2), ("SWAPDB", 0, 2))
        run(port, 1, ("FLUSHDB",), ("MSET", *(each for name in NAMES[:20] for each in (name, "later"))))

    after_the_copy(monkeypatch, write)
    starling("import", at(port), grown.where, "--yes")
    assert placed(grown) == held(port)


@pytest.mark.parametrize(
    ("database", "request_", "reason"),
    [
        (0, ("MOVE", "only", 1), "between a whole and a spread database"),
        (0, ("SWAPDB", 0, 1), "which shards refuse"),
        (1, ("RENAME", "key:0", "key:1"), "different slots"),
    ],
)
def test_an_import_stops_at_what_the_target_refuses(
    grown, server, starling, monkeypatch, database, request_, reason
):
    fill(port := server().port)
    run(port, 0, ("SET", "only", 1))
    after_the_copy(monkeypatch, lambda: run(port, database, request_))
    assert reason in starling("import", at(port), grown.where, "--rehearse", code=3)


def test_an_import_reads_a_grown_cluster_through_one_address(grown, sharded, starling, monkeypatch):
    fill(grown.plain)

    def write():
        run(grown.plain, 0, ("MSET", *(each for name in NAMES for each in (name, "later"))))
        run(grown.plain, 2, ("FLUSHDB",), ("SET", NAMES[3], "after the flush"))
        run(owner(grown, 16383).port, 0, ("FLUSHALL",))

    after_the_copy(monkeypatch, write)
    try:
        starling("import", at(grown.plain), at(sharded.nodes[0].port), "--yes")
        assert placed(sharded, ALL_SPREAD) == placed(grown)
    finally:
        starling("config", "set", grown.where, "min-replicas-to-write", 0)


def test_the_home_slot_never_moves(grown, starling):
    fill(grown.plain)
    wanted, home = placed(grown), own_view(grown.home.admin)
    starling("reshard", grown.where, "--from", home.id, "--to", grown.where, "--slots", 2, "--yes")
    assert home.slots - own_view(grown.home.admin).slots == {*sorted(home.slots)[1:3]}
    assert "must keep slot 0" in starling("rebalance", grown.where, "--weight", f"{home.id}=0", code=1)
    for measure in ("keys", "slots"):
        plan = starling(
            "rebalance", grown.where, "--weight", f"{home.id}=0.0001", "--by", measure, "--dry-run"
        )
        assert "would move" in plan and "[0-" not in plan and "[0]" not in plan
    assert "slot 0" in starling("del-node", grown.where, home.id, code=1)
    starling("fix", grown.where)
    assert placed(grown) == wanted
    assert f"Spread databases: 1. The others are whole, on {at(grown.home.port)}" in starling(
        "check", grown.where
    )
    starling("check", at(grown.plain), "--data")


def test_the_archiver_of_the_last_release_is_refused(grown):
    with closing(connect(grown.home.port)) as client, pytest.raises(ServerError, match="upgrade"):
        client.call("REPLCONF", "archive-point", "none")
