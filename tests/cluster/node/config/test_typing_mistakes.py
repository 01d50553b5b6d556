"""Tests that typographic quotes, no-break spaces and trailing comments are never silently part of a value."""

from pathlib import Path

import pytest

from starling.cluster.node.clients.ports import StartError
from starling.cluster.node.config import file as config_file
from starling.cluster.node.config.acl_file import load_users
from starling.cluster.node.config.secret_sources import VARIABLES
from starling.cluster.node.config.startup import load_options
from starling.cluster.node.os.files import OsFiles
from starling.cluster.session.acl.users import Users
from starling.cluster.spec.options import ServerOptions
from starling.tools.cli import main

LEFT, RIGHT, SPACE = "\u201c", "\u201d", "\xa0"
QUOTED = f"{LEFT}s3cret{RIGHT}"
SECRET = "s3cret-of-16-characters"
COMMENT = "#rotated-in-january"
HASH = "#" + "a" * 64


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for name in VARIABLES.values():
        monkeypatch.delenv(name, raising=False)


def load(text="", *flags, encoding="utf-8"):
    Path("redis.conf").write_text(f"port 1234\n{text}\n", encoding)
    options, users = ServerOptions(), Users()
    warnings = load_options(options, config_file.read_command_line([*flags]), "redis.conf")
    load_users(users, OsFiles(), options)
    return options, users, warnings


def refusal(*args, **more):
    with pytest.raises((config_file.ConfigError, StartError)) as caught:
        load(*args, **more)
    assert "s3cret" not in str(caught.value)
    return str(caught.value)


@pytest.mark.parametrize("encoding", ["utf-8", "cp1252"])
@pytest.mark.parametrize(
    ("line", "cause"),
    [
        (f"requirepass {QUOTED}", "typographic quote (U+201C)"),
        (f"requirepass {LEFT}my s3cret{RIGHT}", "typographic quote"),
        (f'masterauth "s3cret{RIGHT}', "typographic quote (U+201D)"),
        ("primaryauth \u2018s3cret\u2019", "typographic quote"),
        (f"rename-command FLUSHALL {LEFT}{RIGHT}", "typographic quote"),
        (f"logfile {LEFT}{RIGHT}", "typographic quote"),
        (f"user app on >{QUOTED} ~* &* +@all", "typographic quote"),
        (f"user app on nopass ~{LEFT}app:*{RIGHT} +@all", "typographic quote"),
        (f"requirepass s3cret{SPACE}", "no-break space"),
        (f"requirepass{SPACE}s3cret", "no-break space"),
        (f"{SPACE}requirepass s3cret", "no-break space"),
        (f"cluster-secret {SECRET} {COMMENT}", "comment must be"),
        (f"cluster-secret {SECRET} # don't share", "comment must be"),
        ("requirepass s3cret # for all", "comment must be"),
        ('requirepass "s3cret"#for-all', "comment must be"),
        ("rename-command FLUSHALL #disabled", "comment must be"),
        ("bind 127.0.0.1 #local", "comment must be"),
        ("user app on >s3cret +@all #admin", "comment must be"),
        ("requirepass my s3cret", "wrong number of arguments"),
        ("requirepass=s3cret", "Did you mean 'requirepass VALUE'?"),
        ("requirpass s3cret", "Did you mean 'requirepass'?"),
        ("user app >s3cret on wrong", "Syntax error"),
    ],
)
def test_a_config_line_is_refused_with_its_cause_and_position(line, cause, encoding):
    message = refusal(line, encoding=encoding)
    assert cause in message
    assert "line 2 of redis.conf" in message


def test_an_included_file_is_named():
    Path("a.inc").write_text("hz 10\nhz 20\n")
    Path("b.inc").write_text("requirepass s3cret\u200b\n")
    message = refusal("include *.inc")
    assert "an invisible character (U+200B)" in message
    assert "line 1 of b.inc" in message


@pytest.mark.parametrize(
    ("line", "cause"),
    [
        (f"user app on >{QUOTED} ~* &* +@all", "typographic quote"),
        (f"user {LEFT}app{RIGHT} on >s3cret", "typographic quote"),
        (f"user app on {HASH} (%R~{LEFT}a{RIGHT} +get)", "typographic quote"),
        (f"user app on >s3cret{SPACE}~* +@all", "no-break space"),
        ("user app on >s3cret +@all # admin", "comment must be"),
    ],
)
def test_a_line_of_an_acl_file_is_refused(line, cause):
    Path("users.acl").write_text(f"# {QUOTED}\n{line}\n")
    message = refusal("aclfile users.acl")
    assert cause in message
    assert "users.acl:2" in message


@pytest.mark.parametrize(
    ("flags", "cause"),
    [
        (["--requirepass", QUOTED], "--requirepass on the command line has a typographic quote"),
        (["--requirepass", f"s3cret{SPACE}"], "no-break space"),
        ([f"--requirepass {QUOTED}"], "typographic quote"),
        (["--rename-command", "FLUSHALL", LEFT + RIGHT], "typographic quote"),
        (["--user", "app", "on", f">{QUOTED}"], "typographic quote"),
        (["--cluster-secret", SECRET, COMMENT], "has a comment"),
        (["--cluster-secret", f"{SECRET} {COMMENT}"], "has a comment"),
    ],
)
def test_a_flag_is_refused(flags, cause):
    assert cause in refusal("", *flags)


@pytest.mark.parametrize(
    ("name", "value", "cause"),
    [
        ("requirepass", QUOTED, "a typographic quote"),
        ("masterauth", "s3cret # for replicas", "a trailing comment"),
        ("cluster-secret", f"{LEFT}{SECRET}{RIGHT}", "a typographic quote"),
    ],
)
def test_a_variable_is_refused_and_a_password_file_is_exact(name, value, cause, monkeypatch):
    Path("secret").write_text(value)
    options, _, (warning,) = load(f"{name}-file secret")
    assert options.get([name]) == {name: value}
    assert f"'secret' has {cause}" in warning
    monkeypatch.setenv(VARIABLES[name], value)
    assert f"{VARIABLES[name]} has {cause}" in refusal()


@pytest.mark.parametrize("text", [f"\n{SECRET} {COMMENT}", f"{SECRET}\n# the old one\n{SECRET}"])
def test_a_comment_is_never_a_cluster_secret(text, monkeypatch):
    Path("secret").write_text(text)
    assert "'secret' has a comment on line 2" in refusal("cluster-secret-file secret")
    monkeypatch.setenv("STARLING_CLUSTER_SECRET", text)
    assert "STARLING_CLUSTER_SECRET has a comment" in refusal()


def test_values_in_real_quotes_are_kept_also_by_config_rewrite():
    text = f"""requirepass "{QUOTED}"
        masterauth '{SPACE}a #b'
        cluster-secret {SECRET} "{COMMENT}"
        user app on ">{QUOTED}" "~{QUOTED}" +get"""
    for _ in range(2):
        options, users, _ = load(text)
        assert (options.requirepass, options.masterauth) == (QUOTED, f"{SPACE}a #b")
        assert options.cluster_secret == (SECRET, COMMENT)
        assert users.get(b"app").accepts_password(QUOTED.encode())
        text = config_file.rewritten("", options)
    assert load("", f'--requirepass "{QUOTED}"')[0].requirepass == QUOTED


def test_what_servers_have_saved_still_loads():
    user = f"user {QUOTED} on {HASH} ~{LEFT}a{SPACE}b{RIGHT} resetchannels -@all +get"
    options, users, _ = load(f"requirepass #1\nmasterauth l\u2019\xe9t\xe9#2\n{user}\nuser #3 off")
    assert (options.requirepass, options.masterauth) == ("#1", "l\u2019\xe9t\xe9#2")
    Path("users.acl").write_text("".join(f"user {line}\n" for line in users.saved_lines()))
    assert load("aclfile users.acl")[1].lines() == users.lines()
    assert len(users.lines()) == 3


@pytest.mark.parametrize("line", [f"config set x:1 requirepass {QUOTED}", f"acl setuser x:1 app >{QUOTED}"])
def test_a_subcommand_refuses_before_it_connects(line, capsys):
    assert main(line.replace("x:1", "127.0.0.1:1").split()) == 1
    message = capsys.readouterr().err
    assert "typographic quote" in message
    assert "s3cret" not in message
