"""Tests passwords that come from several of requirepass, a user's line and a command on a node's own port."""

import pytest

from tests.cluster.node.shared.configured import ACL, Configured
from tests.cluster.node.shared.detached import also_on_a_cluster


def with_two_files(configured, **settings):
    cluster = configured("requirepass-file pw", files={"pw": "A"}, acl=[], **settings)
    cluster.do("CONFIG SET hz 12")
    return cluster


def load_default(cluster, rule, hosts=()):
    cluster.edit("user default ", f"on {rule} ~* +@all", ACL, hosts)
    for host in hosts or cluster.hosts:
        cluster.do("ACL LOAD", host)


@pytest.mark.parametrize(("rule", "count"), [("nopass", 3), (">B", 1)])
def test_the_first_shared_change_restores_no_line_that_a_command_has_replaced(configured, rule, count):
    cluster = configured(acl=[])
    load_default(cluster, rule)
    for host in cluster.hosts[:count]:
        cluster.do("CONFIG SET requirepass C", host)
    cluster.do("CLUSTER SHARED ACL SETUSER default -flushall", cluster.hosts[0])
    assert cluster.valid() == ["C"] * 3
    cluster.roll("blank")
    assert cluster.valid() == ["C"] * 3


def test_the_first_shared_change_restores_no_line_that_its_author_never_had(configured):
    cluster = configured(acl=["user default on >A +@all"])
    load_default(cluster, "nopass", [cluster.replica])
    cluster.do("CONFIG SET requirepass A", cluster.replica)
    cluster.do("ACL SETUSER default -flushall")
    assert cluster.valid() == ["A"] * 3


def test_the_first_shared_change_restores_no_requirepass_that_a_line_overrides(configured):
    cluster = configured(acl=[])
    cluster.edit("requirepass ", "B")
    load_default(cluster, ">C")
    cluster.do("ACL SETUSER default -flushall")
    cluster.roll()
    assert cluster.valid() == ["C"] * 3


@pytest.mark.parametrize(("written", "how"), [("B", "clean"), ("D", "blank")])
def test_a_line_that_becomes_shared_outdates_an_unloaded_requirepass(configured, written, how):
    cluster = with_two_files(configured)
    cluster.rotate("B")
    cluster.edit("", written, "pw")
    load_default(cluster, ">C")
    cluster.run(4000)
    cluster.roll(how)
    assert cluster.valid() == ["C"] * 3


def test_blank_nodes_keep_the_shared_password_of_a_user_whose_line_has_none(configured):
    cluster = configured(acl=["user app on"])
    cluster.do("ACL SETUSER app >B")
    cluster.roll("blank")
    assert cluster.valid("app") == ["B"] * 3


@pytest.mark.parametrize(
    ("flag", "text"),
    [("--requirepass-file", "A"), ("--include", "requirepass A")],
)
def test_a_rewrite_saves_a_new_password_that_another_file_would_override(configured, flag, text):
    cluster = configured(flags=[flag, "other"], files={"other": text})
    for request in ("CONFIG SET requirepass B", "CONFIG REWRITE"):
        cluster.do(request, cluster.replica)
    cluster.restart_with(cluster.replica)
    assert "B" in cluster.valid()


@pytest.mark.slow
@pytest.mark.parametrize("name", ["default", "ops"])
def test_blank_nodes_rejoin_over_an_open_bus_with_the_password_in_the_acl_files(name):
    lines = {"default": "off", name: "on >A +@all"}
    cluster = Configured(acl=[f"user {each} {rules}" for each, rules in lines.items()], cluster_secret="")
    cluster.do("SET k v")
    cluster.edit(f"user {name} ", "on >C +@all", ACL)
    cluster.roll("blank")
    assert cluster.valid(name) == ["C"] * 3
    assert [host.node.server.stored_count() for host in cluster.hosts] == [1] * 3


@pytest.mark.parametrize("retired_by", ["line", "command", "cluster"])
def test_a_retired_password_in_an_unloaded_file_admits_no_node(configured, retired_by):
    cluster = with_two_files(configured, cluster_secret="")
    for password in "BC":
        if retired_by == "line":
            load_default(cluster, f">{password}")
        elif retired_by == "cluster":
            cluster.rotate(password)
        else:
            for host in cluster.hosts:
                cluster.do(f"ACL SETUSER default resetpass >{password}", host)
    cluster.edit("", "B", "pw")
    cluster.stop(host := cluster.replica, "blank")
    cluster.edit("user default ", None, ACL, [host])
    assert not cluster.admits(host)


@pytest.mark.parametrize("rule", ["nopass", ">C"])
def test_the_first_shared_change_keeps_an_edit_of_the_source_in_force(configured, rule):
    cluster = with_two_files(configured)
    load_default(cluster, rule)
    cluster.edit(*(("", "B", "pw") if rule == "nopass" else ("user default ", "on >B ~* +@all", ACL)))
    cluster.do("ACL SETUSER default -flushall")
    cluster.roll()
    assert cluster.valid() == ["B"] * 3


def test_the_new_password_of_a_user_that_is_being_restricted_admits_no_node(configured):
    cluster = configured(
        "requirepass-file pw", files={"pw": "A"}, acl=["user app on >B +@all"], cluster_secret=""
    )
    cluster.do("CONFIG SET hz 12")
    cluster.edit("user app ", "on >C +ping", ACL)
    cluster.stop(host := cluster.replica, "blank")
    cluster.edit("", "C", "pw", [host])
    assert not cluster.admits(host)


def test_blank_nodes_apply_the_removal_of_a_password_from_a_line(configured):
    cluster = configured(acl=["user app on >A +@all"])
    cluster.do("ACL SETUSER app -get")
    cluster.edit("user app ", "on resetpass +@all", ACL)
    cluster.roll("blank")
    assert cluster.valid("app") == [""] * 3


def test_the_first_shared_change_outdates_a_requirepass_that_an_unloaded_line_overrides(configured):
    cluster = with_two_files(configured)
    cluster.edit("", "C", "pw")
    cluster.roll()
    cluster.edit("user default ", "on >B ~* +@all", ACL)
    cluster.do("ACL LOAD", cluster.owner())
    cluster.do("ACL SETUSER default -flushall")
    cluster.roll()
    assert cluster.valid() == ["B"] * 3


@pytest.mark.parametrize("has_ops", [True, False])
def test_the_new_password_of_a_restricted_default_user_admits_no_node(configured, has_ops):
    acl = ["user ops on >B +@all"] * has_ops
    cluster = configured("requirepass-file pw", files={"pw": "A"}, acl=acl, cluster_secret="")
    cluster.do("CONFIG SET hz 12")
    cluster.edit("user default ", "on +ping" if has_ops else "on >C +@all -@admin", ACL)
    cluster.edit("", "C", "pw")
    cluster.stop(host := cluster.replica, "blank")
    cluster.edit("user ops ", None, ACL, [host])
    assert not cluster.admits(host)


def test_the_first_shared_change_keeps_a_new_line_beside_a_requirepass_without_effect(configured):
    cluster = configured("requirepass A", acl=[])
    cluster.edit("user default ", "on >B ~* +@all", ACL)
    cluster.do("ACL SETUSER default -flushall")
    cluster.roll()
    assert cluster.valid() == ["B"] * 3


def test_the_first_shared_change_retires_no_requirepass_that_the_line_has_too(configured):
    cluster = configured("requirepass B", acl=["user default on >A >B +@all"])
    cluster.do("ACL SETUSER default -flushall")
    cluster.edit("user default ", "on >B +@all", ACL)
    cluster.roll("blank")
    assert cluster.valid() == ["B"] * 3


@pytest.mark.parametrize(("lines", "how"), [([], "clean"), (["requirepass A"], "blank")])
def test_the_first_shared_change_keeps_a_new_requirepass_until_the_line_is_loaded(configured, lines, how):
    cluster = configured(*lines)
    cluster.do("CONFIG SET hz 12")
    cluster.edit("requirepass ", "C")
    cluster.restart_with(cluster.hosts[1])
    cluster.edit("user default ", "on >B ~* +@all")
    cluster.do("CLUSTER SHARED ACL SETUSER default -flushall", cluster.hosts[0])
    cluster.run(2000)
    assert cluster.valid()[1] == "C"
    cluster.roll(how)
    assert cluster.valid() == ["B"] * 3


@pytest.mark.parametrize("written", "BC")
def test_loading_a_later_line_ends_the_requirepass_in_force(configured, written):
    cluster = with_two_files(configured)
    cluster.edit("", "C", "pw")
    cluster.restart_with(cluster.hosts[1])
    cluster.edit("", written, "pw")
    cluster.edit("user default ", "on >B ~* +@all", ACL)
    cluster.do("CLUSTER SHARED ACL SETUSER default -flushall", cluster.hosts[0])
    load_default(cluster, ">B")
    cluster.run(3000)
    assert cluster.valid() == ["B"] * 3


@pytest.mark.parametrize(("lines", "is_loaded"), [([], False), (["requirepass A"], True)])
def test_a_requirepass_applies_if_the_unloaded_line_is_withdrawn(configured, lines, is_loaded):
    cluster = configured(*lines)
    cluster.do("CONFIG SET hz 12")
    cluster.edit("requirepass ", "C")
    if is_loaded:
        cluster.restart_with(cluster.hosts[1])
    cluster.edit("user default ", "on >B ~* +@all")
    cluster.do("CLUSTER SHARED ACL SETUSER default -flushall", cluster.hosts[0])
    cluster.edit("user default ", None)
    cluster.roll()
    assert cluster.valid() == ["C"] * 3


def test_a_line_that_drops_a_password_restores_no_unloaded_requirepass(configured):
    cluster = with_two_files(configured)
    cluster.edit("", "B", "pw")
    for rule in (">B", ">C", ">C >D"):
        load_default(cluster, rule)
    cluster.edit("user default ", "on >D ~* +@all", ACL)
    cluster.do("ACL SETUSER default -flushall")
    cluster.roll()
    assert cluster.valid() == ["D"] * 3


@also_on_a_cluster
def test_a_requirepass_is_not_shared_while_a_member_restarts_with_a_later_line(configured):
    cluster = with_two_files(configured)
    cluster.edit("", "C", "pw")
    for host in cluster.hosts[1:]:
        cluster.restart_with(host)
    cluster.edit("user default ", "on >B ~* +@all", ACL)
    cluster.do("CLUSTER SHARED ACL SETUSER default -flushall", cluster.hosts[0])
    cluster.stop(cluster.hosts[0], "clean")
    cluster.run(5000)
    cluster.restart_with(cluster.hosts[0])
    cluster.roll()
    assert cluster.valid() == ["B"] * 3


def test_a_line_on_one_node_leaves_no_blank_node_without_the_new_requirepass(configured):
    cluster = configured()
    cluster.do("ACL SETUSER default -flushall")
    cluster.edit("requirepass ", "C")
    cluster.edit("user default ", "on >B ~* +@all", hosts=cluster.hosts[:1])
    cluster.roll()
    cluster.stop(cluster.hosts[2], "blank")
    cluster.restart_with(cluster.hosts[2])
    assert cluster.valid()[1:] == ["C"] * 2


def test_the_first_shared_change_retires_no_new_password_that_both_sources_have(configured):
    cluster = configured("requirepass A", "user default on >A ~* +@all")
    cluster.do("CONFIG SET hz 12")
    cluster.edit("requirepass ", "B")
    cluster.edit("user default ", "on >B ~* +@all")
    cluster.do("ACL SETUSER default -flushall")
    cluster.roll("blank")
    assert cluster.valid() == ["B"] * 3


@pytest.mark.parametrize(
    ("name", "rules", "how", "valid"),
    [
        ("app", ">E", "clean", "E"),
        ("default", ">E", "blank", "E"),
        ("default", ">D", "clean", "D"),
        ("app", ">A", "clean", "CD"),  # Config management has undone the save.
        ("default", "nopass", "clean", "CD"),
    ],
)
def test_the_first_shared_change_keeps_an_edit_that_follows_a_saved_command(
    configured, name, rules, how, valid
):
    cluster = with_two_files(configured)
    cluster.edit("", "B", "pw")
    cluster.edit(f"user {name} ", f"on {rules if valid == 'CD' else '>A'} +@all", ACL)
    for host in cluster.hosts:
        for request in ("ACL LOAD", f"ACL SETUSER {name} resetpass >C >D", "ACL SAVE"):
            cluster.do(request, host)
    cluster.edit(f"user {name} ", f"on {rules} +@all", ACL)
    cluster.do(f"ACL SETUSER {name} -flushall")
    assert cluster.valid(name) == ["CD"] * 3
    cluster.roll(how)
    assert cluster.valid(name) == [valid] * 3


@pytest.mark.parametrize(("before", "after", "how"), [("A", "on >B +@all", "crash"), ("B", None, "clean")])
def test_the_first_shared_change_keeps_a_requirepass_that_follows_the_line(configured, before, after, how):
    cluster = configured("requirepass A", "user default on >A +@all")
    cluster.edit("requirepass ", "B")
    cluster.edit("user default ", f"on >{before} +@all")
    cluster.do("ACL SETUSER default -flushall")
    cluster.edit("user default ", after)
    cluster.roll(how)
    assert cluster.valid() == ["B"] * 3


@pytest.mark.parametrize("wait_ms", [0, 3000])
def test_a_line_that_becomes_shared_keeps_a_requirepass_that_follows_it(configured, wait_ms):
    cluster = with_two_files(configured)
    cluster.rotate("B")
    load_default(cluster, ">C")
    cluster.edit("", "D", "pw")
    cluster.run(wait_ms)
    cluster.roll("crash")
    assert cluster.valid() == ["D"] * 3


def test_a_line_that_is_rolled_back_outdates_the_requirepass_in_between(configured):
    cluster = with_two_files(configured)
    load_default(cluster, ">A")
    cluster.edit("", "B", "pw")
    load_default(cluster, ">B")
    load_default(cluster, ">A")
    cluster.do("ACL SETUSER default -flushall")
    cluster.roll()
    assert cluster.valid() == ["A"] * 3


def test_an_edit_of_a_saved_line_restores_no_requirepass_that_the_command_has_replaced(configured):
    cluster = with_two_files(configured)
    cluster.edit("", "B", "pw")
    for host in cluster.hosts:
        for request in ("ACL SETUSER default resetpass >C", "ACL SAVE"):
            cluster.do(request, host)
    cluster.edit("user default ", "on nopass ~* +@all", ACL)
    cluster.do("ACL SETUSER default -flushall")
    cluster.roll()
    assert cluster.valid() == ["C"] * 3
