"""Tests for passwords that come from files and environment variables."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from hashlib import sha256
from pathlib import Path

import pytest
import redis

from starling.cluster.node.config import file as config_file
from starling.cluster.node.config.secret_sources import load_secrets
from starling.cluster.session.acl.users import Users
from starling.cluster.spec.options import ChangeRefused, OptionError, ServerOptions
from starling.tools.lib.local.ports import free_port
from tests.support.process import Process, Start

OLD, NEW = "o" * 16, "n" * 16
FILES = {"pw": "from file\r\n", "empty": "\n", "lines": "a\nb\n", "bus": f"{OLD}\n{NEW}\n"}


def read(path: str) -> str:
    if path not in FILES:
        raise FileNotFoundError(2, "No such file or directory")
    return FILES[path]


def loaded(text: str, **environment: str) -> tuple[ServerOptions, list[str]]:
    options = ServerOptions()
    config_file.load(options, text, read, lambda _: None)
    return options, load_secrets(options, environment, read)


@pytest.mark.parametrize("name", ["requirepass", "masterauth"])
@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("", "from variable"),
        ('NAME ""', "from variable"),
        ("NAME inline", "inline"),
        ("NAME-file pw", "from file"),
        ("NAME inline\nNAME-file pw", "from file"),
        ("NAME-file missing\nNAME inline", "inline"),
        ('NAME-file pw\nNAME ""', "from file"),
    ],
)
def test_the_last_directive_applies_and_then_the_variable(name: str, text: str, expected: str) -> None:
    options, warnings = loaded(text.replace("NAME", name), **{f"STARLING_{name.upper()}": "from variable"})
    assert options.get([name]) == {name: expected}
    assert len(warnings) == (expected != "from variable")


def test_several_cluster_secrets_can_be_given() -> None:
    assert loaded("cluster-secret-file bus")[0].cluster_secret == (OLD, NEW)
    assert loaded("", STARLING_CLUSTER_SECRET=f"{OLD} {NEW}")[0].cluster_secret == (OLD, NEW)


@pytest.mark.parametrize(
    ("text", "environment", "message"),
    [
        ("requirepass-file empty", {}, "requirepass-file 'empty' is empty"),
        ("requirepass-file missing", {"STARLING_REQUIREPASS": "x"}, "Can't read requirepass-file 'missing'"),
        ("requirepass-file lines", {}, "more than one line"),
        ('requirepass-file ""', {}, "requirepass-file can't be empty"),
        ("cluster-secret-file pw", {}, "cluster-secret-file 'pw': Each cluster-secret needs at least 16"),
        ("", {"STARLING_REQUIREPASS": ""}, "STARLING_REQUIREPASS is empty"),
        ("", {"STARLING_CLUSTER_SECRET": " "}, "STARLING_CLUSTER_SECRET is empty"),
    ],
)
def test_a_source_without_a_usable_secret_is_refused(
    text: str, environment: dict[str, str], message: str
) -> None:
    with pytest.raises((OptionError, config_file.ConfigError), match=message):
        loaded(text, **environment)


def test_config_set_cannot_read_a_file() -> None:
    with pytest.raises(ChangeRefused, match="immutable"):
        ServerOptions().change({"requirepass-file": "pw"})


def test_config_rewrite_saves_a_secret_only_once_config_set_has_changed_it() -> None:
    text = "requirepass stale\nrequirepass-file pw\n"
    options, _ = loaded(text, STARLING_CLUSTER_SECRET=OLD)
    options.change({"cluster-secret": OLD})
    assert config_file.rewritten(text, options) == "requirepass-file pw\n"
    assert OLD not in config_file.rewritten(text, options, include_defaults=True)
    options.change({"requirepass": "new", "cluster-secret": NEW})
    saved = config_file.rewritten(text, options)
    again, _ = loaded(saved, STARLING_CLUSTER_SECRET=OLD)
    assert (again.requirepass, again.cluster_secret, again.requirepass_file) == ("new", (NEW,), "")


@pytest.mark.parametrize(
    ("text", "accepted"),
    [("", b"external"), ("user default on nopass +@all", b"external"), ("user default on >own", b"own")],
)
def test_an_acl_file_cannot_leave_the_default_user_without_the_password(text: str, accepted: bytes) -> None:
    users = Users()
    users.require_password("external", is_external=True)
    users.replace(text, "users.acl")
    assert [each for each in (b"external", b"own") if users.default.accepts_password(each)] == [accepted]


def test_an_acl_file_keeps_the_password_that_has_replaced_an_external_one() -> None:
    users = Users()
    users.require_password("external", is_external=True)
    users.require_password("new")
    users.replace("", "users.acl")
    assert [each for each in (b"external", b"new") if users.default.accepts_password(each)] == [b"new"]


@contextmanager
def running(folder: Path, variable: str, password: str) -> Iterator[redis.Redis]:
    """Runs a node with STARLING_REQUIREPASS, and checks that only `password` is accepted."""
    port = free_port()
    node = Process(
        folder, ["redis.conf", "--port", str(port)], environment={"STARLING_REQUIREPASS": variable}
    )
    try:
        node.wait_for("Ready to accept connections")
        for wrong in {None, "first-password", "second-password"} - {password}:
            client = redis.Redis(port=port, password=wrong, retry=None)
            with pytest.raises(redis.AuthenticationError), client:
                client.ping()
        with redis.Redis(port=port, password=password) as client:
            yield client
    finally:
        node.kill()


@pytest.mark.slow
def test_a_password_can_be_rotated_in_the_environment_or_with_config_set(tmp_path: Path) -> None:
    config = tmp_path / "redis.conf"
    config.write_text("bind 127.0.0.1\nuser default on nopass ~* &* +@all\n")
    with running(tmp_path, "first-password", "first-password") as client:
        client.config_rewrite()
    assert "first-password" not in config.read_text()
    assert sha256(b"first-password").hexdigest() not in config.read_text()
    with running(tmp_path, "second-password", "second-password") as client:
        client.config_set("requirepass", "third")
        client.config_rewrite()
    with running(tmp_path, "second-password", "third") as client:
        assert client.ping()


@pytest.mark.slow
def test_an_empty_password_file_stops_the_start(start: Start, tmp_path: Path) -> None:
    (tmp_path / "password").touch()
    code, output = start("--port", str(free_port()), "--requirepass-file", "password").end()
    assert code == 1
    assert "requirepass-file 'password' is empty" in output


@pytest.mark.slow
def test_a_rewrite_cannot_leave_the_password_to_an_acl_file_that_lacks_it(tmp_path: Path) -> None:
    (tmp_path / "redis.conf").write_text("bind 127.0.0.1\naclfile users.acl\n")
    (tmp_path / "users.acl").write_text("user default on nopass ~* &* +@all")
    with running(tmp_path, "first-password", "first-password") as client:
        client.config_rewrite()
        client.config_set("requirepass", "third")
        with pytest.raises(redis.ResponseError, match="Run ACL SAVE first"):
            client.config_rewrite()
        client.acl_save()
        client.config_rewrite()
    with running(tmp_path, "first-password", "third") as client:
        assert client.ping()
