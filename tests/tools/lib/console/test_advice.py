"""Tests which flags an advised command gets. test_advised_commands.py runs such commands."""

import pytest
import typer

from starling.tools.command_line.application import application
from starling.tools.lib.client.access import access
from starling.tools.lib.console.advice import (
    NO_FLAGS,
    Flags,
    complete_command,
    complete_message,
    one_run,
    use_flags,
    with_own_flags,
)
from starling.tools.lib.console.subcommand_table import CONNECTING
from starling.tools.lib.health.findings import Remedy
from starling.tools.lib.health.nodes import NODE_FAILED
from starling.tools.top.findings import _in_full


@pytest.fixture(autouse=True)
def caller_with_tls(monkeypatch):
    monkeypatch.delenv("REDISCLI_AUTH", raising=False)
    with one_run():
        use_flags(Flags(("--tls",)))
        yield


@pytest.mark.parametrize(
    "completed",
    [
        "starling drain --tls --undo a:1 b:1",
        "starling check --tls a:1",
        "starling acl deluser --tls a:1 -- -name",
        "redis-cli --tls -h a -p 1 ACL LOAD && redis-cli --tls -h b -p 1 ACL LOAD",
        """starling config set --tls a:1 name 'it'"'"'s && redis-cli -p 1' "${SECRET:?}" $'\\x00'""",
        "starling acl setuser --tls a:1 app '&*' -@all",
        "starling check-aof --fix file",
        "starling down --dir folder",
        "systemctl restart starling@7000",
    ],
)
def test_only_commands_that_connect_get_the_flags(completed):
    assert complete_command(completed.replace(" --tls", "")) == completed


def test_a_message_keeps_the_subcommands_that_it_only_names():
    text = "`starling import`, `starling acl list`, `starling scale --replicas`, `starling fix{} a:1`"
    assert complete_message(text.format("")) == text.format(" --tls")


def test_another_server_keeps_its_own_flags():
    line = f"starling backup {with_own_flags('old:1', NO_FLAGS)} DIR && starling restore{{}} TARGET DIR"
    assert complete_command(line.format("")) == line.format(" --tls")


def test_top_and_the_dashboard_show_the_flags():
    finding = NODE_FAILED.found([], "text", Remedy("Do it", "starling fix a:1"))
    assert "starling fix --tls a:1" in _in_full(finding).plain
    assert finding.as_json()["remedies"][0]["command"] == "starling fix --tls a:1"


def test_a_command_finds_the_password_where_the_caller_did(monkeypatch, tmp_path):
    def advised(**options):
        use_flags(access(**options).flags)
        return complete_command("redis-cli -p 1").removesuffix(" -p 1")

    assert advised() == "redis-cli"
    assert advised(password="typed") == "redis-cli --askpass"
    monkeypatch.setenv("REDISCLI_AUTH", "inherited")
    assert advised(user="ann") == "redis-cli --user ann"
    assert advised(user="ann", password="typed") == "redis-cli --user ann --askpass"
    (file := tmp_path / "the password").write_text("rotated\n")
    monkeypatch.setenv("STARLING_AUTH_FILE", str(file))
    assert advised() == f"""REDISCLI_AUTH="$(cat '{file}')" redis-cli"""
    assert complete_command("starling fix a:1") == "starling fix a:1"
    assert advised(user="ann") == "redis-cli --user ann"


def test_redis_cli_is_told_of_a_key_in_the_certificate_file(certificates, tmp_path):
    both = tmp_path / "both.pem"
    both.write_bytes(certificates.node.certificate.read_bytes() + certificates.node.key.read_bytes())
    flags = access(tls=True, cert=both, insecure=True).flags
    assert flags.args == ("--tls", "--insecure", "--cert", str(both), "--key", str(both))


@pytest.mark.slow
def test_the_table_knows_which_subcommands_connect():
    def connects(command):
        nested = getattr(command, "commands", {}).values()
        return any(each.name == "cacert" for each in command.params) or any(map(connects, nested))

    commands = typer.main.get_group(application()).commands
    assert {name for name, each in commands.items() if connects(each)} == CONNECTING
