"""Tests that `starling call` sends a command as it was typed."""

import shlex

import pytest

from starling.tools.admin import subcommands
from starling.tools.cli import main
from starling.tools.lib.client.connection import ServerError
from tests.tools.lib.fake_cluster import FakeClient, FakeCluster


@pytest.fixture
def call(monkeypatch):
    """Returns a function that runs `starling call`, and returns the command and the login that arrived."""
    monkeypatch.delenv("REDISCLI_AUTH", raising=False)

    def run(line, *, needs_password=False):
        logins, sent = [], []

        def connect(address, access, **_):
            if needs_password and not access.login:
                raise ServerError(address, "NOAUTH Authentication required.")
            logins.append(access.login)
            return FakeCluster(1).cluster(1)

        monkeypatch.setattr(subcommands, "Cluster", connect)
        monkeypatch.setattr(FakeClient, "call", lambda _, *args: sent.extend(args))
        assert main(["call", *shlex.split(line)]) == 0
        return sent, *logins

    return run


@pytest.mark.parametrize(
    "command",
    [
        "ACL SETUSER app on +@all -@dangerous -hgetall -append -acl",
        "RPUSH k -1 -inf - '' -h --help --other=1 --tls=1 -a",
        "SET k --",
    ],
)
def test_the_command_arrives_as_typed(call, command):
    assert call(f"h:1 {command}") == (shlex.split(command), ())


@pytest.mark.parametrize(
    "line",
    [
        "--user u -a-pw h:1 GET -k",
        "h:1 --user u GET -a -pw -k",
        "h:1 GET -k --user=u --password -pw --only-primaries",
        "h:1 GET -k --user u -a-pw",
    ],
)
def test_flags_work_in_any_position(call, line):
    assert call(line) == (["GET", "-k"], ("u", "-pw"))


def test_an_attached_password_counts_only_if_one_is_missing(call):
    assert call("h:1 PING -apw", needs_password=True) == (["PING"], ("pw",))
    assert call("h:1 PING -append -a pw", needs_password=True) == (["PING", "-append"], ("pw",))


def test_two_dashes_end_the_flags(call):
    assert call("h:1 RPUSH -- --user -a -- x") == (["RPUSH", "--user", "-a", "--", "x"], ())


def test_flags_before_the_command_are_checked(monkeypatch, starling):
    monkeypatch.delattr(subcommands, "Cluster")
    starling("call", "h:1", "--pasword", "pw", "PING", code=2)
    assert "Usage" in starling("call", "h:1", "-h").out
