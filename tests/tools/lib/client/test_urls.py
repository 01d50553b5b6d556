"""Tests for URLs in place of HOST:PORT, and for the messages about passwords."""

from __future__ import annotations

import inspect
from pathlib import Path

import pytest

from starling.tools.cli import main
from starling.tools.lib.client.access import ADDRESS_PARAMETERS, access, with_access
from starling.tools.lib.client.connection import show
from starling.tools.lib.client.urls import Url, parse_url
from starling.tools.lib.local.ports import free_port
from starling.tools.lib.nodes.topology import parse_nodes
from starling.tools.reference.pages import subcommands


@pytest.fixture(autouse=True)
def no_password(monkeypatch):
    monkeypatch.delenv("REDISCLI_AUTH", raising=False)


@pytest.mark.parametrize(
    ("text", "address", "options"),
    [
        ("redis://a", "a:6379", {}),
        ("REDIS://a:7000/0", "a:7000", {}),
        ("rediss://[::1]/", "[::1]:6379", {"tls": True}),
        ("redis://[fe80::1%25eth0]:1", "[fe80::1%eth0]:1", {}),
        ("redis://:p%40%2F%ff+@a", "a:6379", {"password": "p@/\udcff+"}),
        ("valkey://a%3An:p:@w@a:1", "a:1", {"user": "a:n", "password": "p:@w"}),
        (
            "rediss://a?ssl_ca_certs=/a%20b&ssl_cert_reqs=none",
            "a:6379",
            {"tls": True, "cacert": Path("/a b"), "insecure": True},
        ),
    ],
)
def test_the_parts_of_a_url(text, address, options):
    assert parse_url(text) == Url(address, options)


def received(**given):
    """Returns the arguments and the login that a subcommand gets."""
    found = {}
    options = dict.fromkeys(inspect.signature(access).parameters)
    with_access(lambda **arguments: found.update(arguments))(**options | given)
    return found, found.pop("access").login


def test_urls_are_replaced_in_lists_but_not_in_other_arguments():
    url, command = "redis://:a,b=c@h:1", ["SET", "k", "redis://:other@h"]
    assert received(
        nodes=[url, "h:2"], source=f"redis://h,{url},abcd", weight=[f"{url}=2"], command=command
    ) == (
        {"nodes": ["h:1", "h:2"], "source": "h:6379,h:1,abcd", "weight": ["h:1=2"], "command": command},
        ("a,b=c",),
    )


def test_options_precede_the_url_which_precedes_the_environment(monkeypatch):
    assert received(where="redis://only@h")[1] == ("only",)
    assert received(where="redis://ann:url@h", password="option")[1] == ("ann", "option")
    monkeypatch.setenv("REDISCLI_AUTH", "variable")
    assert received(where="redis://:url@h")[1] == ("url",)
    assert received(where="redis://ann@h")[1] == ("ann", "variable")


def test_every_parameter_for_an_address_takes_a_url():
    for name, command in subcommands().items():
        for each in command.params:
            if "HOST:PORT" in f"{each.metavar} {each.help}" and not getattr(each, "is_flag", False):
                # An import's source has its own credentials, and is given --replicate-from as it is.
                assert each.name in (*ADDRESS_PARAMETERS, "origin", "replicate_from"), name
                assert any(other.name == "password" for other in command.params), name


@pytest.mark.parametrize(
    "line",
    [
        "check redis://:hunter2@{}x",
        "check redis://:hunter2",
        "check redis://ann:1/hunter2@{}",
        "check redis://ann:1?hunter2@{}",
        "check redis://ann:1#hunter2@{}",
        "check redis://:hunter2@[::1",
        "check redis://:hunter2@{}/3",
        "check http://:hunter2@{}",
        "check :hunter2@{}",
        "check redis://:hunter2@{}",
        "check {0} redis://:hunter2@{0}",
        "redis://:hunter2@{}",
        "dashboard --port redis://:hunter2@{}",
        "create redis://:hunter2@{0} redis://:other@{0}",
        "rebalance {0} --weight redis://:hunter2@{0}",
        "restore {0} redis://:hunter2@{0}",
    ],
)
@pytest.mark.slow
def test_no_error_shows_the_password(line, capsys):
    assert main(line.format(f"127.0.0.1:{free_port()}").split()) in (1, 2)
    out, err = capsys.readouterr()
    assert err
    assert "hunter2" not in out + err


def test_a_range_of_slots_is_told_that_a_count_is_expected(starling):
    for slots in ("0-99", "0", "16385"):
        text = starling("reshard", "127.0.0.1:1", "--to", "abcd", "--slots", slots, code=2).err
        assert "a count of slots from 1 to 16384 is expected" in text


@pytest.mark.e2e
@pytest.mark.xdist_group("testing")
@pytest.mark.starling(password="p@ss/w", tls=True, replicas=0)
def test_a_real_cluster_is_reached_by_url_and_a_missing_password_is_named(
    fresh_starling_cluster, capsys, tmp_path
):
    cluster = fresh_starling_cluster
    tls, first, one = cluster.tls, cluster.nodes[0], cluster.url
    second = parse_nodes(first.admin.text("CLUSTER", "NODES"), first.admin.address)[1]
    other = one.replace(f"{first.host}:{first.port}", show(second.address))
    for line in (
        f"status {one}",
        f"reshard {one} --from {one} --to {other} --slots 1 -y",
        f"rebalance {one} --weight {other}=2 --dry-run",
        f"backup {one} {tmp_path}/backup",
    ):
        assert main(line.split()) == 0
    assert "p%40ss" not in capsys.readouterr().out
    plain = f"{first.host}:{first.port} --tls --cacert {tls.ca_file}"
    for name in ("status", "status --wait", "check", "hot", "events", "pause", "failover"):
        assert main(f"{name} {plain}".split()) == 1
        assert "--password" in capsys.readouterr().err, name
    assert main(f"check {plain} -a wrong".split()) == 1
    assert "--password" in capsys.readouterr().err
