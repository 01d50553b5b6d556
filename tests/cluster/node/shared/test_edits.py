"""Tests that an edit of the configuration wins if it is the latest change, and only then."""

import json

import pytest

from starling.cluster.core.data import shared_content
from starling.cluster.node.config.sources import ConfigSources
from starling.cluster.server.shared.entries import user_value
from tests.cluster.node.shared.cluster import differences, user
from tests.cluster.node.shared.configured import ACL, CONF, Configured
from tests.cluster.node.shared.detached import also_on_a_cluster
from tests.cluster.node.standalone.clients import STANDALONE

pytestmark = pytest.mark.slow  # Each test is quick, but together they take over 5 s.

SOURCES = ("line", "file", "flag", "variable", "user")


def with_password(configured, source):
    """Returns a cluster with the password A, and a function that writes another where that came from."""
    cluster = {
        "line": lambda: configured("requirepass A"),
        "file": lambda: configured("requirepass-file pw", files={"pw": "A"}, acl=["user app on"]),
        "flag": lambda: configured(flags=["--requirepass", "A"]),
        "variable": lambda: configured(environment={"STARLING_REQUIREPASS": "A"}),
        "user": lambda: configured(acl=["user default on >A +@all"]),
    }[source]()
    return cluster, {
        "line": lambda new: cluster.edit("requirepass ", new),
        "file": lambda new: cluster.edit("", new, "pw"),
        "flag": lambda new: setattr(cluster, "flags", ["--requirepass", new]),
        "variable": lambda new: cluster.environment.update(STARLING_REQUIREPASS=new),
        "user": lambda new: cluster.edit("user default ", f"on >{new} +@all", ACL),
    }[source]


@pytest.mark.parametrize("how", ["crash", "blank"])
@pytest.mark.parametrize("source", SOURCES)
def test_a_password_that_was_written_down_and_then_retired_stays_retired(configured, source, how):
    cluster, write = with_password(configured, source)
    cluster.rotate("B")
    write("B")
    cluster.rotate("C")
    cluster.roll(how)
    assert cluster.valid() == ["C"] * 3
    assert set(differences(cluster.replica).values()) == {"overridden"}
    write("D")
    cluster.roll(how)
    assert cluster.valid() == ["D"] * 3


@pytest.mark.parametrize("source", SOURCES)
def test_an_edit_can_be_rolled_back(configured, source):
    cluster, write = with_password(configured, source)
    cluster.rotate("B")
    for password in "CB":
        write(password)
        cluster.roll("crash")
        assert cluster.valid() == [password] * 3


@pytest.mark.parametrize(("how", "valid"), [("clean", "B"), ("crash", "C")])
@also_on_a_cluster
def test_a_retired_password_returns_only_if_the_node_has_seen_the_edit(configured, how, valid):
    cluster, write = with_password(configured, "line")
    cluster.rotate("B")
    cluster.rotate("C")
    write("B")
    cluster.roll(how)
    assert cluster.valid() == [valid] * 3


def test_the_edit_of_one_line_does_not_renew_another(configured):
    cluster = configured("timeout 100", "hz 11")
    cluster.do("CONFIG SET timeout 200 hz 12")
    cluster.edit("timeout ", "300")
    cluster.do("CONFIG SET timeout 400 hz 13")
    cluster.edit("hz ", "12")
    cluster.roll("crash")
    assert (cluster.values("timeout"), cluster.values("hz")) == (["400"] * 3, ["12"] * 3)


@pytest.mark.parametrize("written", "BC")
def test_the_user_line_of_a_rewrite_does_not_outlast_a_rotation(configured, written):
    cluster, write = with_password(configured, "line")
    for host in cluster.hosts:
        cluster.do("CONFIG REWRITE", host)
    cluster.rotate("B")
    write(written)
    cluster.roll("crash")
    assert cluster.valid() == [written] * 3


def test_a_rewrite_does_not_put_the_retired_password_back_into_the_file(configured):
    cluster, write = with_password(configured, "line")
    cluster.rotate("B")
    write("B")
    cluster.do("CONFIG REWRITE", cluster.replica)
    assert "requirepass B" in cluster.lines(cluster.replica, CONF)


@pytest.mark.parametrize("is_standalone", [False, True])
def test_acl_load_changes_only_what_was_edited(configured, is_standalone):
    lines = ["user app on >A +get", "user gone on >A", "user removed on >A"]
    cluster = configured("requirepass-file pw", files={"pw": "A"}, acl=lines)
    cluster.rotate("B")
    cluster.edit("", "B", "pw")
    for request in (
        "SETUSER app resetpass >B",
        "DELUSER gone",
        "SETUSER added on >B",
        "SETUSER removed +get",
    ):
        cluster.do(f"ACL {request}")

    def load(**edits):
        for name, rules in edits.items():
            cluster.edit(f"user {name} ", rules, ACL)
        for host in [None] if is_standalone else cluster.hosts:
            cluster.do("ACL LOAD", host)
        cluster.run(3000)
        return [set(cluster.valid(name)) for name in ("default", "app", "gone", "added", "removed")]

    assert load(app="on >A +set", gone="on >A +set", removed=None) == [{"B"}, {"B"}, {""}, {"B"}, {""}]
    assert all(user(host, "app").selectors[0].permits("set") for host in cluster.hosts)
    assert load(app="on >A >C +set", removed="on >A") == [{"B"}, {"C"}, {""}, {"B"}, {"A"}]
    cluster.fail_over()
    assert load() == [{"B"}, {"C"}, {""}, {"B"}, {"A"}]


@pytest.mark.parametrize("source", SOURCES)
def test_unsetting_requirepass_keeps_the_valid_password(configured, source):
    cluster, _ = with_password(configured, source)
    cluster.rotate("B")
    cluster.do("CLUSTER SHARED CONFIG UNSET requirepass", cluster.replica)
    assert cluster.valid() == ["B"] * 3
    cluster.do("CONFIG REWRITE")
    cluster.roll()
    assert cluster.valid() == ["B"] * 3


def slow_down_threads(world, delay_ms):
    def in_background(work, done, start=world.in_background):
        wait = start(work, done)
        return lambda limit_ms: (limit_ms is None or limit_ms >= delay_ms) and wait(limit_ms)

    world.in_background = in_background


@pytest.mark.parametrize("read_ms", [0, 400, 5000])
def test_a_saved_local_change_lasts_even_if_it_leaves_no_new_line(configured, read_ms):
    cluster = configured("hz 11")
    cluster.do("CONFIG SET hz 12 timeout 100")
    cluster.do("ACL SETUSER app on >A")
    for host in cluster.hosts:
        slow_down_threads(host.world, read_ms)
        for request in ("CONFIG SET hz 11 timeout 0", "ACL DELUSER app", "CONFIG REWRITE"):
            cluster.do(request, host)
    for how in ("crash", "blank"):
        cluster.roll(how)
        assert {*cluster.values("hz"), *cluster.values("timeout"), *cluster.valid("app")} == {"11", "0", ""}


@also_on_a_cluster
def test_a_template_that_replaces_a_saved_file_at_each_start_is_no_edit(configured):
    cluster = configured("hz 11", "user app on >A")
    for request in ("CONFIG SET hz 12", "ACL SETUSER app resetpass >B", "ACL SETUSER new on >B"):
        cluster.do(request)
    for host in cluster.hosts:
        cluster.do("CONFIG REWRITE", host)
        cluster.stop(host, "clean")
        del host.disk.contents[CONF]
        cluster.restart_with(host)
    assert {*cluster.values("hz"), *cluster.valid("app"), *cluster.valid("new")} == {"12", "B"}


@pytest.mark.parametrize("text", [b"", b"typo 1", b"user app +typo"])
def test_a_file_that_is_broken_for_a_while_is_no_edit(configured, text):
    cluster, _ = with_password(configured, "line")
    files = cluster.replica.disk.contents
    files[CONF], whole = text, bytes(files[CONF])
    cluster.rotate("B")
    files[CONF] = whole
    cluster.roll()
    assert cluster.valid() == ["B"] * 3


def test_an_edit_survives_that_the_one_before_it_becomes_shared(configured):
    cluster = configured("hz 11")
    cluster.do("CONFIG SET hz 12")
    for host in cluster.hosts:
        cluster.edit("hz ", "13", hosts=[host])
        cluster.restart_with(host)
        cluster.edit("hz ", "14", hosts=[host])
    cluster.run(3000)
    assert cluster.values("hz") == ["13"] * 3
    cluster.roll()
    assert cluster.values("hz") == ["14"] * 3


@pytest.mark.parametrize("restarts", [False, True])
def test_config_management_that_undoes_a_save_makes_no_edit(configured, restarts):
    cluster = configured("hz 11", acl=["user app on >A", "user gone on >A"])
    for request in ("CONFIG SET hz 12", "ACL SETUSER app resetpass >B", "ACL DELUSER gone"):
        cluster.do(request)
    for host in cluster.hosts:
        cluster.do("CONFIG REWRITE", host)
        cluster.do("ACL SAVE", host)
    if restarts:
        cluster.roll()
    for host in cluster.hosts:
        host.disk.contents.update({name: text.encode() for name, text in cluster.template.items()})
    cluster.do("ACL LOAD")
    cluster.roll()
    assert {*cluster.values("hz"), *cluster.valid("app"), *cluster.valid("gone")} == {"12", "B", ""}


@pytest.mark.parametrize("line", ["", "requirepass A"])
def test_a_rewrite_does_not_hide_a_later_requirepass_that_was_never_shared(configured, line):
    cluster = configured(line)
    cluster.do("CONFIG REWRITE")
    cluster.edit("requirepass ", "B")
    cluster.roll()
    assert cluster.valid() == ["B"] * 3


@pytest.mark.parametrize("how", ["crash", "blank"])
@pytest.mark.parametrize("edited", ["CB", "BC", "DC"])
def test_requirepass_and_the_default_user_do_not_replace_each_other_in_turn(configured, edited, how):
    cluster = configured("requirepass A", "user default on >A +@all")
    cluster.rotate("B")
    for directive, line in ("BB", edited):
        cluster.edit("requirepass ", directive)
        cluster.edit("user default ", f"on >{line} +@all")
        cluster.roll(how)
    shared = cluster.owner().node.core.shared
    version = shared.content.version
    cluster.run(3000)
    assert (cluster.valid(), shared.content.version) == (["C"] * 3, version)


def test_an_old_template_does_not_undo_a_rotation_that_the_files_had(configured):
    cluster = configured("requirepass A", acl=["user app on >A +get"])
    cluster.rotate("B")
    cluster.edit("requirepass ", "B")
    for rules in ("off -get", "+ping"):
        cluster.do(f"ACL SETUSER app {rules}")
        cluster.do("ACL SAVE")
    cluster.roll()
    for host in cluster.hosts:
        cluster.stop(host, "clean")
        del host.disk.contents[CONF]
        cluster.restart_with(host)
        assert not user(host, "app").enabled and not user(host, "app").selectors[0].permits("get")
    assert cluster.valid() == ["B"] * 3


@pytest.mark.parametrize("saves", [False, True])
def test_a_rotation_node_by_node_outlasts_a_shared_change_of_permissions(configured, saves):
    cluster = configured(acl=[])
    cluster.do("ACL SETUSER app on >A")
    for host in cluster.hosts:
        for request in ("ACL SETUSER app resetpass >B", "ACL SAVE")[: 1 + saves]:
            cluster.do(request, host)
    cluster.do("ACL SETUSER app +set")
    cluster.run(3000)
    assert cluster.valid("app") == ["B"] * 3
    assert "app" not in differences(cluster.replica)


def test_acl_load_deletes_a_user_whose_line_was_removed_before_a_restart(configured):
    cluster = configured(acl=["user app on >A"])
    cluster.do("ACL SETUSER app +get")
    cluster.edit("user app ", None, ACL)
    cluster.roll("crash")
    cluster.do("ACL LOAD")
    assert cluster.valid("app") == [""] * 3


def test_setting_a_value_again_replaces_an_edit_that_is_not_loaded_yet(configured):
    cluster = configured()
    cluster.do("CONFIG SET hz 12")
    cluster.edit("hz ", "13")
    cluster.do("CONFIG SET hz 12")
    cluster.roll()
    assert cluster.values("hz") == ["12"] * 3


def test_a_setuser_that_changes_nothing_leaves_an_edit_for_acl_load(configured):
    cluster = configured(acl=["user app on >A"])
    cluster.edit("user app ", "on >B", ACL)
    for request in ("SETUSER app on", "SETUSER app on", "LOAD"):
        cluster.do(f"ACL {request}")
    assert cluster.valid("app") == ["B"] * 3


def test_a_user_that_is_created_again_has_none_of_its_retired_passwords(configured):
    cluster = configured(flags=["--user", "app", "on", ">A"])
    for request in ("SETUSER app resetpass >B", "DELUSER app", "SETUSER app on >C"):
        cluster.do(f"ACL {request}")
    cluster.flags[-1] = ">B"
    cluster.roll()
    assert cluster.valid("app") == ["C"] * 3


def test_each_template_that_a_save_has_overwritten_is_recognized(configured):
    cluster = configured(acl=["user app on >A +get", "user ops off"])
    for password, in_template in ("BB", "CB"):
        cluster.do(f"ACL SETUSER app resetpass >{password} -get")
        for host in cluster.hosts:
            cluster.do("ACL SAVE", host)
        cluster.edit("user app ", f"on >{in_template} +get", ACL)
        cluster.roll()
        assert cluster.valid("app") == [password] * 3
        assert not user(cluster.replica, "app").selectors[0].permits("get")
    cluster.do("ACL SETUSER ops on +get")
    cluster.do("ACL SAVE")
    cluster.edit("user ops ", "off", ACL)
    cluster.do("ACL LOAD")
    assert not user(cluster.replica, "ops").enabled
    assert not user(cluster.replica, "ops").selectors[0].permits("get")


@pytest.mark.parametrize("saves", [False, True])
def test_setting_the_same_password_again_replaces_a_local_one(configured, saves):
    cluster = configured(acl=[])
    cluster.do("ACL SETUSER app on >A")
    for rules in ("reset on >A +get", "reset on >A +get", "resetpass >A +set"):
        for request in ("ACL SETUSER app >C", "ACL SAVE")[: 1 + saves]:
            cluster.do(request, cluster.replica)
        cluster.do(f"ACL SETUSER app {rules}")
        assert cluster.valid("app") == ["A"] * 3


def test_blank_nodes_take_an_edit_after_a_change_that_replaced_nothing(configured):
    cluster, write = with_password(configured, "variable")
    cluster.do("CONFIG SET requirepass A")
    write("B")
    cluster.roll("blank")
    assert cluster.valid() == ["B"] * 3


@pytest.mark.parametrize("source", ["line", "user"])
def test_nodes_that_cannot_date_an_edit_follow_one_that_can(configured, source):
    cluster, write = with_password(configured, source)
    cluster.rotate("B")
    cluster.rotate("C")
    write("B")
    for host, how in zip(cluster.hosts, ("blank", "crash", "clean"), strict=True):
        cluster.stop(host, how)
        cluster.restart_with(host)
    cluster.until(lambda: cluster.valid() == ["B"] * 3, 10_000)


def test_a_record_that_could_not_be_written_makes_no_saved_value_an_edit(configured):
    cluster = configured()
    cluster.do("CONFIG SET hz 12")
    cluster.do("ACL SETUSER app on +get")
    host = cluster.replica
    record = bytes(host.disk.contents["nodes.conf.own"])
    cluster.do("CONFIG REWRITE", host)
    cluster.do("CONFIG SET hz 13")
    cluster.do("ACL SETUSER app off")
    host.disk.contents["nodes.conf.own"] = record
    cluster.restart_with(host)
    assert (host.node.options.hz, user(host, "app").enabled) == (13, False)


@also_on_a_cluster
def test_acl_load_takes_back_a_saved_login_but_restores_none(configured):
    cluster = configured(acl=["user app on >A", "user ops off >A"])
    cluster.edit("user late ", "on >A", ACL)
    template = cluster.primary.disk.contents[ACL]
    for request in ("SETUSER app >B", "SETUSER ops on", "SETUSER late on >A", "SAVE", "DELUSER late", "SAVE"):
        cluster.do(f"ACL {request}")
    cluster.primary.disk.contents[ACL] = template
    cluster.do("CONFIG SET hz 12")
    cluster.do("ACL LOAD")
    assert [cluster.valid(name) for name in ("app", "ops", "late")] == [["A"] * 3, [""] * 3, [""] * 3]


def test_an_old_template_rolls_back_only_what_an_edit_has_changed(configured):
    cluster = configured("user app on >A +get")
    cluster.do("ACL SETUSER app off resetpass >B")
    cluster.edit("user app ", "off >B +set")
    cluster.roll()
    for host in cluster.hosts:
        cluster.stop(host, "clean")
        del host.disk.contents[CONF]
        cluster.restart_with(host)
        assert not user(host, "app").enabled and user(host, "app").selectors[0].permits("get")
    cluster.do("ACL SETUSER app on")
    assert cluster.valid("app") == ["B"] * 3


@pytest.mark.parametrize(("rule", "kept"), [("-keys", 32), ("-@json", 16), ("-@json -@topk", 16)])
def test_an_old_template_restores_none_of_the_last_replaced_permissions(configured, rule, kept):
    cluster = configured(acl=[f"user app on >A +@all {rule}"])
    cluster.do("ACL SETUSER app -flushall")
    for host in cluster.hosts:
        cluster.do("ACL SAVE", host)
    cluster.roll()
    for channel in range(kept - 1):
        cluster.do(f"ACL SETUSER app &{channel}")
    cluster.edit("user app ", f"on >A +@all {rule}", ACL)
    cluster.roll("blank")
    assert all(b"-flushall" in user_value(user(host, "app")) for host in cluster.hosts)


def test_an_edit_of_a_rule_for_an_absent_command_is_shared(configured):
    cluster = configured(acl=["user app on >A +@all"])
    cluster.do("ACL SETUSER app resetpass >B -keys")
    cluster.edit("user app ", "on >A +@all -keys -ts.add", ACL)
    cluster.roll()
    cluster.roll("blank")
    assert all(user_value(user(host, "app")).endswith(b"-keys -ts.add") for host in cluster.hosts)
    assert cluster.valid("app") == ["B"] * 3


def test_channels_that_a_user_has_by_default_can_be_revoked(configured):
    cluster = configured("acl-pubsub-default allchannels", acl=["user edited on"])
    cluster.edit("user app ", "on", ACL)
    for host in cluster.hosts:
        cluster.do("ACL LOAD", host)
    cluster.do("ACL SETUSER app resetchannels")
    cluster.do("ACL SETUSER edited on")
    cluster.edit("user edited ", "on resetchannels", ACL)
    cluster.do("ACL LOAD")
    for name in ("app", "edited"):
        assert all(b"resetchannels" in b" ".join(user(host, name).rules()) for host in cluster.hosts)


def test_a_blank_node_follows_a_rollback_of_permissions_without_the_retired_password(configured):
    cluster = configured("user app on >A +get")
    cluster.do("ACL SETUSER app resetpass >B")
    cluster.edit("user app ", "on >A +set")
    cluster.roll()
    cluster.edit("user app ", "on >A +get")
    for host, how in zip(cluster.hosts, ("blank", "clean", "clean"), strict=True):
        cluster.stop(host, how)
        cluster.restart_with(host)
    cluster.until(lambda: user(cluster.hosts[0], "app").selectors[0].permits("get"), 10_000)
    assert cluster.valid("app") == ["B"] * 3


def test_a_change_of_permissions_retires_no_password(configured):
    cluster, write = with_password(configured, "variable")
    cluster.do("ACL SETUSER default -keys")
    for host in cluster.hosts:
        cluster.do("CONFIG SET requirepass C", host)
    write("C")
    cluster.do("ACL SETUSER default -flushall")
    cluster.roll()
    assert cluster.valid() == ["C"] * 3


def test_a_node_that_was_down_during_a_change_follows_the_later_edit_of_the_others(configured):
    cluster, write = with_password(configured, "line")
    cluster.rotate("B")
    cluster.replica.crash()
    cluster.rotate("C")
    write("D")
    cluster.restart_with(cluster.replica)
    assert cluster.valid() == ["C"] * 3
    cluster.roll()
    assert cluster.valid() == ["D"] * 3


def test_the_first_shared_change_of_permissions_keeps_a_password_that_one_node_has_loaded(configured):
    cluster = configured(acl=["user app on >A"])
    cluster.do("CONFIG SET hz 12")
    cluster.edit("user app ", "on >B", ACL)
    cluster.restart_with(cluster.replica)
    cluster.do("ACL SETUSER app +get")
    assert sorted(cluster.valid("app")) == ["A", "A", "B"]
    cluster.roll()
    assert cluster.valid("app") == ["B"] * 3


@pytest.mark.parametrize("source", ["line", "flag", "variable"])
def test_a_rewrite_keeps_a_password_that_was_set_on_one_node(configured, source):
    cluster, _ = with_password(configured, source)
    host = cluster.replica
    for request in ("CONFIG SET requirepass B", "CONFIG REWRITE"):
        cluster.do(request, host)
    cluster.restart_with(host)
    assert cluster.valid() == ["B"] * 3


def test_a_rewrite_does_not_hide_a_later_requirepass_in_a_cluster_that_is_managed_by_hand():
    cluster = Configured("requirepass A")
    host = cluster.replica
    for each in cluster.hosts:
        cluster.stop(each, "blank")
    cluster.edit("cluster-", None)
    cluster.edit("standalone-port", None)
    cluster.edit("cluster-enabled ", "yes")
    host.start()
    cluster.do("CONFIG REWRITE", host)
    cluster.edit("requirepass ", "B")
    host.crash()
    host.start()
    assert cluster.valid() == ["B"]


@pytest.mark.parametrize("change", ["CONFIG SET hz 12", "CONFIG SET requirepass B"])
def test_blank_nodes_rejoin_over_an_open_bus_with_the_password_in_the_files_of_the_members(change):
    cluster = Configured("requirepass A", cluster_secret="")
    cluster.do(change)
    cluster.do("SET k v")
    cluster.edit("requirepass ", "C")
    cluster.roll("blank")
    assert cluster.valid() == ["C"] * 3
    assert [host.node.server.stored_count() for host in cluster.hosts] == [1] * 3


def test_a_new_password_in_the_files_of_the_members_admits_a_node(configured):
    cluster = configured("requirepass A", cluster_secret="")
    cluster.rotate("B")
    cluster.edit("requirepass ", "C")
    cluster.stop(cluster.replica, "blank")
    assert cluster.admits(cluster.replica)


@also_on_a_cluster
def test_a_retired_password_in_the_files_of_the_members_admits_no_node(configured):
    cluster = configured("requirepass A", cluster_secret="")
    cluster.rotate("B")
    cluster.edit("requirepass ", "B")
    cluster.rotate("C")
    cluster.stop(host := cluster.replica, "blank")
    assert not cluster.admits(host)


@pytest.mark.parametrize("is_written", [False, True])
def test_a_shared_change_builds_on_a_command_that_ran_on_each_node(configured, is_written):
    cluster = configured("requirepass A")
    cluster.do("CONFIG SET requirepass B")
    for host in cluster.hosts:
        cluster.do("CONFIG SET requirepass C", host)
    if is_written:
        cluster.edit("requirepass ", "C")
    cluster.do("ACL SETUSER default >D")
    assert cluster.valid() == ["CD"] * 3
    cluster.roll()
    assert cluster.valid() == ["CD"] * 3


@pytest.mark.parametrize("request_", ["ACL SETUSER default >D", "CONFIG SET requirepass D"])
@pytest.mark.parametrize("on_author", [False, True])
def test_a_new_password_keeps_a_permission_that_was_revoked_on_one_node(configured, request_, on_author):
    cluster = configured("requirepass A")
    cluster.do("CONFIG SET requirepass B")
    host = cluster.owner() if on_author else cluster.replica
    cluster.do("ACL SETUSER default -flushall", host)
    cluster.do(request_)
    assert all(b"-flushall" in user_value(user(each, "default")) for each in cluster.hosts)
    assert all("D" in each for each in cluster.valid())


@pytest.mark.parametrize(
    ("local", "shared", "valid"),
    [
        ("SETUSER u <A", ["<A"], "B"),
        ("SETUSER u resetpass >C", ["-keys", ">D"], "CD"),
        ("SETUSER u nopass", [">D"], "D"),
        ("DELUSER u", ["on >D"], "D"),
    ],
)
@pytest.mark.parametrize("is_transaction", [False, True])
def test_a_shared_change_restores_no_login(configured, local, shared, valid, is_transaction):
    cluster = configured()
    cluster.do("ACL SETUSER u on >A >B +get")
    cluster.do(f"ACL {local}", cluster.owner())
    requests = [["ACL", "SETUSER", "u", *each.split()] for each in shared]
    if is_transaction and local != "SETUSER u <A":  # There the command fails on this node, as in Redis.
        requests = [["MULTI"], *requests, ["EXEC"]]
    cluster.admin(cluster.owner(), STANDALONE).pipeline(*requests)
    cluster.run(100)
    assert cluster.valid("u") == [valid] * 3


@pytest.mark.parametrize(
    ("shared", "valid"), [("SETUSER u resetpass >A", "AC"), ("DELUSER u", "C"), ("SETUSER u +get", "BC")]
)
def test_a_change_that_waits_for_another_takes_the_login_that_remains(configured, shared, valid):
    cluster = configured()
    cluster.do("ACL SETUSER u on >A")
    if shared == "DELUSER u":
        cluster.do("ACL DELUSER u")
    cluster.do("ACL SETUSER u on resetpass >B", cluster.owner())
    first, second = (cluster.admin(cluster.owner(), STANDALONE) for _ in range(2))
    first.send("ACL", *shared.split())
    cluster.until(lambda: cluster.owner().node.cluster.shared._submitter.queue, 1000)
    assert second.call("ACL", "SETUSER", "u", "on", ">C") == b"OK"
    assert cluster.valid("u") == [valid] * 3


@also_on_a_cluster
def test_a_transaction_that_waits_for_another_change_applies_its_rules_once(configured):
    cluster = configured()
    cluster.do("ACL SETUSER u on >A")
    first, second = (cluster.admin(cluster.owner(), STANDALONE) for _ in range(2))
    first.send("ACL", "SETUSER", "u", "+get")
    cluster.until(lambda: cluster.owner().node.cluster.shared._submitter.queue, 1000)
    replies = second.pipeline(["MULTI"], *(["ACL", "SETUSER", "u", rule] for rule in (">C", "<A")), ["EXEC"])
    assert (replies[-1], cluster.valid("u")) == ([b"OK", b"OK"], ["C"] * 3)


@pytest.mark.parametrize("lines", [[], ["user job on >A +@all"]])
def test_a_user_that_was_disabled_before_can_be_disabled_while_the_nodes_are_down(configured, lines):
    cluster = configured(acl=lines)
    cluster.do("ACL SETUSER job off")
    cluster.do("ACL SETUSER job on")
    for host in cluster.hosts:
        cluster.stop(host, "clean")
        cluster.edit("user job ", "off >A +@all", ACL, [host])
        cluster.restart_with(host)
    cluster.run(3000)
    assert [user_value(user(host, "job")).split()[0] for host in cluster.hosts] == [b"off"] * 3


@pytest.mark.parametrize("how", ["load", "crash", "blank"])
def test_a_deleted_user_of_the_files_stays_deleted_after_its_tombstone_is_dropped(
    configured, how, monkeypatch
):
    monkeypatch.setattr(shared_content, "TOMBSTONE_BYTES_MAX", 200)
    cluster = configured(acl=["user old on >A +@all"])
    for name in ("old", *(f"temporary-{number}" for number in range(10))):
        cluster.do(f"ACL SETUSER {name} on")
        cluster.do(f"ACL DELUSER {name}")
    assert (shared_content.Kind.USER, b"old") not in cluster.owner().core.shared.content.entries
    if how == "load":
        cluster.do("ACL LOAD")
    else:
        cluster.roll(how)
    assert cluster.valid("old") == [""] * 3
    cluster.edit("user old ", "on >B +@all", ACL)
    cluster.do("ACL LOAD")
    assert cluster.valid("old") == ["B"] * 3


def test_an_edit_under_1_0_applies_if_only_some_members_can_date_it(configured, monkeypatch):
    cluster = configured("timeout 1")
    cluster.do("CONFIG SET timeout 2")
    cluster.edit("timeout ", "3")
    for host in cluster.hosts:
        cluster.stop(host, "crash")
        own = json.loads(bytes(host.disk.contents["nodes.conf.own"]))
        del own["loaded"]
        host.disk.contents["nodes.conf.own"] = json.dumps(own).encode()
        monkeypatch.setattr(ConfigSources, "are_older_than", lambda *_, old=host is cluster.hosts[0]: old)
        cluster.restart_with(host)
        assert host.node.cluster.shared._precedence.file.is_from_1_0
    cluster.until(lambda: all(host.node.options.timeout == 3 for host in cluster.hosts), 5000)
