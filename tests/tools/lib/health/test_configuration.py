"""Stages each finding about settings and files, runs the commands of its remedies, and sees it go."""

import json
import re
from hashlib import sha256

import pytest

from starling.cluster.durability import aof_queue
from starling.tools.lib.health.file_remedies import quoted
from starling.tools.lib.health.files import file_findings
from starling.tools.lib.settings.state import DIRECTIVE, FileEntry, FileStatus, NodeSettings
from tests.cluster.node.shared.cluster import Sharing
from tests.cluster.node.shared.configured import ACL, CONF, Configured
from tests.support.process import output_of
from tests.tools.lib.health.console import ENTRY, Console

pytestmark = pytest.mark.slow
APP = "user app on >A ~app:* +get"
HASH = sha256(b"A").hexdigest()


@pytest.fixture
def console(starling):
    return lambda *lines, **settings: Console(starling, Configured(*lines, **settings))


def undo_by_hand(tool, code, *edit):
    """No command keeps what is in force against an edit, because a node refuses to overwrite that."""
    kept = [each for each in tool.findings()[code]["remedies"] if each["action"].startswith("To keep")]
    assert [each["command"] for each in kept] in ([""], [None])
    tool.cluster.edit(*edit)
    assert tool.findings() == {}


def test_other_spellings_and_overridden_lines_are_no_difference(console):
    lines = ("maxmemory 1073741824", "replica-priority 5", "save 60 5 900 1", "notify-keyspace-events KEA")
    tool = console(*lines, "user app on >A >B ~a ~b +get +set", flags=("--timeout", "70"))
    for start, rest in (
        ("maxmemory ", "1GB"),
        ("replica-priority ", None),
        ("SLAVE-PRIORITY ", '"5"\r'),
        ("save ", "900 1\nsave 60 5"),
        ("notify-keyspace-events ", "AKE"),
        ("timeout ", "80"),
        ("user app ", f"+SET ~b >B +get ~a #{HASH} on"),
    ):
        tool.cluster.edit(start, rest)
    assert tool.run("config diff {} --files").startswith("[OK]")
    tool.cluster.roll()
    tool.run("call {} CONFIG REWRITE")
    assert tool.findings() == {}


@pytest.mark.ci_cases(8)
@pytest.mark.parametrize("keeps", [False, True])
@pytest.mark.parametrize(
    ("command", "edit", "code", "name", "configured"),
    [
        ("", ("timeout ", "80"), "files-differ", "timeout", "80"),
        ("", ("timeout ", None), "files-differ", "timeout", "0"),
        ("", ("save ", "900 1 60 5"), "files-differ", "save", "900 1 60 5"),
        ("call {} CONFIG SET replica-priority 5", (), "files-differ", "replica-priority", "100"),
        ("config set {} timeout 80", (), "files-differ", "timeout", "70"),
        ("config set {} timeout 70", ("timeout ", None), "files-differ", "timeout", "0"),
        ("config set {} hz 20", (), "set-by-command", "hz", "10"),
    ],
)
def test_a_directive_can_be_settled_either_way(console, command, edit, code, name, configured, keeps):
    tool = console("timeout 70")
    if command:
        tool.run(command)
    if edit:
        tool.cluster.edit(*edit)
    before = tool.cluster.values(name)
    assert ("[OK]" in tool.run("config diff {}")) == (code == "set-by-command")
    assert code in tool.run("config diff {} --files", code=1)
    if edit and keeps:
        undo_by_hand(tool, code, edit[0], before[0] or '""')
    else:
        tool.cure(code, keeps=keeps)
    assert tool.cluster.values(name) == (before if keeps else [configured] * 3)


@pytest.mark.ci_cases(6)
@pytest.mark.parametrize("keeps", [False, True])
@pytest.mark.parametrize("is_shared", [False, True])
@pytest.mark.parametrize("file", [ACL, CONF])
@pytest.mark.parametrize(("rules", "valid"), [("on >B", "B"), ("on >A &c (~x +set)", "A"), (None, "")])
def test_a_user_can_be_settled_either_way(console, rules, valid, file, is_shared, keeps):
    tool = console(acl=[APP]) if file == ACL else console(APP)
    if is_shared:
        tool.run("acl setuser {} app on")
    tool.cluster.edit("user app ", rules, file)
    code = "files-differ" if rules else "user-not-in-files"
    if keeps:
        undo_by_hand(tool, code, "user app ", APP.removeprefix("user app "), file)
    else:
        tool.cure(code)
    assert tool.cluster.valid("app") == ["A" if keeps else valid] * 3


def test_a_rotated_user_that_was_removed_from_all_files_is_reported_until_it_is_gone(console):
    tool = console(acl=[APP])
    tool.run("acl setuser {} app resetpass >B")
    tool.cluster.edit("user app ", None, ACL)
    for output in map(tool.run, ("check {}", "config diff {}", "status {} --check")):
        assert "its line was removed" in output
        assert f"starling acl deluser --user admin --askpass {ENTRY} app" in output
    tool.cluster.roll()
    assert (tool.cluster.valid("app"), tool.findings()) == ([""] * 3, {})


@pytest.mark.parametrize("command", ["", "call {} ACL SETUSER default >C", "config set {} requirepass C"])
def test_a_password_file_is_compared_with_the_valid_passwords(console, command):
    tool = console("requirepass-file secret", files={"secret": "B\n" if command else "A\n"})
    assert tool.findings() == {}
    if command:
        tool.run(command)
    tool.cluster.edit("", "B", "secret")
    tool.cure("files-differ")
    assert tool.cluster.valid() == ["B"] * 3


def test_one_nodes_files_are_named_and_only_that_node_is_changed(console):
    tool = console("include more.conf", files={"more.conf": ""})
    odd = tool.cluster.hosts[1]
    tool.cluster.edit("replica-priority ", "high", "more.conf", [odd])
    assert tool.findings()["files-unreadable"]["nodes"] == [odd.node.core.me.node_id]
    tool.cluster.edit("replica-priority ", "5", "more.conf", [odd])
    assert "REWRITE" not in tool.run("config diff {}")
    tool.cure("files-differ")
    assert tool.cluster.values("replica-priority") == ["100", "5", "100"]
    tool.cluster.edit("tcp-backlog ", "99", "more.conf")
    assert re.match("Restart.*old passwords", tool.findings()["files-differ"]["remedies"][0]["action"])
    tool.cluster.roll()
    assert tool.findings() == {}


def test_the_shape_lines_are_compared_with_the_shape_of_the_cluster(console):
    tool = console("cluster-replicas 2", count=4)
    tool.run("scale {} --replicas 3 --wait")
    assert [*tool.findings()] == ["set-by-command"]
    tool.cluster.edit("cluster-replicas ", "3")  # The Helm chart does both, and restarts no node.
    assert tool.findings() == {}
    tool.cluster.edit("cluster-replicas ", "2")
    tool.cure("set-by-command")


def test_nodes_without_files_are_quiet(starling):
    tool = Console(starling, Sharing(timeout="70"))
    for line in ("config set {} timeout 80", "call {} CONFIG SET hz 20", "acl setuser {} app on"):
        tool.run(line)
    assert tool.findings() == {}


def test_drift_between_nodes_ends_with_its_command(console, monkeypatch):
    tool = console("timeout 70", APP)
    cluster, odd = tool.cluster, tool.cluster.hosts[1]
    cluster.do("CONFIG SET timeout 80", odd)
    tool.cure("settings-differ")
    odd.node.server.users.set(b"app", [b"+set"])
    tool.cure("settings-differ")
    tool.run("call {} CONFIG SET timeout 80")
    cluster.edit("timeout ", "80")
    tool.cure("setting-changed-locally")
    cluster.edit("timeout ", "90")
    cluster.restart_with(odd)
    tool.cure("setting-partly-edited")
    assert cluster.values("timeout") == ["90"] * 3
    monkeypatch.setattr(odd.world, "allow_descriptors", lambda count: min(count, 15_000))
    tool.run("config set {} maxclients 20000", code=1)
    tool.cure("setting-not-applied")


def test_a_node_without_a_majority_may_be_outdated(console):
    tool = console()
    tool.run("config set {} timeout 0")
    for host in tool.cluster.hosts:
        host.crash()
    tool.cluster.hosts[0].start()
    tool.cluster.run(3000)
    assert "shared-state-outdated" in tool.findings()
    for host in tool.cluster.hosts[1:]:
        host.start()
    tool.cluster.run(10_000)
    assert "shared-state-outdated" not in tool.findings()


@pytest.mark.parametrize(
    ("appendonly", "save", "saves_first"),
    [("yes", "8 1", False), ("yes", "8 1", True), ("yes", "", False), ("no", "8 1", True)],
)
@pytest.mark.ci_cases(2)
def test_first_aid_for_full_disks_lasts_and_is_reported_until_it_is_undone(
    starling, appendonly, save, saves_first
):
    tool = Console(starling, cluster := Sharing(appendonly=appendonly))
    tool.run(f"call {{}} CONFIG SET save '{save}'")

    def write():
        return cluster.standalone().call("SET", "key", "value")

    cluster.run(2000)
    for host in cluster.hosts:
        host.disk.fault = "full"
        cluster.send(host.host, *(["BGSAVE"] if saves_first else ["SET", "key", "value"]))
    cluster.run(1500)
    assert write().startswith(b"MISCONF")
    _repair, aid, *back = tool.findings()["sick-primary"]["remedies"]
    tool.follow(aid)
    for _ in range(2):
        assert write() == b"OK"
        cluster.run(10_000)
    assert {"first-aid-in-force", "setting-not-stored"} <= {*tool.findings()}
    for host in cluster.hosts:
        host.disk.fault = None
    cluster.run(15_000)
    [(code, finding)] = tool.findings().items()
    assert code == "first-aid-in-force"
    for step in back if saves_first else finding["remedies"][:-1]:
        tool.follow(step)
        assert write() == b"OK"
    assert tool.findings() == {}
    assert cluster.values("appendonly") == [appendonly] * 3
    assert cluster.values("stop-writes-on-bgsave-error") == ["yes"] * 3


def test_first_aid_for_hanging_disks_lasts_and_the_way_back_restores_write_acks(starling, monkeypatch):
    monkeypatch.setattr(aof_queue, "WAITING_BYTES_MAX", 1000)
    cluster = Sharing(appendonly="yes", appendfsync="always", cluster_write_acks="auto")
    tool = Console(starling, cluster)
    cluster.run(2000)
    for host in cluster.hosts:
        host.disk.fault = "hanging-fsync"
        cluster.send(host.host, "SET", "key", "value")
    cluster.run(8000)
    remedies = tool.findings()["sick-primary"]["remedies"]
    tool.follow(next(each for each in remedies if "without the disk" in each["action"]))
    for _ in range(5):
        assert cluster.standalone().call("SET", "key", "v" * 1000) == b"OK"
    for host in cluster.hosts:
        host.disk.fault = None
    cluster.run(15_000)
    tool.follow(tool.findings()["first-aid-in-force"]["remedies"][0])
    cluster.run(5000)
    assert tool.findings() == {}
    assert cluster.values("appendonly") + cluster.values("cluster-write-acks") == ["yes"] * 3 + ["auto"] * 3


def test_a_shell_passes_on_quoted_values_unchanged():
    args = ["", "it's $HOME *", "a\tb"]
    assert output_of("bash", "-c", f"printf '%s|' {quoted(*args)}").split("|")[:-1] == args


def test_applying_one_users_edit_keeps_the_password_and_the_other_users(console):
    tool = console(acl=[APP])
    tool.run("call {} CONFIG SET requirepass C")
    tool.run("call {} ACL SETUSER other on >D")
    tool.cluster.edit("user app ", "on >B", ACL)
    findings = json.loads(tool.run("status {} --json"))["findings"]
    tool.follow(next(each for each in findings if each["text"].startswith("user app"))["remedies"][1])
    assert [tool.cluster.valid(name)[0] for name in ("app", "default", "other")] == ["B", "C", "D"]


def test_a_user_that_only_one_node_has_can_be_kept(console):
    tool = console(acl=[APP])
    tool.cluster.hosts[0].node.server.users.set(b"other", [b"on", b">B"])
    for code in ("settings-differ", "user-not-in-files"):
        _decide, keep, delete = tool.findings()[code]["remedies"]
        assert "locks out" in delete["action"]
        tool.follow(keep)
    assert (tool.findings(), tool.cluster.valid("other")) == ({}, ["B"] * 3)
    tool.cluster.edit("user admin ", None, ACL)
    assert "first change masteruser" in tool.findings()["user-not-in-files"]["remedies"][1]["action"]


@pytest.mark.parametrize(
    ("name", "old", "new", "loses"),
    [
        ("maxmemory", "0", "100", True),
        ("maxmemory", "200", "100", True),
        ("maxmemory", "100", "200", False),
        ("maxmemory", "100", "0", False),
        ("appendonly", "yes", "no", True),
        ("dir", "/a", "/b", True),
    ],
)
def test_a_remedy_for_a_plain_server_needs_no_cluster_and_states_its_loss(name, old, new, loses):
    files = FileStatus("", CONF, "", 0, 0, (FileEntry(DIRECTIVE, name, new, old, "file", 1, 0),))
    [finding] = file_findings([NodeSettings("a:1", {DIRECTIVE: {"cluster-enabled": "no"}}, files=files)])
    remedy = finding.remedies[0]
    assert remedy.command == ("" if name == "dir" else f"redis-cli -h a -p 1 CONFIG SET {name} {new}")
    assert bool(remedy.may_lose) == loses


def test_applying_one_users_edit_leaves_the_edits_of_other_users_pending(console):
    tool = console(acl=[APP, "user other on >D"])
    tool.cluster.edit("user app ", "on >B", ACL)
    tool.cluster.edit("user other ", None, ACL)
    tool.follow(tool.findings()["files-differ"]["remedies"][1])
    assert [tool.cluster.valid(name)[0] for name in ("app", "other")] == ["B", "D"]


@pytest.mark.parametrize(
    ("edit", "warns"),
    [(("user admin ", "on >B", ACL), True), (("masterauth ", None), True), (("user app ", "on", ACL), False)],
)
def test_a_remedy_that_changes_the_login_of_replicas_says_so(console, edit, warns):
    tool = console(acl=[APP])
    tool.cluster.edit(*edit)
    assert ("Replicas cannot" in tool.findings()["files-differ"]["remedies"][1]["action"]) == warns


@pytest.mark.parametrize(
    ("change", "user", "valid"),
    [("default >B", "default", "B"), ("app off", "app", ""), ("app resetpass >B", "app", "B")],
)
def test_the_operator_chooses_between_the_nodes_versions_of_a_user(console, change, user, valid):
    tool = console(APP)
    odd = tool.cluster.hosts[1]
    odd.node.server.users.set(user.encode(), change.encode().split()[1:])
    decide, *choices = tool.findings()["settings-differ"]["remedies"]
    assert not decide["command"]
    assert ["who can connect" in each["action"] for each in choices] == [True, True]
    tool.follow(next(each for each in choices if odd.host in each["action"]))
    assert tool.cluster.valid(user) == [valid] * 3
    assert "settings-differ" not in tool.findings()


@pytest.mark.parametrize("name", ["bind", "protected-mode", "tls-auth-clients", "requirepass"])
def test_the_operator_chooses_between_the_files_and_the_access_in_force(name):
    files = FileStatus("", CONF, "", 0, 0, (FileEntry(DIRECTIVE, name, "new", "old", "file", 1, 0),))
    [finding] = file_findings([NodeSettings("a:1", {DIRECTIVE: {}}, files=files)])
    decide, apply, _keep = finding.remedies
    assert not decide.command
    assert "who can connect" in apply.action


def test_a_shared_user_beside_files_without_users_is_listed_only_by_config_diff(starling):
    cluster = Configured(masteruser="", masterauth="")
    cluster.edit("user admin ", None)
    cluster.roll("crash")
    starling(cluster, f"acl setuser {ENTRY} app on >A ~* &* +@all -@dangerous +info", code=0)
    for command in ("status", "check"):
        assert "user app" not in starling(cluster, f"{command} {ENTRY}", code=0).out
    assert re.search(r"user app.*\n\[OK\]", starling(cluster, f"config diff {ENTRY}", code=0).out, re.DOTALL)
    starling(cluster, f"config diff {ENTRY} --files", code=1)
