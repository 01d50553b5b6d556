"""Imports and restores into a cluster that has shared function libraries or an archiver."""

from contextlib import closing

import pytest

from starling.testing import Cluster
from starling.tools.importing.subcommands import IMPORT_RULES
from starling.tools.lib.bulk.writing.functions import installed
from starling.tools.lib.client.connection import Access, Client, info
from starling.tools.lib.settings.state import LIBRARY, read_shared
from tests.support.server_process import REDIS_7_0
from tests.support.waiting import until
from tests.tools.archive.conftest import archiver
from tests.tools.importing.sides import HOST

__all__ = ["archiver"]

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]

GOOD, BAD = (f"#!lua name=lib\nredis.register_function('f', function() return {n} end)" for n in (1, 2))
OPTIONS = {"unsharded": True, "cluster_settle_ms": 200, "node_timeout_ms": 5000}
ARCHIVING = "+ping +info +psync +replconf +cluster|nodes +cluster|shards +config|get"


@pytest.fixture
def old(launch):
    server = launch(REDIS_7_0, "--repl-diskless-sync-delay", "0", config="")
    server.run("SET a 1")
    server.do("FUNCTION", "LOAD", GOOD)
    return server


def address(cluster):
    return f"{HOST}:{cluster.primary().port}"


def fail_over(cluster):
    """Returns the connection to the new primary."""
    successor = next(each for each in cluster.nodes if each.port != cluster.primary().port).admin

    def has_taken_over():
        return successor.pipeline([("CLUSTER", "FAILOVER"), ("SET", "after", 1)])[1] == b"OK"

    until("the failover", has_taken_over, 120)
    return successor


@pytest.mark.parametrize("case", ["deleted", "deleted, without the permission", "other version"])
def test_an_imported_library_survives_the_switch_and_a_failover(old, starling, tmp_path, case):
    with Cluster(tmp_path / "target", **OPTIONS) as target:
        where = address(target)
        starling("function", "load", where, BAD)
        if case == "other version":
            target.primary().admin.call("FUNCTION", "FLUSH")
        else:
            starling("function", "delete", where, "lib")
        rules = IMPORT_RULES.split() + ["-cluster|shared"] * ("permission" in case)
        starling("acl", "setuser", where, "importer", "on", ">pw", *rules)
        login = "--user", "importer", "-a", "pw"
        starling("import", f"redis://{old.address}", where, "--yes", *login)
        assert read_shared(target.primary().admin, LIBRARY).get((LIBRARY, "lib"), GOOD) == GOOD
        assert installed(fail_over(target)) == {"lib": GOOD.encode()}


def test_a_restored_library_replaces_the_shared_version(old, starling, tmp_path):
    starling("backup", old.address, tmp_path / "backup")
    with Cluster(tmp_path / "target", **OPTIONS) as target:
        starling("function", "load", address(target), BAD)
        starling("restore", address(target), tmp_path / "backup", "--replace", "--yes")
        assert installed(fail_over(target)) == {"lib": GOOD.encode()}


def await_archiver(cluster):
    until("the archiver", lambda: "archive_lag_ms" in info(cluster.primary().admin, "replication"), 120)


@pytest.mark.parametrize(("user", "rules"), [("default", "~* +@all"), ("recorder", "+@all -psync")])
def test_copied_users_do_not_lock_out_the_archiver(old, starling, archiver, tmp_path, user, rules):
    old.run(f"ACL SETUSER {user} on >theirs {rules}")
    source = f"redis://:theirs@{old.address}" if user == "default" else f"redis://{old.address}"
    with Cluster(tmp_path / "target", password="ours", replicas=0, **OPTIONS) as target:
        where, port = address(target), target.primary().port
        starling("acl", "setuser", where, "recorder", "on", ">ours", *ARCHIVING.split(), "-a", "ours")
        archiver(port, "--user", user, "-a", "ours")
        await_archiver(target)
        output = starling("import", source, where, "--yes", "--with-settings", "-a", "ours")
        assert "will be replaced" not in output
        with closing(Client((HOST, port), Access(login=("default", "ours")))) as client:
            assert client.call("ACL", "DRYRUN", user, "PSYNC", "?", "-1") == b"OK"
            ours, theirs = client.pipeline([("AUTH", user, each) for each in ("ours", "theirs")])
        assert (ours, theirs == b"OK") == (b"OK", user == "default")


def test_a_first_password_for_the_archivers_user_is_refused(old, starling, archiver, tmp_path):
    old.run("CONFIG SET requirepass theirs")
    with Cluster(tmp_path / "target", replicas=0, **OPTIONS) as target:
        archiver(target.primary().port)
        await_archiver(target)
        args = f"redis://:theirs@{old.address}", address(target), "--yes", "--with-settings"
        assert "would lock out the target's archiver" in starling("import", *args, code=1)
        assert target.primary().admin.call("DBSIZE") == 0


def test_restored_users_do_not_lock_out_the_archiver(starling, archiver, tmp_path):
    with Cluster(tmp_path / "target", replicas=0, **OPTIONS) as target:
        where, node = address(target), target.primary()
        starling("acl", "setuser", where, "archiver", "on", ">retired", *ARCHIVING.split())
        starling("backup", where, tmp_path / "backup")
        starling("acl", "setuser", where, "archiver", "resetpass", ">current")
        archiver(node.port, "--user", "archiver", "-a", "current")
        await_archiver(target)
        output = starling(
            "restore", where, tmp_path / "backup", "--yes", "--with-settings", "--replace-passwords"
        )
        assert "user archiver will be supplemented by the backup's, even if you have retired" in output
        assert node.admin.pipeline([("AUTH", "archiver", "current"), ("AUTH", "default", "")])[0] == b"OK"
