"""Tests that nodes and subcommands warn about invisible characters in a password, and keep them."""

import pytest

from starling.cluster.node.config.secret_sources import load_secrets
from starling.cluster.spec.options import ServerOptions
from starling.tools.admin.settings_subcommands import _new_password
from starling.tools.lib.client.access import login_of

passwords = pytest.mark.parametrize(
    ("password", "problem"),
    [
        ("hunter2 ", "trailing white space (U+0020)"),
        ("\thunter2", "leading white space (U+0009)"),
        ("hunter2\xa0", "trailing white space (U+00A0)"),
        ("hunter2\udca0", "trailing white space (U+00A0)"),
        ("hunter\u200b2", "an invisible character (U+200B)"),
        ("hunter2\ufe0f", "an invisible character (U+FE0F)"),
        ("hunter2\x1a", "an invisible character (U+001A)"),
        ("hunter 2 \xe9 \udce9", ""),
    ],
)


def check(lines, sources, problem):
    assert [line.partition(",")[0] for line in lines] == [
        f"{one} has {problem}" for one in sources if problem
    ]
    assert not any("hunter" in line.partition(" has ")[2] for line in lines)


@passwords
def test_a_node_names_the_file_or_variable(password, problem):
    options = ServerOptions()
    options.set("requirepass-file", ["pw"])
    warnings = load_secrets(options, {"STARLING_MASTERAUTH": password}, lambda _: f"{password}\r\n")
    assert options.requirepass == options.masterauth == password
    check(sorted(warnings), ["STARLING_MASTERAUTH", "requirepass-file 'pw'"], problem)


@pytest.mark.parametrize(("end", "count"), [(" \n", 0), ("\u200b", 1)])
def test_white_space_only_separates_cluster_secrets(end, count):
    assert len(load_secrets(ServerOptions(), {"STARLING_CLUSTER_SECRET": "s" * 16 + end}, str)) == count


@passwords
def test_a_subcommand_names_each_source_once(password, problem, tmp_path, monkeypatch, capsys):
    files = [tmp_path / "login", tmp_path / "new"]
    for file in files:
        file.write_text(f"{password}\n", "utf-8-sig", "surrogateescape")
    monkeypatch.setenv("STARLING_AUTH_FILE", str(files[0]))
    monkeypatch.setenv("REDISCLI_AUTH", password)
    for _ in range(2):
        assert login_of(None, None)[0] == _new_password(files[1]) == login_of("app", None)[1] == password
    sources = [f"[WARNING] {each}" for each in (*files, "REDISCLI_AUTH")]
    check(capsys.readouterr().err.splitlines(), sources, problem)
