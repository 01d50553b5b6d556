"""Search indexes survive backups, restores and imports."""

import pytest

from starling.testing import Cluster
from starling.tools.backup.indexes import create_request
from tests.support.documents import MODULE, launch_with_json
from tests.support.search_indexes import FILL, assert_filled, definition
from tests.support.server_process import REDIS_7_0, STARLING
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
        if unsharded:
            assert sorted(target.run("FT._LIST")) == [b"i", b"j"]
            assert target.run("FT.SEARCH y * LIMIT 0 0") == [2]
        else:
            assert "skipping `FT.CREATE i" in output and "skipping `FT.CREATE j" in output
