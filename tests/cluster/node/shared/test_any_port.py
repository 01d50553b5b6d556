"""A self-managing cluster shares a change of access from any port, and a removed line is an edit."""

import pytest

from starling.cluster.core.data.shared_content import Kind
from starling.cluster.server.shared.entries import user_value
from tests.cluster.node.shared.cluster import differences, user
from tests.cluster.node.shared.configured import ACL, CONF
from tests.cluster.node.shared.detached import also_on_a_cluster


def on_each(cluster, request):
    return [cluster.admin(host).call(*request.split()) for host in cluster.hosts]


@also_on_a_cluster
@pytest.mark.parametrize("how", ["crash", "blank"])
def test_changes_through_one_nodes_own_port_hold_everywhere(configured, how):
    cluster = configured("requirepass A", "user app on >A", "user gone on >A")
    for request in ("CONFIG SET requirepass B hz 20", "ACL SETUSER app resetpass >C", "ACL DELUSER gone"):
        cluster.do(request, cluster.replica)
    assert cluster.values("hz").count("20") == 1
    for _ in range(2):
        assert [cluster.valid(name) for name in ("default", "app", "gone")] == [
            [each] * 3 for each in ("B", "C", "")
        ]
        assert not {"local", "edited"} & {*differences(cluster.replica).values()}
        cluster.roll(how)


@also_on_a_cluster
def test_a_command_that_is_sent_to_each_node_gets_the_replies_of_redis(configured):
    cluster = configured()
    for rules in ("on >A >B (+get ~a)", "<A"):
        assert on_each(cluster, f"ACL SETUSER app {rules}") == [b"OK"] * 3
    assert cluster.valid("app") == ["B"] * 3
    assert len(user(cluster.replica, "app").selectors) == 2
    assert all(b"does not exist" in each for each in on_each(cluster, "ACL SETUSER app <typo"))
    assert on_each(cluster, "ACL DELUSER app") == [1] * 3
    assert on_each(cluster, "ACL DELUSER app") == [0] * 3


def test_a_repeated_command_after_its_opposite_is_applied(configured):
    cluster = configured("user app on >A")
    for host, rule in zip(cluster.hosts, ("off", "on", "off"), strict=True):
        cluster.do(f"ACL SETUSER app {rule}", host)
    assert not any(user(host, "app").enabled for host in cluster.hosts)


@also_on_a_cluster
@pytest.mark.parametrize("file", [CONF, ACL])
@pytest.mark.parametrize("how", ["clean", "crash"])
@pytest.mark.parametrize("saves", [False, True])
def test_a_rotated_user_ends_with_its_line(configured, file, how, saves):
    cluster = configured(acl=["user app on >A"]) if file == ACL else configured("user app on >A")
    cluster.do("ACL SETUSER app resetpass >B")
    for host in cluster.hosts if saves else ():
        cluster.do("ACL SAVE" if file == ACL else "CONFIG REWRITE", host)
    cluster.edit("user app ", None, file)
    cluster.stop(cluster.replica, how)
    cluster.restart_with(cluster.replica)
    assert user(cluster.replica, "app") is None
    cluster.roll(how)
    assert cluster.valid("app") == [""] * 3
    assert cluster.primary.node.core.shared.content.get(Kind.USER, b"app").value is None


def test_a_node_that_never_had_the_line_loses_the_user_too(configured):
    cluster = configured(acl=["user app on >A"])
    cluster.do("ACL SETUSER app resetpass >B")
    cluster.edit("user app ", None, ACL)
    cluster.stop(cluster.replica, "blank")
    cluster.restart_with(cluster.replica)
    assert cluster.valid("app") == ["B"] * 3
    cluster.roll()
    assert cluster.valid("app") == [""] * 3


def test_a_command_after_the_removal_keeps_the_user(configured):
    cluster = configured(acl=["user app on >A"])
    cluster.do("ACL SETUSER app +get")
    cluster.edit("user app ", None, ACL)
    cluster.do("ACL SETUSER app resetpass >B")
    cluster.roll()
    assert cluster.valid("app") == ["B"] * 3


@pytest.mark.parametrize(("savers", "valid"), [(1, "B"), (3, "")])
def test_a_line_that_only_a_save_wrote_must_be_removed_from_all_nodes(configured, savers, valid):
    cluster = configured(acl=[])
    cluster.do("ACL SETUSER app on >B")
    for host in cluster.hosts[:savers]:
        cluster.do("ACL SAVE", host)
    cluster.roll()
    cluster.edit("user app ", None, ACL)
    for _ in range(2):
        cluster.roll()
        assert cluster.valid("app") == [valid] * 3


@pytest.mark.parametrize(
    ("start", "rest", "file", "request_"),
    [
        ("requirepass ", "C", CONF, "CONFIG REWRITE"),
        ("requirepass ", "C", CONF, "ACL SAVE"),
        ("hz ", "33", CONF, "CONFIG REWRITE"),
        ("user app ", "off", ACL, "ACL SAVE"),
        ("user app ", None, ACL, "ACL SAVE"),
    ],
)
def test_a_save_overwrites_no_edit(configured, start, rest, file, request_):
    cluster = configured("requirepass A", acl=["user app on >A"])
    cluster.do("ACL SETUSER app +get")
    cluster.edit(start, rest, file)
    before = [bytes(cluster.primary.disk.contents[name]) for name in (CONF, ACL)]
    assert b"edit" in cluster.admin(cluster.primary).call(*request_.split())
    assert [cluster.primary.disk.contents[name] for name in (CONF, ACL)] == before


def test_changes_from_before_the_autopilot_become_shared_if_all_members_have_them(configured, monkeypatch):
    cluster = configured("requirepass A", "user gone on >A")
    with monkeypatch.context() as patch:
        patch.setattr("starling.cluster.commands.sharing.shares_access", lambda _ctx: False)
        for request in ("ACL SETUSER default >B", "ACL SETUSER app on >C", "ACL DELUSER gone"):
            on_each(cluster, request)
        cluster.do("ACL SETUSER only on >D", cluster.primary)
    cluster.run(5000)
    assert sorted(cluster.valid("only")) == ["", "", "D"]
    cluster.roll("blank")
    assert [cluster.valid(name) for name in ("default", "app", "gone")] == [
        [each] * 3 for each in ("AB", "C", "")
    ]
    assert user_value(user(cluster.replica, "only")) is None


@also_on_a_cluster
def test_acl_save_does_not_hide_a_later_edit_of_requirepass(configured):
    cluster = configured("requirepass A", acl=[])
    cluster.do("ACL SETUSER app on >C")
    assert on_each(cluster, "ACL SAVE") == [b"OK"] * 3
    cluster.edit("requirepass ", "B")
    for how in ("clean", "blank"):
        cluster.roll(how)
        assert cluster.valid() == ["B"] * 3


def test_a_nodes_own_login_is_stored_for_that_node_alone(configured):
    cluster = configured()
    cluster.do("CONFIG SET masterauth mine", cluster.replica)
    cluster.roll("crash")
    assert sorted(cluster.values("masterauth")) == ["any", "any", "mine"]
