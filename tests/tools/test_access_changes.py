"""Changes of users and passwords outlast restarts of real processes, and no save undoes an edit."""

import re

import pytest
import redis

from starling.tools.lib.local.node_dir import running_nodes
from starling.tools.lib.local.ports import free_port
from tests.cluster.node.shared.cluster import library
from tests.support.waiting import until
from tests.tools.up.local_nodes import QUICK, kill

pytestmark = pytest.mark.slow

HOST = "127.0.0.1"


def call(port, *args, login=(None, None)):
    with redis.Redis(HOST, port, username=login[0], password=login[1], retry=None, protocol=2) as client:
        return client.execute_command(*args)


def valid(port, name="default"):
    def accepts(password):
        try:
            return call(port, "PING", login=(name, password))
        except redis.AuthenticationError:
            return False

    # A start cannot wait for the load of a node that has a password.
    return until("the load", lambda: ["".join(filter(accepts, "ABC"))], despite=redis.BusyLoadingError)[0]


def restart(server):
    server.kill()
    server.start()


@pytest.fixture
def up(tmp_path, starling):
    """Starts or restarts a local cluster of three primaries, and returns its first port."""
    port, folder = free_port(6), tmp_path / "cluster"

    def run(*args):
        is_new = not folder.exists()
        starling(
            "up", "--detach", "--dir", folder, *(("--port", port, "--replicas", 0, *QUICK) * is_new), *args
        )
        return port

    run.folder = folder
    yield run
    for node_dir in running_nodes(folder):
        kill(node_dir)


def test_the_password_of_a_local_cluster_outlasts_down_and_up_and_reaches_new_nodes(up, starling):
    port = up()
    call(port + 1, "SET", "c", "v")
    assert "WARNING" not in starling("config", "set", f"{HOST}:{port}", "requirepass", "A")
    starling("down", "--dir", up.folder)
    up()
    with pytest.raises(redis.AuthenticationError):
        call(port + 1, "GET", "c")
    assert call(port + 1, "GET", "c", login=(None, "A")) == b"v"
    up("--replicas", 1)
    assert [valid(each) for each in range(port, port + 6)] == ["A"] * 6


def test_a_node_that_is_added_by_hand_gets_the_users(up, starling, launch, tmp_path):
    (users := tmp_path / "users.acl").write_text("user gone on >A +ping\nuser rotated on >A +ping\n")
    port = up("--option", f"aclfile={users}")
    for each in range(port, port + 3):
        for request in ("SETUSER app on >B ~* +@all", "DELUSER gone", "SETUSER rotated resetpass >B"):
            call(each, "ACL", *request.split())
        call(each, "CONFIG", "SET", "requirepass", "C")
    call(port, "SET", "b", "v", login=("app", "B"))
    new = launch("starling", "--cluster-enabled", "yes", "--aclfile", str(users), real_defaults=True)
    primary = call(port, "CLUSTER", "MYID", login=(None, "C")).decode()
    output = starling("add-node", new.address, f"{HOST}:{port}", "--primary-id", primary, "-a", "C")
    assert "user app, user gone (deleted), user rotated" in output
    restart(new)
    new.run("AUTH C")
    new.wait_for("replication", "master_link_status", "up")
    until("the primary to accept a failover", lambda: new.do("CLUSTER", "FAILOVER") == b"+OK\r\n")
    new.wait_for("replication", "role", "master")
    assert call(new.port, "GET", "b", login=("app", "B")) == b"v"
    assert [valid(new.port, name) for name in ("default", "gone", "rotated")] == ["C", "", "B"]


def test_a_slot_move_does_not_replace_the_targets_library(up, starling):
    port = up()
    call(port, "FUNCTION", "LOAD", library(1))
    call(port + 1, "FUNCTION", "LOAD", library(2))
    source, target = (call(each, "CLUSTER", "MYID").decode() for each in (port, port + 1))
    starling("reshard", f"{HOST}:{port}", "--from", source, "--to", target, "--slots", 1, "--yes")
    assert call(port + 1, "FCALL", "f", 0) == 2


def test_a_deleted_user_stays_deleted_on_a_standalone_node(launch):
    server = launch("starling", config="user app on >A +ping\n", real_defaults=True)
    assert server.run("ACL DELUSER app") == b":1\r\n"
    restart(server)
    assert valid(server.port, "app") == ""


@pytest.mark.parametrize("file", ["redis.conf", "included.conf"])
@pytest.mark.parametrize(("name", "line"), [("default", "requirepass {}"), ("app", "user app on >{} +ping")])
def test_a_rewrite_does_not_write_a_revoked_password_back(launch, tmp_path, file, name, line):
    (included := tmp_path / "included.conf").write_text(line.format("A"))
    config = line.format("A") if file == "redis.conf" else f"include {included}"
    server = launch("starling", config=config, real_defaults=True)
    server.do("AUTH", "A")
    (server.config if file == "redis.conf" else included).write_text(line.format("B"))
    before = server.config.read_bytes()
    assert b"was edited" in server.do("CONFIG", "REWRITE")
    assert server.config.read_bytes() == before
    restart(server)
    assert valid(server.port, name) == "B"


def test_a_rewrite_accepts_an_edit_that_is_in_force_and_requirepass_can_be_edited_afterwards(launch):
    server = launch("starling", config="requirepass A\n", real_defaults=True)
    server.config.write_text("# Rotated.\nrequirepass B\n")
    server.run("AUTH A", "CONFIG SET requirepass B hz 20", "CONFIG REWRITE", "CONFIG REWRITE")
    server.config.write_text(re.sub("(?m)^requirepass .*", "requirepass A", server.config.read_text()))
    restart(server)
    assert valid(server.port) == "A"


@pytest.mark.parametrize("first", ["requirepass A", "# No password."])
@pytest.mark.parametrize("save", ["ACL SAVE", "CONFIG REWRITE"])
def test_a_saved_default_user_does_not_hide_a_later_edit_of_requirepass(launch, tmp_path, first, save):
    (users := tmp_path / "users.acl").write_text("user app on >A\n")
    args = ("--aclfile", str(users)) if save == "ACL SAVE" else ()
    server = launch("starling", *args, config=f"{first}\n", real_defaults=True)
    server.do("AUTH", "A")
    server.run("ACL SETUSER default -flushall", save)
    for password in "BC":
        restart(server)
        text = re.sub("(?m)^requirepass .*", "", server.config.read_text())
        server.config.write_text(f"{text}requirepass {password}\n")
        restart(server)
        assert valid(server.port) == password
    server.run("AUTH C")
    assert server.do("FLUSHALL").startswith(b"-NOPERM")


@pytest.mark.parametrize(
    ("first", "steps", "passwords"),
    [
        ("", "save, edit B, restart, load", "B"),
        ("A", "save, edit B, restart, load", "B"),
        ("A", "save, set B, rewrite, restart, load", "B"),
        ("A", "save, edit B, load", "B"),
        ("A", "save, edit B, line C, load", "C"),
        ("A", "save, edit B, restrict, load", "B"),
        ("A", "line A, restart, edit B", "B"),
        ("A", "line C, restart, edit B", "C"),
        ("A", "set B, save, restart, line", "B"),
        ("A", "save, edit B, setuser C", "C"),
        ("A", "save, set B, add C, load", "BC"),
        ("", "save, set B, add C, load", "BC"),
        ("A", "save, add C, load", "A"),
        ("A", "setuser B, load", "B"),
        ("", "setuser B, load", "B"),
        ("A", "setuser B, edit B, load", "B"),
        ("", "setuser B, edit B, load", "B"),
        ("A", "set B, edit C, load", "C"),
        ("A", "set B, setuser A, load", "A"),
        ("A", "edit B, setuser B, load", "B"),
        ("", "setuser B, edit B, load, load", "B"),
        ("A", "restrict, edit B, load", "B"),
        ("A", "save, edit B, restart, setuser C, load", "C"),
        ("A", "save, setuser B, line C, load", "C"),
    ],
)
def test_the_latest_source_of_the_default_password_wins(launch, tmp_path, first, steps, passwords):
    admin = "user admin on nopass ~* +@all\n"
    (users := tmp_path / "users.acl").write_text(admin)
    config = f'aclfile {users}\nrequirepass "{first}"\n'
    server = launch("starling", config=config, real_defaults=True)
    requests = {"save": "ACL SAVE", "load": "ACL LOAD", "rewrite": "CONFIG REWRITE"}
    requests |= {"set": "CONFIG SET requirepass {}", "setuser": "ACL SETUSER default resetpass >{}"}
    requests |= {"add": "ACL SETUSER default >{}", "restrict": "ACL SETUSER default -flushall"}
    for step, _, password in (each.partition(" ") for each in f"{steps}, restart".split(", ")):
        if step == "restart":
            restart(server)
        elif step == "edit":
            server.config.write_text(f"aclfile {users}\nrequirepass {password}\n")
        elif step == "line":
            users.write_text(admin + f"user default on >{password} ~* &* +@all\n" * bool(password))
        else:
            server.run("AUTH admin any", requests[step].format(password))
        if step == "load" and steps != "save, edit B, load":
            assert valid(server.port) == passwords
    assert valid(server.port) == passwords


def test_a_command_does_not_undo_an_edit_that_is_not_loaded_yet(launch, tmp_path):
    (users := tmp_path / "users.acl").write_text("user app on >A +ping +flushall\n")
    server = launch("starling", "--aclfile", str(users), real_defaults=True)
    users.write_text("user app on >B +ping\n")
    server.run("ACL SETUSER app >C +dbsize")
    assert b"Run ACL LOAD" in server.do("ACL", "SAVE")
    restart(server)
    assert valid(server.port, "app") == "BC"
    assert b"-@all +ping +dbsize\r\n" in server.do("ACL", "LIST")
    server.run("ACL LOAD")
    restart(server)
    assert valid(server.port, "app") == "B"


@pytest.mark.parametrize("text", ["", "\r\n", "# Generated file\n", "\ufeff"])
def test_an_empty_acl_file_is_refused(launch, tmp_path, text):
    (users := tmp_path / "users.acl").write_text("user default on >A +@all\n")
    server = launch("starling", "--aclfile", str(users))
    users.write_text(text)
    server.run("AUTH A")
    assert b"defines no user" in server.do("ACL", "LOAD")
    server.run("ACL SAVE", "ACL LOAD")
    users.write_text(text)
    server.kill()
    server.start(wait=False)
    assert server.process.wait() == 1
    assert "defines no user" in server.log


@pytest.mark.parametrize("is_emptied_first", [True, False])
@pytest.mark.parametrize("last", ["CONFIG SET requirepass C", "CONFIG REWRITE"])
def test_an_emptied_acl_file_is_no_edit(launch, tmp_path, is_emptied_first, last):
    (users := tmp_path / "users.acl").write_text(text := "user gone on >A +ping\nuser app on >A +ping\n")
    server = launch("starling", config=f"aclfile {users}\n", real_defaults=True)
    users.write_text("" if is_emptied_first else text)
    server.run("ACL DELUSER gone", "ACL SETUSER app resetpass >B")
    users.write_text("")
    server.run(last)
    users.write_text(text)
    restart(server)
    assert [valid(server.port, name) for name in ("gone", "app")] == ["", "B"]


def test_a_new_line_wins_although_it_states_the_default(launch):
    server = launch("starling", config="hz 10\n", real_defaults=True)
    server.run("CONFIG SET acl-pubsub-default allchannels")
    for line, value in (("", b"allchannels"), ("acl-pubsub-default resetchannels", b"resetchannels")):
        server.config.write_text(line)
        for _ in range(2):
            restart(server)
            assert value in server.do("CONFIG", "GET", "acl-pubsub-default")


def test_requirepass_applies_if_the_acl_file_has_no_default_user(launch, tmp_path):
    (users := tmp_path / "users.acl").write_text("user app on >A\n")
    server = launch("starling", "--aclfile", str(users), "--requirepass", "B")
    assert valid(server.port) == "B"
    server.run("AUTH B", "ACL LOAD")
    assert valid(server.port) == "B"


def manage(ports, shards):
    """Turns the autopilot on, or off for 0 shards."""

    def sharing():
        return {b"" in call(each, "CLUSTER", "SHARED", "STATUS") for each in ports}

    seeds = " ".join(f"{HOST}:{each}" for each in ports)
    for each in ports:
        call(each, "CONFIG", "SET", "cluster-seeds", seeds, "cluster-shards", shards, "cluster-replicas", 0)
    until("the switch", lambda: sharing() == {bool(shards)})


def test_acl_load_brings_back_no_shared_user_after_the_autopilot_is_turned_off(up, starling, tmp_path):
    (users := tmp_path / "users.acl").write_text("user other on >A\n")
    port = up("--option", f"aclfile={users}")
    manage(ports := range(port, port + 3), 3)
    starling("status", f"{HOST}:{port}", "--wait")
    for name in ("gone", "rotated"):
        call(port, "ACL", "SETUSER", name, "on", ">A", "+ping")
    manage(ports, 0)
    for request in ("DELUSER gone", "SETUSER rotated resetpass >B", "LOAD"):
        call(port, "ACL", *request.split())
    assert [valid(port, name) for name in ("gone", "rotated")] == ["", ""]


def test_a_new_node_gets_what_has_changed_since_the_autopilot_was_turned_off(up, starling, launch):
    port = up()
    where, ports = f"{HOST}:{port}", range(port, port + 3)
    manage(ports, 3)
    starling("status", where, "--wait")
    for name in ("gone", "rotated"):
        starling("acl", "setuser", where, name, "on", ">A", "+ping")
        call(port, "FUNCTION", "LOAD", library(1, name, name))
    manage(ports, 0)
    for each in ports:
        call(each, "FUNCTION", "DELETE", "gone")
        call(each, "FUNCTION", "LOAD", "REPLACE", library(2, "rotated", "rotated"))
    starling("config", "set", where, "requirepass", "A")
    starling("acl", "deluser", where, "gone", "-a", "A")
    starling("acl", "setuser", where, "rotated", "resetpass", ">B", "-a", "A")
    new = launch("starling", "--cluster-enabled", "yes", real_defaults=True)
    starling("add-node", new.address, where, "-a", "A")
    for _ in range(2):
        assert [valid(new.port, name) for name in ("default", "gone", "rotated")] == ["A", "", "B"]
        listed = call(new.port, "FUNCTION", "LIST", "WITHCODE", login=(None, "A"))
        assert [each[-1] for each in listed] == [library(2, "rotated", "rotated")]
        restart(new)
