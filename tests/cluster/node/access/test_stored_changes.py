"""A node without shared state stores each change of access before it replies."""

import random

import pytest

from starling.cluster.node.clients.ports import StartError
from tests.cluster.node.single import SingleNode

FILE, OK = "dump.rdb.access", b"+OK\r\n"


def send(raw, *requests, wait_ms=50):
    return raw.send("".join(f"{each}\r\n" for each in requests).encode(), wait_ms)


def valid(single, name="app"):
    user = single.node.server.users.get(name.encode())
    return "".join(each for each in "ABCD" if user and user.accepts_password(each.encode()))


def durable(**settings):
    return SingleNode(real_defaults=True, **settings)


@pytest.mark.parametrize("seed", range(5))
@pytest.mark.parametrize("in_transaction", [False, True])
def test_an_acknowledged_change_outlasts_a_power_cut(seed, in_transaction):
    single = durable(user="gone on >A")
    raw = single.connect()
    single.disk.sync_us = 10_000
    for request in ("ACL SETUSER app on >A", "ACL DELUSER gone", "CONFIG SET requirepass B masterauth C"):
        send(raw, *(("MULTI", request, "EXEC") if in_transaction else (request,)), wait_ms=0)
        reply = b""
        while not reply.endswith((b"\r\n:1\r\n", b"*1\r\n+OK\r\n") if in_transaction else b"\r\n"):
            reply += raw.take(1)
    single.world.kill()
    single.disk.cut_power(random.Random(seed))
    single.start()
    assert [valid(single, name) for name in ("app", "gone", "default")] == ["A", "", "B"]
    assert (single.node.options.requirepass, single.node.options.masterauth) == ("B", "C")


@pytest.mark.parametrize(
    ("command", "edit", "passwords"),
    [
        ("SETUSER app resetpass >B", "app on >A", "B"),
        ("SETUSER app resetpass >B", "app on >C", "C"),
        ("SETUSER app resetpass >B", "app on >A >C", "C"),
        ("SETUSER app resetpass >B", "app on >A +get", "B"),
        ("SETUSER app resetpass >B", "app off >A", ""),
        ("SETUSER app resetpass >B", "other on >A", ""),
        ("SETUSER app >B", "app on", "B"),
        ("SETUSER app off", "app on >C", ""),
        ("SETUSER app +get", "app on >C", "C"),
        ("DELUSER app", "app on >A +get", ""),
        ("DELUSER app", "app on >A >C", "C"),
    ],
)
def test_a_later_edit_wins_in_the_part_that_it_changes(command, edit, passwords):
    single = durable(user="app on >A")
    assert send(single.connect(), f"ACL {command}") in (OK, b":1\r\n")
    for _ in range(2):
        single.restart(user=edit)
        assert valid(single) == passwords


def test_a_new_requirepass_ends_a_lockout_for_good():
    single = durable(requirepass="A")
    send(single.connect(), "AUTH A", "CONFIG SET requirepass B")
    for password in "CA":
        single.restart(requirepass=password)
        assert valid(single, "default") == single.node.options.requirepass == password


def test_a_node_without_data_files_forgets_until_it_saves():
    single = SingleNode()
    assert send(single.connect(), "ACL SETUSER app on >A") == OK
    assert not single.disk.contents
    single.restart()
    assert valid(single) == ""
    assert send(single.connect(), "ACL SETUSER app on >A", "SAVE") == OK * 2
    single.restart()
    assert valid(single) == "A"
    assert send(single.connect(), "ACL DELUSER app") == b":1\r\n"
    single.restart()
    assert valid(single) == ""


@pytest.mark.parametrize("command", ["BGSAVE", "CONFIG SET appendonly yes", "SHUTDOWN SAVE"])
def test_earlier_changes_are_stored_with_the_first_data_file(command):
    single = SingleNode()
    send(single.connect(), "CONFIG SET requirepass A", command, wait_ms=1000)
    single.restart(appendonly="yes" if "append" in command else "no")
    assert valid(single, "default") == "A"


@pytest.mark.parametrize("fault", ["full", "hanging-fsync"])
def test_a_failing_disk_is_reported_and_the_change_is_stored_later(fault):
    single = SingleNode(save="3600 1")
    raw, other = single.connect(), single.connect()
    single.disk.fault = fault
    send(raw, "ACL SETUSER app on >A", wait_ms=0)
    assert send(other, "PING") == b"+PONG\r\n"
    assert raw.take(6000).startswith(b"-UNCERTAIN The change is in force, but a restart may undo it")
    assert valid(single) == "A"
    single.disk.fault = None
    raw.take(2000)
    single.restart()
    assert valid(single) == "A"


def test_a_client_that_deletes_its_own_user_gets_the_reply_and_nothing_more():
    single = durable(user="me on >A ~* +@all")
    raw = single.connect()
    assert send(raw, "AUTH me A", "ACL DELUSER me", "SET k v", wait_ms=500) == OK + b":1\r\n"
    assert raw.is_closed and not single.node.server.stored_count()


def test_a_client_that_has_ended_its_input_gets_the_reply():
    raw = durable().connect()
    send(raw, "ACL SETUSER app", "PING", wait_ms=0)
    raw.half_close()
    assert raw.take(500) == OK + b"+PONG\r\n"


def test_the_file_does_not_grow_with_the_number_of_commands():
    single = durable()
    send(
        single.connect(),
        *(f"ACL SETUSER app on resetpass >{each}" for each in [*range(400), "A"]),
        wait_ms=5000,
    )
    assert single.disk.contents[FILE].count(b"\n") <= 102
    single.restart()
    assert valid(single) == "A"


def test_a_torn_last_line_is_skipped_and_a_damaged_one_stops_the_start():
    single = durable()
    send(single.connect(), "ACL SETUSER app on >A", "ACL SETUSER app >B")
    single.disk.contents[FILE] = whole = bytes(single.disk.contents[FILE])[:-5]
    single.restart()
    assert send(single.connect(), "ACL SETUSER app >C") == OK
    single.restart()
    assert valid(single) == "AC"
    single.disk.contents[FILE] = b"x" + whole
    with pytest.raises(StartError, match=r"dump\.rdb\.access: line 1 is damaged"):
        single.restart()


def test_a_standalone_node_keeps_its_password_in_cluster_mode():
    single = durable()
    send(single.connect(), "CONFIG SET requirepass A")
    single.restart(cluster_enabled="yes")
    assert valid(single, "default") == "A"


def test_a_change_is_stored_while_the_data_files_are_turned_off():
    single = durable(user="app on >A")
    requests = 'CONFIG SET appendonly no save ""', "ACL DELUSER app"
    assert send(single.connect(), "SET k v", *requests, wait_ms=500) == OK * 2 + b":1\r\n"
    single.restart()
    assert (single.node.server.stored_count(), valid(single)) == (1, "")
