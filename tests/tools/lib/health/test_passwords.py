"""Rotates passwords by the guide, and checks what the files and the tools' advice then let in."""

import pytest

from starling.tools.lib.health.files import file_findings
from starling.tools.lib.settings.state import DIRECTIVE, USER, FileEntry, FileStatus, NodeSettings
from tests.cluster.node.shared.configured import ACL, CONF, Configured
from tests.tools.lib.health.console import Console

pytestmark = pytest.mark.slow


def with_password_file(starling, **settings):
    lines = "requirepass-file secret", "masterauth-file secret"
    cluster = Configured(*lines, files={"secret": "A\n"}, masteruser="", masterauth="", **settings)
    return Console(starling, cluster)


@pytest.fixture
def rotate(tmp_path):
    def run(tool, password, between="", *, user="default", edits=True):
        (tmp_path / "new").write_text(password)
        line = f"rotate-password {{}} {user} --new-password-file {tmp_path}/new"
        tool.run(line)
        if between:
            tool.run(between)
        if edits:
            tool.cluster.edit("", password, "secret")
        return tool.run(f"{line} --retire")

    return run


def valid_on_empty_disks(cluster):
    for host in cluster.hosts:
        cluster.stop(host, "blank")
    for host in cluster.hosts:
        host.start()
    return cluster.valid()


def test_a_rotation_leaves_no_finding_before_or_during_restarts(starling, rotate):
    tool = with_password_file(starling)
    assert "WARNING" not in rotate(tool, "B")
    assert tool.findings() == {}
    tool.cluster.restart_with(tool.cluster.hosts[1])
    assert tool.run("config diff {} --files").startswith("[OK]")


@pytest.mark.ci_cases(2)
@pytest.mark.parametrize("is_midway", [False, True])
@pytest.mark.parametrize(("acl", "save"), [(None, "call {} CONFIG REWRITE"), ([], "call {} ACL SAVE")])
def test_a_save_after_a_rotation_leaves_the_password_file_in_charge(starling, rotate, acl, save, is_midway):
    tool = with_password_file(starling, acl=acl)
    rotate(tool, "B", save * is_midway)
    if not is_midway:
        tool.run(save)
    if acl is not None:
        tool.cluster.do("ACL LOAD")
    assert tool.cluster.valid() == ["B"] * 3
    rotate(tool, "C")
    assert valid_on_empty_disks(tool.cluster) == ["C"] * 3


def test_a_rewrite_after_a_rotation_leaves_a_requirepass_line_in_charge():
    cluster = Configured("requirepass A")
    cluster.rotate("B")
    cluster.edit("requirepass ", "B")
    cluster.do("CONFIG REWRITE")
    cluster.rotate("C")
    cluster.edit("requirepass ", "C")
    assert valid_on_empty_disks(cluster) == ["C"] * 3


def test_a_saved_line_overrides_the_password_file_only_until_that_is_current(starling):
    tool = Console(starling, cluster := Configured("requirepass-file secret", files={"secret": "A"}, acl=[]))
    cluster.rotate("B")
    cluster.edit("user default ", "on >B ~* &* +@all", ACL)
    for password in "AB":
        cluster.edit("", password, "secret")
        tool.run("call {} ACL SAVE")
        has_password = any("#" in line or ">" in line for line in cluster.lines(cluster.hosts[0], ACL))
        assert has_password == (password == "A")


@pytest.mark.parametrize("rules", ["off nopass", "off >C"])
def test_the_offered_rules_include_the_configured_password(starling, rules):
    tool = Console(starling, Configured("requirepass B"))
    tool.run(f"acl setuser {{}} default reset {rules}")
    [finding] = [each for each in tool.findings().values() if each["text"].startswith("user default")]
    tool.follow(finding["remedies"][-1])
    assert (tool.cluster.valid(), tool.findings()) == (["B"] * 3, {})


def test_the_offered_rules_include_a_password_that_only_requirepass_has():
    differences = (
        FileEntry(DIRECTIVE, "requirepass", "<secret>", "", "file", 0, 1),
        FileEntry(USER, "default", "on nopass ~* &* +@all", "off nopass -@all", "default", 0, 1),
    )
    [finding] = file_findings([NodeSettings("a:1", files=FileStatus("", CONF, "", 0, 0, differences))])
    assert 'resetpass "${RULE1:?}"' in finding.remedies[-1].command
    assert "nopass" not in finding.remedies[-1].command


def test_the_remedy_for_another_user_does_not_load_a_retired_password(starling):
    tool = Console(starling, Configured("requirepass-file secret", files={"secret": "A"}, acl=[]))
    tool.run("call {} ACL SETUSER default resetpass >C")
    tool.cluster.edit("", "C", "secret")
    tool.cluster.edit("user app ", "on >B", ACL)
    tool.follow(tool.findings()["files-differ"]["remedies"][1])
    assert (tool.cluster.valid(), tool.cluster.valid("app")) == (["C"] * 3, ["B"] * 3)


@pytest.mark.parametrize("rule", ["on", "-keys"])
def test_an_outdated_password_file_is_reported_before_and_after_a_save(starling, rotate, rule):
    tool = with_password_file(starling, acl=[])
    tool.run(f"acl setuser {{}} default {rule}")
    for _ in range(2):
        assert "[WARNING] The files of 10.0.0.1:7000, 10.0.0.2" in rotate(tool, "B", edits=False)
        finding = tool.findings()["files-differ"]
        assert "empty disks" in finding["text"]
        assert not any(save in str(finding["remedies"]) for save in ("SAVE", "REWRITE"))
        tool.run("call {} ACL SAVE")


def test_a_rotation_keeps_the_password_of_masteruser_out_of_the_shared_state(starling, rotate):
    lines = "masterauth-file secret", "user copier on >A +@all"
    cluster = Configured(*lines, files={"secret": "A"}, masteruser="copier", masterauth="")
    tool = Console(starling, cluster)
    assert "empty disks" in rotate(tool, "in-clear", user="copier")
    for host in cluster.hosts:
        assert [name for name, data in host.disk.contents.items() if b"in-clear" in data] == ["secret"]
        assert host.node.server.options.masterauth == "in-clear"
    cluster.edit("user copier ", "on >in-clear +@all")
    assert tool.findings() == {}
