"""The advised commands leave an administrator, even if the operator runs several of them."""

import pytest

from starling.tools.lib.health.files import file_findings
from starling.tools.lib.health.settings import drift
from starling.tools.lib.settings.state import USER, FileEntry, FileStatus, NodeSettings

ADMIN, OFF = "on #same ~* +@all", "off nopass +@all"


def commands(findings):
    return [remedy.command for each in findings for remedy in each.remedies if " acl " in remedy.command]


@pytest.mark.parametrize("configured", [None, OFF, "on ~* +@all", f"{ADMIN} -@admin"])
@pytest.mark.parametrize(("default", "offered"), [(OFF, 0), (ADMIN, 2), ("on nopass -@all (+acl)", 2)])
def test_the_files_are_applied_only_if_an_admin_remains(configured, default, offered):
    differences = tuple(FileEntry(USER, name, configured, ADMIN, "file", 1, 1) for name in "ab")
    users = {"default": default, "a": ADMIN, "b": ADMIN}
    node = NodeSettings("a:1", {USER: users}, files=FileStatus("", "redis.conf", "", 0, 1, differences))
    assert len(commands(file_findings([node]))) == offered


@pytest.mark.parametrize("other", [{}, {"a": OFF}])
def test_a_node_without_the_last_admin_is_not_copied(other):
    [command] = commands(
        drift([NodeSettings("a:1", {USER: {"a": ADMIN}}), NodeSettings("b:1", {USER: other})])
    )
    assert " on " in command
