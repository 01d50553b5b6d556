"""Tests for `starling config`, `acl` and `function` on real servers, and for settings in backups."""

from contextlib import closing

import pytest

from starling.testing import Cluster
from starling.tools.backup.subcommands import BACKUP_RULES
from starling.tools.lib.client.connection import NO_AUTH, config
from starling.tools.lib.errors import AdminError
from starling.tools.lib.health.joining_drift import differences
from starling.tools.lib.health.settings import drift
from starling.tools.lib.settings.change import Changes
from starling.tools.lib.settings.copying import copy_entries
from starling.tools.lib.settings.state import USER, read_settings, read_shared_status
from tests.support.waiting import until
from tests.tools.backup.helpers import LIBRARY, at, field

pytestmark = pytest.mark.e2e

RULES = (
    "on >pw ~app:* +@all -@dangerous",
    ">a >b ~b ~a +@read +@write +@connection -@dangerous -hgetall +config|get (~x +get +@list)",
    "+@all -@admin -@slow +@string -select +select|1 &news",
)


@pytest.mark.parametrize("kind", ["redis-7.0", "redis-8.8", "valkey-9.1"])
def test_other_servers_raise_no_false_alarm(server, kind):
    _, theirs = both = server(kind="starling"), server("--repl-diskless-sync-delay", "5", kind=kind)
    for client in both:
        client.call("CONFIG", "SET", "repl-ping-replica-period", 9, "notify-keyspace-events", "KEnmg$")
        client.call("FUNCTION", "LOAD", LIBRARY)
        client.call_all([("ACL", "SETUSER", index, *each.split()) for index, each in enumerate(RULES)])
    assert [*drift([read_settings(each, with_libraries=True) for each in both])] == []
    theirs.call_all([("ACL", "SETUSER", 1, "-set"), ("CONFIG", "SET", "repl-backlog-size", "2mb")])
    named = [line.split(" differs")[0] for line in differences(both)]
    assert named == ["[WARNING] repl-backlog-size", "[WARNING] user 1"]


def test_a_cluster_that_is_managed_by_hand_is_changed_node_by_node(nodes, starling, tmp_path):
    where, file = at(nodes.nodes[0].port), tmp_path / "library.lua"
    file.write_text(LIBRARY)
    output = starling("config", "set", where, "maxmemory", "4gb")
    assert "on 6 nodes" in output and "will not inherit" in output and "save it (--save)" in output
    is_starling = "starling_version" in nodes.nodes[0].admin.text("INFO", "server")
    assert ("WARNING" in starling("acl", "setuser", where, "app", *RULES[0].split())) != is_starling
    assert "greetings on 3 nodes" in starling("function", "load", where, file)
    assert starling("config", "get", where, "maxmemory") == "maxmemory 4294967296\n"
    assert "user app on <secret 1> ~app:* +@all -@dangerous\n" in starling("acl", "list", where)
    starling("function", "delete", where, "greetings")
    assert "Deleted 1 user" in starling("acl", "deluser", where, "app", "absent")
    starling("config", "unset", where, "maxmemory")
    assert {config(each.admin, "maxmemory") for each in nodes.nodes} == {"0"}


def test_a_plain_server_and_its_replica_are_changed_and_saved(server, starling, tmp_path):
    users = tmp_path / "users.acl"
    users.write_text("user default on nopass ~* &* +@all")
    primary = server("--aclfile", str(users))
    replica = server("--replicaof", "127.0.0.1", str(primary.port))
    until("the replica", lambda: field(primary, "replication", "slave0"))
    output = starling("acl", "setuser", at(primary.port), "default", ">pw", "--save")
    assert "user default on #" in users.read_text()
    assert f"Not saved, so a restart loses the change: {at(replica.port)}" in output
    assert "cannot reconnect" in output
    assert "cannot reconnect" not in starling(
        "config", "set", at(primary.port), "masterauth", "pw", "-a", "pw"
    )


def test_the_shared_state_is_backed_up_and_restored_on_request(server, starling, tmp_path):
    folder, options = tmp_path / "backup", {"unsharded": True, "replicas": 0, "cluster_settle_ms": 200}
    with Cluster(tmp_path / "old", **options) as old:
        where = at(config(old.primary().admin, "standalone-port"))
        starling("function", "load", where, LIBRARY)
        starling("acl", "setuser", where, "app", *RULES[1].split())
        starling("acl", "setuser", where, "saver", "on", ">s", *BACKUP_RULES.split())
        starling("acl", "deluser", where, "gone")
        assert "not backed up" in starling("backup", f"redis://saver:s@{where}", tmp_path / "keys")
        settings = "timeout 500 maxmemory 1kb min-replicas-to-write 1 requirepass hunter2"
        starling("config", "set", where, *settings.split())
        starling("backup", where, folder, "-a", "hunter2")
        users = starling("acl", "list", where, "-a", "hunter2")
    file = folder / "shared.json"
    assert ("hunter2" in file.read_text(), file.stat().st_mode & 0o777) == (False, 0o600)
    plain = server("--user", "gone", "on")
    assert "no users or settings" in starling(
        "restore", at(plain.port), tmp_path / "keys", "-y", "--with-settings"
    )
    assert "pass --with-settings" in starling("restore", at(plain.port), folder, "-y")
    assert plain.call("ACL", "USERS") == [b"default", b"gone"]
    output = starling("restore", at(plain.port), folder, "-y", "--with-settings")
    assert "will not inherit" in output and "add it to each node's config or ACL file" in output
    assert plain.call("ACL", "USERS") == [b"app", b"default", b"saver"]
    with Cluster(tmp_path / "new", **options) as new:
        where = at(new.primary().port)
        assert starling("restore", where, folder, "-y", "--with-settings").count("is not copied") == 2
        assert "NOAUTH" in starling("acl", "list", where, code=1)
        assert starling("acl", "list", where, "-a", "hunter2") == users
        assert starling("config", "get", where, "-a", "hunter2") == "timeout 500  # shared\n"
    file.write_text(file.read_text().replace("500", "600"))
    args = "restore", at(plain.port), folder, "-y", "--with-settings", "-a", "hunter2"
    assert "shared.json is damaged" in starling(*args, code=1)


def test_many_users_are_copied_in_batches_and_a_refused_one_is_named(tmp_path):
    entries = {(USER, f"u{number}"): "on +get" for number in range(100)} | {(USER, "u50"): "+typo"}
    with Cluster(tmp_path, unsharded=True, replicas=2, cluster_settle_ms=200) as cluster:
        admin = cluster.primary().admin
        changes = Changes(admin.address, NO_AUTH, print)
        with closing(changes), pytest.raises(AdminError, match="could not copy user u50"):
            copy_entries(changes, entries, NO_AUTH, print)
        assert len(admin.call("ACL", "USERS")) == 100
        assert read_shared_status(admin).version < 99


def test_a_restore_brings_back_retired_passwords_and_deleted_users_only_on_request(starling, tmp_path):
    folder, options = tmp_path / "backup", {"unsharded": True, "replicas": 0, "cluster_settle_ms": 200}
    with Cluster(tmp_path / "nodes", password="A", **options) as cluster:
        where, admin = at(cluster.primary().port), cluster.primary().admin

        def valid(name):
            return [each for each in "AB" if admin.pipeline([("AUTH", name, each)]) == [b"OK"]]

        for name in ("default", "app", "lost"):
            admin.call("CLUSTER", "SHARED", "ACL", "SETUSER", name, "on", ">A", "+get")
        starling("backup", where, folder, "-a", "A")
        for change in ("SETUSER app reset on >B", "DELUSER lost", "SETUSER default resetpass >B"):
            admin.call("CLUSTER", "SHARED", "ACL", *change.split())
        restore = "restore", where, folder, "-y", "--with-settings", "-a", "B"
        assert "warning" not in starling(*restore)
        assert b"+get" in admin.call("ACL", "LIST")[0]
        assert [*map(valid, ("app", "lost", "default"))] == [["B"], [], ["B"]]
        before_writing = starling(*restore, "--replace-passwords").partition("Restored and verified")[0]
        assert "passwords of user app, user default" in before_writing
        assert [*map(valid, ("app", "lost", "default"))] == [["A"]] * 3


def test_a_password_that_only_the_targets_files_have_is_kept(starling, tmp_path):
    folder, options = tmp_path / "backup", {"unsharded": True, "replicas": 0, "cluster_settle_ms": 200}
    with Cluster(tmp_path / "old", password="A", **options) as cluster:
        for name in ("default", "app"):
            cluster.primary().admin.call("CLUSTER", "SHARED", "ACL", "SETUSER", name, "on", ">A", "+get")
        starling("backup", at(cluster.primary().port), folder, "-a", "A")
    (users := tmp_path / "users.acl").write_text("user app on >B\nuser default on >B ~* &* +@all\n")
    with Cluster(tmp_path / "new", password="B", aclfile=str(users), **options) as cluster:
        where, admin = at(cluster.primary().port), cluster.primary().admin
        output = starling("restore", where, folder, "-y", "--with-settings", "--keep-passwords", "-a", "B")
        logins = [(name, password) for name in ("app", "default") for password in "AB"]
        valid = [each for each in logins if admin.pipeline([("AUTH", *each)]) == [b"OK"]]
    assert valid == [("app", "B"), ("default", "B")]
    before_writing = output.partition("Restored and verified")[0]
    assert "user app, user default. Pass --replace-passwords" in before_writing


def test_the_password_file_is_kept_for_an_admin_with_another_name(starling, tmp_path):
    folder, options = tmp_path / "backup", {"unsharded": True, "replicas": 0, "cluster_settle_ms": 200}
    with Cluster(tmp_path / "old", password="A", **options) as cluster:
        cluster.primary().admin.call("CLUSTER", "SHARED", "ACL", "SETUSER", "default", ">A")
        starling("backup", at(cluster.primary().port), folder, "-a", "A")
    (secret := tmp_path / "password").write_text("B")
    with Cluster(tmp_path / "new", password="B", requirepass_file=str(secret), **options) as cluster:
        where, admin = at(cluster.primary().port), cluster.primary().admin
        admin.call("CLUSTER", "SHARED", "ACL", "SETUSER", "admin", "on", ">C", "~*", "+@all")
        starling(
            "restore",
            where,
            folder,
            "-y",
            "--with-settings",
            "--keep-passwords",
            "--user",
            "admin",
            "-a",
            "C",
        )
        assert [each for each in "AB" if admin.pipeline([("AUTH", each)]) == [b"OK"]] == ["B"]


def test_a_password_that_the_backups_cluster_had_retired_yields_unless_it_was_set_again(starling, tmp_path):
    folder, options = tmp_path / "backup", {"unsharded": True, "replicas": 0, "cluster_settle_ms": 200}
    names = "app", "again"
    (users := tmp_path / "users.acl").write_text("".join(f"user {name} on >A\n" for name in names))
    with Cluster(tmp_path / "old", aclfile=str(users), **options) as cluster:
        for name in names:
            cluster.primary().admin.call("ACL", "SETUSER", name, "resetpass", ">B")
        starling("backup", at(cluster.primary().port), folder)
    with Cluster(tmp_path / "new", aclfile=str(users), **options) as cluster:
        admin = cluster.primary().admin
        admin.call("ACL", "SETUSER", "again", "resetpass", ">A")
        output = starling("restore", at(cluster.primary().port), folder, "-y", "--with-settings")
        logins = [(name, password) for name in names for password in "AB"]
        valid = [each for each in logins if admin.pipeline([("AUTH", *each)]) == [b"OK"]]
    assert valid == [("app", "B"), ("again", "A")]
    assert "passwords of user app will be replaced by the backup's" in output
