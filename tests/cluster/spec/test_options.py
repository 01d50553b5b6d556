from __future__ import annotations

import pytest

from starling.cluster.spec.option_kinds import Lines, OptionError, Text
from starling.cluster.spec.options import BY_NAME, DIRECTIVES, ChangeRefused, ServerOptions, UnknownOption
from tests.support.oracle import Oracle

OWN_CHOICE = b", failover"
"""The value that Starling, like Valkey, adds to shutdown-on-sigterm and shutdown-on-sigint."""

OTHER_DEFAULT = {"repl-diskless-sync-delay", "appendonly", "appendfsync"}
GIVEN_TO_THE_ORACLE = {"port", "bind", "dir", "save", "enable-debug-command", "pidfile", "daemonize"}


@pytest.mark.parity
def test_names_and_defaults_are_those_of_redis(oracle: Oracle) -> None:
    hidden = [name for name, option in BY_NAME.items() if option.hidden]
    frames = oracle.call("CONFIG", "GET", "*", *hidden).children
    theirs = {
        name.text.decode(): value.text.decode() for name, value in zip(frames[::2], frames[1::2], strict=True)
    }
    ours = ServerOptions().get(BY_NAME)
    assert set(theirs) <= set(ours)
    unequal = {name for name in theirs if ours[name] != theirs[name]}
    assert unequal <= GIVEN_TO_THE_ORACLE | OTHER_DEFAULT


@pytest.mark.parity
@pytest.mark.parametrize(
    "value", ["x y", "99999999999999999999999", "-5000000000", "maybe", "save nosave now"]
)
def test_config_set_errors_match_redis(oracle: Oracle, value: str) -> None:
    unsigned = {"maxmemory-clients", "maxmemory", "cluster-link-sendbuf-limit"}
    for name, option in BY_NAME.items():
        if name in unsigned | {"bind", "port", "tls-port"} or isinstance(option, Text | Lines):
            continue
        if not oracle.call("CONFIG", "GET", name).children:
            continue  # test_newer_directives.py compares the names.
        theirs = oracle.call("CONFIG", "SET", name, value).text
        try:
            ServerOptions().change({name: value})
            ours = b"OK"
        except ChangeRefused as refusal:
            ours = f"ERR CONFIG SET failed (possibly related to argument '{name}') - {refusal}".encode()
        ours = ours.replace(b"tmdnoca'", b"tmdn'")  # Redis 8 added the event classes o, c and a.
        ours = ours.replace(b" volatile-lrm,", b"").replace(b" allkeys-lrm,", b"")  # These came in Redis 8.6.
        assert ours.removesuffix(OWN_CHOICE) == theirs, name


def test_an_option_is_a_typed_attribute() -> None:
    options = ServerOptions()
    assert options.port + 1 == 6380
    options.port = 7000
    assert (options.port, ServerOptions().port) == (7000, 6379)


def test_save_and_buffer_limit_lines_accumulate() -> None:
    options = ServerOptions()
    options.set("save", ["900", "1"])
    options.set("SAVE", ["60", "10", "30", "5"])
    assert (60, 10) in options.save
    assert options.get(["save"]) == {"save": "900 1 60 10 30 5"}
    options.set("save", [""])
    assert options.get(["save"]) == {"save": ""}
    options.set("client-output-buffer-limit", ["replica", "1mb", "0", "5"])
    assert options.client_output_buffer_limit["slave"] == (1 << 20, 0, 5)
    assert options.client_output_buffer_limit["pubsub"].hard_bytes == 32 << 20


@pytest.mark.parametrize(
    ("name", "values", "reason"),
    [
        ("no-such", ["1"], "Bad directive or wrong number of arguments"),
        ("port", ["70000"], "argument must be between 0 and 65535 inclusive"),
        ("port", ["1", "2"], "wrong number of arguments"),
        ("unixsocketperm", ["9"], "argument couldn't be parsed as an octal number"),
        ("appendfilename", ["a/b"], "appendfilename can't be a path, just a filename"),
        ("appenddirname", ["a\\b"], "appenddirname can't be a path, just a dirname"),
        ("replicaof", ["host", "x"], "Invalid master port"),
        ("rename-command", ["GET"], "Bad directive or wrong number of arguments"),
        ("save", ["1"], "Invalid save parameters"),
        ("cluster-secret", ["a" * 16, "b" * 15], "Each cluster-secret needs at least 16 characters"),
        ("cluster-secret", ["a" * 16] * 9, "At most 8 cluster-secrets"),
    ],
)
def test_invalid_lines_get_the_redis_error(name: str, values: list[str], reason: str) -> None:
    options = ServerOptions()
    with pytest.raises(OptionError, match=reason) as caught:
        options.set(name, values)
    assert isinstance(caught.value, UnknownOption) == (name == "no-such")
    assert vars(options)["given"] == set()


def test_change_is_all_or_nothing() -> None:
    options = ServerOptions()
    with pytest.raises(ChangeRefused) as caught:
        options.change({"maxmemory": "1gb", "hz": "x"})
    assert (caught.value.name, options.maxmemory) == ("hz", 0)
    assert options.change({"maxmemory": "1gb", "slave-priority": "7"}) == ["maxmemory", "replica-priority"]
    assert (options.maxmemory, options.replica_priority) == (1 << 30, 7)
    assert options.change({"maxmemory": "1024mb", "hz": "11"}) == ["hz"]


def test_setting_the_same_file_path_counts_as_a_change() -> None:
    options = ServerOptions()
    settings = {"tls-cert-file": "node.crt", "maxclients": "7"}
    assert options.change(settings) == ["tls-cert-file", "maxclients"]
    assert options.change(settings) == ["tls-cert-file"]


def test_immutable_and_protected_directives_are_refused() -> None:
    options = ServerOptions()
    with pytest.raises(ChangeRefused, match="can't set immutable config"):
        options.change({"cluster-enabled": "yes"})
    with pytest.raises(ChangeRefused, match="can't set protected config"):
        options.change({"dir": "/tmp"})
    options.set("enable-protected-configs", ["yes"])
    assert options.change({"dir": "/tmp"}) == ["dir"]


def test_rendered_lines_read_back_to_the_same_values() -> None:
    options = ServerOptions()
    options.change(
        {
            "save": "60 10 30 5",
            "maxmemory": "100mb",
            "requirepass": 'a "b" \\c',
            "notify-keyspace-events": "KEA",
            "client-output-buffer-limit": "normal 1kb 2 3",
            "shutdown-on-sigterm": "now force",
        }
    )
    lines = dict(options.render())
    assert lines["maxmemory"] == ["maxmemory 104857600"]
    assert lines["requirepass"] == ['requirepass "a \\"b\\" \\\\c"']
    assert lines["save"] == ["save 60 10", "save 30 5"]
    assert lines["hz"] == []
    again = ServerOptions()
    for name, rows in lines.items():
        if name != "requirepass":
            for row in rows:
                again.set(name, row.split(" ")[1:])
    again.requirepass = options.requirepass
    assert {n: options.value(o) for n, o in DIRECTIVES.items()} == {
        n: again.value(o) for n, o in DIRECTIVES.items()
    }


def test_events_come_in_canonical_order() -> None:
    options = ServerOptions()
    for given, kept in [("KEA", "AKE"), ("$lE", "$lE"), ("El$", "$lE"), ("g$lshzxetdaK", "AK")]:
        options.change({"notify-keyspace-events": given})
        assert options.notify_keyspace_events == kept
    options.change({"notify-keyspace-events": "Kal"})
    assert options.notify_keyspace_events == "laK"


@pytest.mark.parametrize("word", ["my host", "a" * 256, "caf\xe9", "a\nb"])
def test_invalid_announced_addresses_are_refused(word: str) -> None:
    for name in ("cluster-announce-ip", "cluster-announce-hostname"):
        with pytest.raises(ChangeRefused):
            ServerOptions().change({name: word})
    ServerOptions().change({"cluster-announce-ip": "fe80::1%eth0", "cluster-announce-hostname": "a.b-c"})
