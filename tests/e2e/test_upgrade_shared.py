"""Tests that a cluster keeps its shared users and directives through a rolling upgrade from 1.0 or later."""

from contextlib import closing

import pytest

from starling.cluster.core.shared.store import decode_file
from starling.cluster.node.shared.earlier_rules import as_in_1_2, as_in_1_3
from starling.cluster.node.shared.history import EDITS_PREFIX
from starling.cluster.session.acl.absent import may_be_absent
from starling.cluster.session.acl.rules import every_category, every_command
from starling.tools.admin.client import Access, Client, config
from starling.tools.up.local import HOST
from tests.e2e.mixed import MixedSeededCluster, MixedUnshardedCluster
from tests.support import releases
from tests.support.waiting import until

pytestmark = pytest.mark.e2e

OPTIONS = {"cluster-write-acks": "0", "requirepass": "retired"}
FILE = (
    *("requirepass retired", "masterauth retired"),
    *("user app on >retired ~* +@read", "user gone on >retired +ping"),
    *("slowlog-max-len 1", "acllog-max-len 1", "maxmemory-samples 1"),
)
CHANGES = (
    "ACL SETUSER app resetpass >current +set",
    "ACL SETUSER added on >current +ping",
    "ACL DELUSER gone",
    "CONFIG SET slowlog-max-len 2 acllog-max-len 2 maxmemory-samples 2",
    "CONFIG SET requirepass current masterauth current",
)
USERS = ("default", "app", "added")


def logins(cluster, port):
    tried = [(user, password) for user in (*USERS, "gone") for password in ("retired", "current")]
    with closing(Client((HOST, port), Access((), cluster.local.access.tls))) as client:
        return [each for each in tried if client.pipeline([("AUTH", *each)]) == [b"OK"]]


def shared_value(cluster, name):
    listed = cluster.client(cluster.port).call("CLUSTER", "SHARED", "LIST", "DIRECTIVE")
    return next(each[each.index(b"value") + 1] for each in listed if name in each)


def edit_files(cluster, line):
    for port in cluster.ports:
        cluster.node_dir(port).add_config(line)


def lists_edits(node_dir):
    content = decode_file((node_dir.folder / "nodes.conf.shared").read_bytes())[0]
    return any(name.startswith(EDITS_PREFIX) and each.value for (_, name), each in content.entries.items())


def make_history(cluster):
    """Leaves retired values in the files, one rewritten file, and an edit that has become shared."""
    for change in CHANGES:
        cluster.client(cluster.port).call("CLUSTER", "SHARED", *change.split())
    cluster.client(cluster.ports[1]).call("CONFIG", "REWRITE")
    edit_files(cluster, "acllog-max-len 3")
    for port in cluster.ports:
        cluster.kill(port)
        cluster.local.start(cluster.node_dir(port))
    cluster.wait_until_ok(60)
    until("the edit to be shared", lambda: shared_value(cluster, b"acllog-max-len") == b"3", 60)
    # An edit under 1.0 counts as the latest change only if it is newer than the stored shared state.
    until("the last save", lambda: not any(map(lists_edits, cluster.local.node_dirs)), 60)


@pytest.mark.timeout(900)
@pytest.mark.parametrize(
    ("kind", "shape"),
    [(MixedUnshardedCluster, {}), (MixedSeededCluster, {"nodes": 3, "cluster-replicas": "0"})],
    ids=["unsharded", "sharded"],
)
@pytest.mark.parametrize("release", releases.SHARING, ids=lambda commit: commit[:8])
@pytest.mark.ci_cases(3)
def test_users_and_values_survive_with_outdated_rewritten_and_edited_files(
    tmp_path, by_tls, kind, shape, release
):
    cluster = kind(tmp_path / "cluster", release, tls=by_tls, **shape | OPTIONS)
    for line in FILE:
        edit_files(cluster, line)
    with cluster:
        cluster.wait_for_status("a stable cluster", lambda status: status.is_stable)
        cluster.wait_until_ok(60)
        make_history(cluster)
        users = cluster.client(cluster.port).call("ACL", "LIST")

        def check():
            for port in cluster.ports:
                client = cluster.client(port)
                assert logins(cluster, port) == [(user, "current") for user in USERS]
                assert client.call("ACL", "LIST") == users
                names = "requirepass", "masterauth", "slowlog-max-len", "acllog-max-len"
                assert [config(client, name) for name in names] == ["current", "current", "2", "3"]

        check()
        edit_files(cluster, "maxmemory-samples 4")
        for port in cluster.ports:
            cluster.replace(port, upgrade=True)
            check()
        until("the last edit to be shared", lambda: shared_value(cluster, b"maxmemory-samples") == b"4", 60)
        # This restart reads what the new release has stored.
        cluster.replace(cluster.ports[1], upgrade=True)
        check()
        assert {config(cluster.client(port), "maxmemory-samples") for port in cluster.ports} == {"4"}

        # After a downgrade, the old release must not take the values of a rewrite for edits.
        port = cluster.ports[1]
        for password in ("retired", "current"):
            cluster.client(port).call("CONFIG", "REWRITE")
            cluster.client(port).call(
                "CLUSTER", "SHARED", "ACL", "SETUSER", "added", "resetpass", f">{password}"
            )
        cluster.replace(port, upgrade=False)
        check()


DROPPED_RULES = {
    releases.LATEST: "-@bloom -@json -FT.HYBRID -ts.add (~a +get +bf.add +@search)",
    releases.LAST_WITHOUT_JSON: "-@json -FT.CREATE -@bloom (~a +get +@search)",
}


class UsersWithNewerRules(MixedUnshardedCluster):
    """Starts on a release that drops some rules from the lines of these users."""

    def __init__(self, folder, *users, release=releases.LAST_WITHOUT_JSON, **options):
        super().__init__(folder, release, **options)
        self._restarts = 0
        for user in users:
            edit_files(self, f"user {user} on >x ~* +@all {DROPPED_RULES[release]}")

    def __enter__(self):
        super().__enter__()
        self.wait_for_status("a stable cluster", lambda status: status.is_stable)
        self.share("CONFIG SET slowlog-max-len 0")
        return self

    def share(self, change):
        self.client(self.port).call("CLUSTER", "SHARED", *change.split())

    def permits(self, *request):
        return any(self.client(port).call("ACL", "DRYRUN", *request) == b"OK" for port in self.ports)

    def has_rule(self, user, rule):
        return all(rule in self.client(port).call("ACL", "GETUSER", user)[5].split() for port in self.ports)

    def config_files(self):
        return {
            path: path.read_text() for each in self.local.node_dirs for path in each.folder.glob("redis.conf")
        }

    def restart_all(self, *, upgrade, has_dates=True, line=""):
        """Also edits a directive, to know when the cluster has adopted the edits that it has found."""
        self._restarts += 1
        self.share(f"CONFIG SET acllog-max-len {self._restarts}")  # This makes the nodes read their files.
        self.kill(*self.ports)
        self.upgraded = {*self.ports} if upgrade else set()
        edit_files(self, f"slowlog-max-len {self._restarts}\n{line}")
        for port in self.ports:
            if not has_dates:
                (self.node_dir(port).folder / "nodes.conf.own").unlink()
            self.restart(port)
        self.wait_until_ok(60)
        until("the edit", lambda: int(shared_value(self, b"slowlog-max-len")) == self._restarts)


@pytest.mark.parametrize("case", ["same-disks", "without-dates", "restored-files", "other-channel-default"])
@pytest.mark.parametrize("release", DROPPED_RULES, ids=["1.3", "1.2"])
@pytest.mark.ci_cases(1)
def test_rules_that_a_release_drops_do_not_bring_back_a_revoked_permission(tmp_path, by_tls, release, case):
    users = "up", "down", "rotated"
    with UsersWithNewerRules(tmp_path / "cluster", *users, release=release, tls=by_tls) as cluster:
        if case == "other-channel-default":
            edit_files(cluster, "acl-pubsub-default allchannels")
            cluster.restart_all(upgrade=False)
        cluster.share("ACL SETUSER rotated >y")
        for user, upgrade in (("up", True), ("down", False)):
            cluster.share(f"ACL SETUSER {user} -flushall")
            # The old release takes a saved line with such rules for an edit, and forgets what it overwrote.
            if case == "restored-files" and upgrade:
                files = cluster.config_files()
                for port in cluster.ports:
                    cluster.client(port).call("CONFIG", "REWRITE")
                cluster.restart_all(upgrade=upgrade)
                assert cluster.config_files() != files
                for path, text in files.items():
                    path.write_text(text)
            cluster.restart_all(upgrade=upgrade, has_dates=case != "without-dates")
            if upgrade and case in ("same-disks", "without-dates"):
                until("the rules to apply", lambda: cluster.has_rule("rotated", b"-@bloom"))
                assert not cluster.permits("rotated", "JSON.GET", "key")
            assert not (cluster.permits("up", "FLUSHALL") or cluster.permits(user, "FLUSHALL"))


@pytest.mark.release
def test_an_upgrade_loads_an_edit_that_1_2_has_seen(tmp_path, by_tls):
    with UsersWithNewerRules(tmp_path / "cluster", "app", tls=by_tls) as cluster:
        cluster.share("ACL SETUSER app -keys")
        cluster.share("ACL SETUSER app +keys")
        for path, text in cluster.config_files().items():
            path.write_text(text.replace("-@json", "-@json -keys"))
        cluster.restart_all(upgrade=True)
        assert not cluster.permits("app", "KEYS", "*")


@pytest.mark.release
def test_a_change_by_1_2_keeps_the_replaced_permissions(tmp_path, by_tls):
    with UsersWithNewerRules(tmp_path / "cluster", tls=by_tls) as cluster:
        old = "app on >x ~* +@all -@json", "writer on >x ~* +@all -json.del"
        cluster.restart_all(upgrade=True)
        for rules in (*old, "writer -keys", "app -flushall", *(f"app &{channel}" for channel in range(14))):
            cluster.share(f"ACL SETUSER {rules}")
        cluster.restart_all(upgrade=False)
        for user in ("app", "writer"):
            cluster.share(f"ACL SETUSER {user} >y")
        cluster.restart_all(upgrade=True)
        cluster.share("ACL SETUSER writer +@all -@json")  # To 1.2, this is the same as the old line.
        cluster.restart_all(upgrade=True, has_dates=False, line="\n".join(f"user {each}" for each in old))
        assert not cluster.permits("app", "FLUSHALL")
        assert not cluster.permits("writer", "JSON.GET", "key")


@pytest.mark.release
def test_a_line_that_no_history_lists_stays_outdated_through_a_rolling_change_of_release(tmp_path, by_tls):
    cluster = UsersWithNewerRules(tmp_path / "cluster", release=releases.LATEST, tls=by_tls)
    for number, port in enumerate(cluster.ports):  # A history has only the line of the change's author.
        (folder := cluster.node_dir(port).folder).joinpath("users.acl").write_text(
            f"user app on >retired ~* &{number} +@all {DROPPED_RULES[releases.LATEST]}"
        )
        cluster.node_dir(port).add_config(f"aclfile {folder / 'users.acl'}")
    with cluster:
        cluster.share("ACL SETUSER app resetpass >current -flushall")
        for upgrade in (True, False, True):
            for port in cluster.ports:
                cluster.replace(port, upgrade=upgrade)
                cluster.client(port).call("ACL", "LOAD")
                assert not cluster.permits("app", "FLUSHALL")
                assert [each for each in logins(cluster, port) if each[0] == "app"] == [("app", "current")]


@pytest.mark.parametrize(
    ("release", "read"),
    [(releases.LATEST, as_in_1_3), (releases.LAST_WITHOUT_JSON, as_in_1_2)],
    ids=["1.3", "1.2"],
)
def test_we_know_which_rules_a_release_drops(launch, release, read):
    names = [*(each.name for each in every_command()), *(f"@{each}" for each in every_category())]
    names += ["@topk", "ts.add", "vadd", "client|import-source", "json.debug|other", "ft.config|get"]
    servers = launch("starling"), launch("starling", command=releases.node_command(release))
    for name in filter(lambda each: may_be_absent(each.encode()), names):
        for server in servers:
            server.run(f"ACL SETUSER {name} -{name} +get (+{name})")
    ours, theirs = (server.do("ACL", "LIST").split(b"\r\n")[2::2] for server in servers)
    assert len(ours) > 50 and ours != theirs == [*map(read, ours)]
