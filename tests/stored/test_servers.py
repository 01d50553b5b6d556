"""Opens the files, payloads, backups and archives of servers outside a cluster."""

import shutil
import subprocess

import pytest
from redis.exceptions import AuthenticationError, NoPermissionError

from starling.cluster.node.shared.earlier_rules import as_in_1_2, as_in_1_3
from starling.tools.cli import main
from starling.tools.lib.local.processes import NODE_COMMAND
from tests.stored.opened import assert_settings, each_version, read_data
from tests.stored.reading import HOST, connect, plain
from tests.stored.samples import unpack, versions
from tests.support.server_process import STARLING

pytestmark = pytest.mark.e2e

AOF = "--appendonly", "yes", "--appendfsync", "always"
MANIFEST = "appendonlydir/appendonly.aof.manifest"


@pytest.fixture
def server_sample(version, tmp_path):
    return unpack(version, "server", tmp_path)


def data_of(server):
    with connect(server.port) as client:
        return read_data(client)


@each_version("server")
@pytest.mark.parametrize("moment", ["grown-aof", "aof-of-commands"])
def test_an_aof_opens_whole_and_takes_more_writes(launch, tmp_path, server_sample, moment):
    node = launch(STARLING, *AOF, files=tmp_path / moment)
    assert data_of(node) == server_sample[moment]
    node.run("SET added 1")
    node.kill()
    node.start()
    assert data_of(node) == server_sample[moment] | {"0 added": ["1", -1]}
    assert "Wrong AOF checksum" not in node.log
    assert main(["check-aof", str(tmp_path / moment / MANIFEST)]) == 0


@each_version("server")
def test_a_snapshot_opens_whole_with_its_config_and_acl_files(version, launch, tmp_path, server_sample):
    shutil.rmtree((folder := tmp_path / "newer-snapshot") / "appendonlydir")
    config = "".join(
        line for line in (folder / "redis.conf").read_text().splitlines(True) if line[:4] != "dir "
    )
    node = launch(STARLING, "--appendonly", "no", files=folder, config=config)
    assert data_of(node) == server_sample["newer-snapshot"]
    assert main(["check-rdb", str(folder / "dump.rdb")]) == 0
    with connect(node.port) as client:
        assert_settings(client, server_sample["settings"])
    if version == 1:
        return
    assert node.run("FCALL one 0") == b":1\r\n"
    retry = node.run("XADD idempotent IDMPAUTO other * f v g w f v").split()[1]
    assert plain(retry) == server_sample["newer-snapshot"]["0 idempotent"][0][0]["last-generated-id"]
    with connect(node.port, "stored" if version >= 11 else "password", username="app") as client:
        assert client.execute_command("GET", "app:key") is None
        with pytest.raises(NoPermissionError):
            client.execute_command("KEYS", "app:*")
    with connect(node.port, "wrong", username="app") as client, pytest.raises(AuthenticationError):
        client.execute_command("GET", "app:key")


@pytest.mark.parametrize("version", [each for each in versions("server") if each >= 7])
@pytest.mark.parametrize(("moment", "appendonly"), [("grown-aof", "no"), ("newer-snapshot", "yes")])
def test_a_snapshots_record_of_its_aof_selects_the_newer_file(
    launch, tmp_path, server_sample, moment, appendonly
):
    node = launch(STARLING, "--appendonly", appendonly, "--save", "3600 1", files=tmp_path / moment)
    assert data_of(node) == server_sample[moment]


@each_version("server")
def test_payloads_backups_and_archives_restore(version, launch, tmp_path, server_sample):
    node, expected = launch(STARLING), server_sample["newer-snapshot"]
    for key, payload in server_sample["payloads"].items():
        node.ok("RESTORE", key, max(0, expected[f"0 {key}"][1]), payload.encode("latin-1"), "ABSTTL")
    assert data_of(node) == {name: each for name, each in expected.items() if name[:2] == "0 "} | {
        "functions": []
    }

    sources = {"backup" if version >= 3 else "newer-snapshot/dump.rdb": expected}
    if version >= 9:
        assert main(["archive", "verify", str(tmp_path / "archive"), "--max-age", "off"]) == 0
        sources["archive"] = server_sample["archive"]
    for source, wanted in sources.items():
        node.reset()
        assert main(["restore", node.address, str(tmp_path / source), "--yes"]) == 0
        assert data_of(node) == wanted


@pytest.mark.parametrize(("version", "read"), [(8, as_in_1_3), (7, as_in_1_2)])
def test_we_know_which_rules_a_release_dropped(launch, server_sample, read):
    node, theirs = launch(STARLING), server_sample["rules"]
    node.run(*(f"ACL SETUSER {name} -{name} +get (+{name})" for name in theirs))
    ours = [line for line in node.do("ACL", "LIST").split(b"\r\n")[2::2] if line.split()[1] != b"default"]
    assert len(ours) > 50
    assert sorted(plain(ours)) != sorted(theirs.values()) == sorted(plain([*map(read, ours)]))


@each_version("pair")
def test_a_killed_primary_and_replica_continue_from_their_positions(version, launch, tmp_path):
    expected = unpack(version, "pair", tmp_path)["data"]
    with max(tmp_path.glob("replica/appendonlydir/*.incr.aof")).open("ab") as torn:
        torn.write(b"*2\r\n$4\r\nIN")
    primary = launch(STARLING, *AOF, files=tmp_path / "primary")
    replica = launch(STARLING, *AOF, "--replicaof", HOST, str(primary.port), files=tmp_path / "replica")
    assert data_of(primary) == expected
    assert primary.run("INCR n") == b":21\r\n"
    replica.catch_up(primary)
    assert data_of(replica) == data_of(primary)
    assert "Wrong AOF checksum" not in primary.log + replica.log
    # Without checksums, nothing proves that the files are complete.
    assert version < 6 or primary.info("stats", "sync_full") == "0"


@pytest.mark.parametrize("version", [each for each in versions("pair") if each >= 6])
@pytest.mark.ci_cases(1)
def test_an_aof_rolls_back_only_to_a_time_since_its_last_rewrite(version, launch, tmp_path):
    record = unpack(version, "pair", tmp_path)
    for folder in (tmp_path / "primary", tmp_path / "replica"):
        command = [*NODE_COMMAND[:-1], "check-aof", folder / MANIFEST, "--truncate-to-timestamp"]
        assert subprocess.run([*command, str(record["too_early_s"])]).returncode
        assert not subprocess.run([*command, str(record["good_s"])]).returncode
        assert data_of(launch(STARLING, *AOF, files=folder)) == {"0 key": ["good", -1], "functions": []}
