"""Search indexes survive backups, restores and imports."""

import shutil
from pathlib import Path

import pytest

from starling.protocol.search_definitions import Definitions, Stamp
from starling.testing import Cluster
from starling.tools.admin.client import ServerError, info
from starling.tools.admin.migration import retry
from starling.tools.backup import indexes
from starling.tools.backup.indexes import create_request
from starling.tools.backup.inputs import InputFile, Inputs
from tests.support.documents import MODULE, launch_with_json
from tests.support.search_indexes import FILL, assert_filled, definition
from tests.support.server_process import REDIS_7_0, STARLING
from tests.support.waiting import until
from tests.tools.importing.conftest import before  # noqa: F401 - a fixture
from tests.tools.importing.sides import Side

pytestmark = pytest.mark.e2e
either_server = pytest.mark.parametrize("kind", [STARLING, pytest.param(MODULE, marks=pytest.mark.modules)])
OPTIONS = {"write_acks": 0, "node_timeout_ms": 15_000, "cluster_settle_ms": 200}
ON_JSON = "FT.CREATE j ON JSON STOPWORDS 0 SCHEMA $.a AS a TAG SORTABLE $.n NUMERIC SORTABLE NOINDEX"


@either_server
def test_backup_and_restore(kind, launch, tmp_path, starling):
    first, second, plain = launch(STARLING), launch_with_json(launch, kind), launch(REDIS_7_0)
    first.run(*FILL, ON_JSON)
    wanted = {name: definition(first, name) for name in "ij"}
    for source, target in ((first, second), (second, first)):
        folder = tmp_path / str(source.port)
        starling("backup", source.address, folder)
        target.run("FLUSHALL")
        assert "Created 2 search indexes" in starling("restore", target.address, folder, "--yes")
    assert_filled(first, "x" if kind == STARLING else "i")
    assert "keeps the search index" in starling("restore", first.address, folder, "--yes")
    assert "warning: skipping `FT.CREATE i" in starling("restore", plain.address, folder, "--yes")
    for name in "ij":
        request = create_request(Side([first]).run(f"FT.INFO {name}"))
        first.run(f"FT.DROPINDEX {name}")
        first.ok(*request)
        assert definition(first, name) == wanted[name]


@either_server
@pytest.mark.parametrize("unsharded", [True, pytest.param(False, marks=pytest.mark.release)])
def test_import(kind, unsharded, launch, tmp_path, starling, before):  # noqa: F811
    source = launch_with_json(launch, kind, config="")
    source.run(*FILL, "FT.CREATE gone PREFIX 1 c: SCHEMA n TAG", "HSET c:1 n 1", "HSET c:2 n 1")
    source.do("FT.CREATE", "shapes", "SCHEMA", "s", "GEOSHAPE")
    with Cluster(tmp_path / "target", replicas=0, unsharded=unsharded, **OPTIONS) as cluster:
        target = Side(cluster.nodes)
        starling("import", source.address, target.address, "--rehearse")
        before("CLUSTER IMPORTAPPLY", lambda: source.run("FT.DROPINDEX gone DD", ON_JSON, "FT.ALIASADD y i"))
        output = starling("import", source.address, target.address, "--yes")
        assert "verified 2 keys" in output
        assert ("skipping `FT.CREATE shapes" in output) == (kind == MODULE)
        assert sorted(target.run("FT._LIST")) == [b"i", b"j"]
        assert target.run("FT.SEARCH y * LIMIT 0 0") == [2]


def change(cluster, *lines):
    for line in lines:
        assert not isinstance(reply := Side(cluster.nodes, cluster.access).run(line), Exception), reply


def assert_indexes(cluster, names, alias):
    for node in cluster.nodes:
        assert sorted(node.admin.call("FT._LIST")) == names.encode().split()
        assert node.admin.call("FT.SEARCH", alias, "@n:[1 2]", "NOCONTENT", "SORTBY", "n") == [
            2,
            b"a:1",
            b"b:2",
        ]


def address(cluster):
    return Side(cluster.nodes, cluster.access).address


def test_imports_into_shards_and_between_them(tmp_path, starling, before):  # noqa: F811
    with (
        Cluster(tmp_path / "one", replicas=0, unsharded=True, **OPTIONS) as one,
        Cluster(tmp_path / "three", replicas=0, **OPTIONS) as three,
        Cluster(tmp_path / "four", replicas=0, primaries=4, **OPTIONS) as four,
    ):
        change(one, *FILL, "FT.CREATE gone PREFIX 1 c: SCHEMA n TAG", "HSET c:1 n 1", "HSET c:2 n 1")
        change(three, ON_JSON)
        assert "not empty" in starling("import", address(one), address(three), "--yes", code=1)
        three.reset()
        before("CLUSTER IMPORTAPPLY", lambda: change(one, ON_JSON, "FT.ALIASADD y j", "FT.ALIASADD z i"))
        assert "skipping" not in starling("import", address(one), address(three), "--yes")
        assert_indexes(three, "gone i j", "x")

        starling("import", address(three), address(four), "--rehearse")
        assert four.nodes[-1].admin.call("FT._LIST") == []
        changes = (
            *("FT.DROPINDEX gone DD", "FT.DROPINDEX j", "FT.CREATE j SCHEMA t TAG"),
            *("FT.ALTER j SCHEMA ADD n NUMERIC", "FT.ALIASUPDATE x j", "FT.ALIASDEL z"),
        )
        before("CLUSTER IMPORTAPPLY", lambda: change(three, *changes))
        output = starling("import", address(three), address(four), "--yes")
        assert "verified 2 keys" in output and "skipping" not in output

        def digests():
            nodes = *three.nodes, *four.nodes
            return {info(each.admin, "modules")["search_definitions_version"][32:] for each in nodes}

        until("the same definitions without a query", lambda: len(digests()) == 1)
        assert_indexes(four, "i j", "x")


@pytest.mark.parametrize("tls", [False, pytest.param(True, marks=pytest.mark.release)])
def test_a_backup_restores_into_another_shape(tls, tmp_path, starling, monkeypatch):
    options = {**OPTIONS, "replicas": 0, "password": "secret", "tls": tls}
    with (
        Cluster(tmp_path / "one", unsharded=True, **options) as one,
        Cluster(tmp_path / "three", **options) as three,
    ):

        def run(tool, cluster, *args):
            flags = ["--tls", "--cacert", cluster.tls.ca_file] if tls else []
            return starling(tool, address(cluster), *args, "--password", "secret", *flags)

        change(one, *FILL, ON_JSON)
        for source, target, folder in (one, three, tmp_path / "a"), (three, one, tmp_path / "b"):
            run("backup", source, folder)
            target.reset()
            assert "Created 2 search indexes" in run("restore", target, folder, "--yes")
            assert_indexes(target, "i j", "x")
        assert "indexes-differ" not in run("check", three, "--data")

    # The shards of one backup can have different versions, while those of two backups are unrelated.
    requests = [[b"FT.CREATE", b"%d" % number, b"SCHEMA", b"t", b"TAG"] for number in range(4)]
    versions = (Definitions([requests[number]], Stamp(1, number)) for number in (0, 1, 3, 2))
    monkeypatch.setattr(InputFile, "definitions", lambda _: next(versions))
    assert Inputs([tmp_path / "a", tmp_path / "b"], None).index_requests() == [requests[0], requests[3]]

    stamps = [Stamp()]
    for number in range(100):
        stamps.append(stamps[-1].next(1, 0, b"%d" % number))
    versions = map(Definitions, ([each] for each in requests), (stamps[1], stamps[100], stamps[50]))
    loose = [Path(shutil.copy(each, tmp_path)) for each in (tmp_path / "b").glob("*.rdb")]
    assert Inputs(loose, None).index_requests() == [requests[1]]


def test_a_restore_ends_although_a_shard_cannot_take_the_indexes(launch, tmp_path, starling, monkeypatch):
    def refuse(primary, _):
        raise ServerError(primary.address, "MASTERDOWN No shard answered")

    node = launch(STARLING)
    node.run(*FILL)
    starling("backup", node.address, tmp_path / "backup")
    monkeypatch.setattr(retry, "RETRY_S", 0.1)
    monkeypatch.setattr(indexes, "create", refuse)
    output = starling("restore", node.address, tmp_path / "backup", "--yes")
    assert "indexes are missing" in output and "verified 2 keys" in output
