from __future__ import annotations

import json
import subprocess
import sys
from contextlib import closing
from itertools import chain
from pathlib import Path

import pytest

from starling.tools.cli import main
from starling.tools.lib.client.connection import Access, Client
from starling.tools.lib.errors import AdminError
from starling.tools.lib.local import ports
from starling.tools.lib.local.cluster import LocalCluster
from starling.tools.lib.local.layout import Layout, write_layout
from starling.tools.lib.local.ports import free_port
from starling.tools.lib.local.processes import environment
from starling.tools.lib.local.tls import TlsFiles, tls_files
from tests.support.waiting import until
from tests.tools.up.local_nodes import QUICK, call

# Without a fork server, detached nodes are subprocesses that outlive their Popen object.
pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore:subprocess .* is still running")]

NEW_OPTIONS = {"cluster-fast-failover": "yes", "activedefrag": "yes"}


def save_layout(folder: Path, **fields: object) -> None:
    kept = {"port": 7100, "primaries": 3, "replicas": 0, "options": {"save": ""}} | fields
    (folder / "cluster.json").write_text(json.dumps(kept))


def test_default_layout(tmp_path: Path, layouts: list[Layout], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ports, "require_free", lambda _: None)
    main(["up", "--detach", "--dir", str(tmp_path)])
    assert layouts == [Layout(7000, 3, 1, NEW_OPTIONS)]


def test_options_set_the_layout(tmp_path: Path, layouts: list[Layout]) -> None:
    args = ["--primaries", "4", "--replicas", "0", "--port", "7100", "--option", "cluster-node-timeout=1000"]
    main(["up", "--detach", "--dir", str(tmp_path), *args])
    assert layouts == [Layout(7100, 4, 0, NEW_OPTIONS | {"cluster-node-timeout": "1000"})]


def test_a_cache_opts_out_of_durability_unless_an_option_says_otherwise(
    tmp_path: Path, layouts: list[Layout]
) -> None:
    main(["up", "--dir", str(tmp_path), "--port", "7100", "--cache", "--option", "appendonly=yes"])
    chosen = {"cluster-write-acks": "0", "appendonly": "yes", "appendfsync": "everysec"}
    assert layouts == [Layout(7100, 3, 1, NEW_OPTIONS | chosen)]


def test_a_new_cluster_can_decline_fast_failover(tmp_path: Path, layouts: list[Layout]) -> None:
    main(["up", "--dir", str(tmp_path), "--port", "7100", "--option", "cluster-fast-failover=no"])
    assert layouts == [Layout(7100, 3, 1, NEW_OPTIONS | {"cluster-fast-failover": "no"})]


def test_a_folder_keeps_its_layout(tmp_path: Path, layouts: list[Layout]) -> None:
    save_layout(tmp_path)
    main(["up", "--detach", "--dir", str(tmp_path), "--option", "appendonly=yes"])
    assert layouts == [Layout(7100, 3, 0, {"save": "", "appendonly": "yes"})]


@pytest.mark.parametrize("args", [["--port", "7000"], ["--tls"]])
def test_options_that_contradict_the_saved_layout_are_rejected(
    tmp_path: Path, layouts: list[Layout], args: list[str], starling
) -> None:
    save_layout(tmp_path)
    assert "use another --dir" in starling("up", "--detach", "--dir", tmp_path, *args, code=1).err
    assert layouts == []


@pytest.mark.parametrize(
    "args", [["--port", "0"], ["--port", "55534"], ["--primaries", "9" * 12], ["--replicas", "9" * 12]]
)
def test_layout_that_exceeds_the_port_range_is_rejected(
    tmp_path: Path, layouts: list[Layout], args: list[str]
) -> None:
    assert main(["up", "--detach", "--dir", str(tmp_path), *args]) != 0
    assert layouts == []


def test_cluster_shards_sets_the_size_of_a_new_cluster(
    tmp_path: Path, layouts: list[Layout], capsys: pytest.CaptureFixture[str]
) -> None:
    up = ["up", "--dir", str(tmp_path), "--port", "7100", "--option"]
    main([*up, "cluster-shards=4", "--replicas", "2"])
    for args in (
        ["cluster-shards=4", "--primaries", "5"],
        ["cluster-shards=x"],
        ["cluster-shards=1", "--replicas", "1"],
    ):
        main([*up, *args])
    assert layouts == [Layout(7100, 4, 2, NEW_OPTIONS | {"cluster-shards": "4", "cluster-replicas": "2"})]
    assert "--primaries 5 contradicts cluster-shards=4" in capsys.readouterr().err


def test_one_new_shape_directive_keeps_the_other_number_of_a_resized_cluster(
    tmp_path: Path, layouts: list[Layout]
) -> None:
    write_layout(tmp_path, Layout(7100, 5, 1, {"cluster-shards": "3", "cluster-replicas": "1"}))
    main(["up", "--detach", "--dir", str(tmp_path), "--option", "cluster-replicas=2"])
    assert [each.options for each in layouts] == [{"cluster-shards": "5", "cluster-replicas": "2"}]


@pytest.mark.parametrize("option", ["x", "=1"])
def test_option_without_a_name_or_value_is_rejected(
    tmp_path: Path, layouts: list[Layout], option: str, starling
) -> None:
    assert "is not NAME=VALUE" in starling("up", "--dir", tmp_path, "--option", option, code=1).err


@pytest.mark.parametrize(
    "option", ["port=7100", "port=0", "tls-port=7100", "dir=..", "daemonize=yes", "Cluster-Enabled=no"]
)
def test_option_that_would_hide_the_nodes_is_rejected(
    tmp_path: Path, layouts: list[Layout], option: str, starling
) -> None:
    text = starling("up", "--dir", tmp_path, "--port", "7100", "--option", option, code=1).err
    assert "so --option cannot: use" in text
    assert layouts == []


@pytest.mark.parametrize(("bind", "starts"), [("127.0.0.2 -::1", 0), ("127.0.0.2 127.0.0.1", 1), ("*", 1)])
def test_bind_must_cover_the_address_that_up_uses(
    tmp_path: Path, layouts: list[Layout], bind: str, starts: int
) -> None:
    main(["up", "--dir", str(tmp_path / "c"), "--port", "7100", "--option", f"bind={bind}"])
    assert len(layouts) == starts
    assert not (tmp_path / "c").exists()


def test_second_up_is_refused_while_the_first_starts_the_cluster(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    args, codes = ["up", "--dir", str(tmp_path), "--port", "7100"], []

    def up(_: LocalCluster) -> None:
        codes.append(main(args))
        raise AdminError("enough")

    monkeypatch.setattr(LocalCluster, "up", up)
    main(args)
    main(args)
    assert codes == [1, 1]
    assert capsys.readouterr().err.count("another `starling up` is starting the cluster") == 2


def test_input_files_are_found_in_the_current_directory(
    tmp_path: Path, layouts: list[Layout], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    (tmp_path / "c/7100").mkdir(parents=True)
    save_layout(tmp_path / "c", options={"requirepass": "old", "masterauth": "old"})
    for name in ("pw", "users.acl", "c/7100/users.acl"):
        (tmp_path / name).touch()
    main(["up", "--dir", "c", "--option", "requirepass-file=pw", "--option", "aclfile=users.acl"])
    file = str(tmp_path / "pw")
    assert layouts[0].options == {"requirepass-file": file, "masterauth-file": file, "aclfile": "users.acl"}


def test_password_variable_is_never_ignored_silently(
    tmp_path: Path, layouts: list[Layout], monkeypatch: pytest.MonkeyPatch, starling
) -> None:
    up = ["up", "--dir", str(tmp_path), "--port", "7100"]
    monkeypatch.setenv("STARLING_REQUIREPASS", "")
    assert "STARLING_REQUIREPASS is empty" in starling(*up, code=1).err
    monkeypatch.setenv("STARLING_REQUIREPASS", "new")
    save_layout(tmp_path)
    assert "STARLING_REQUIREPASS is ignored" in starling(*up, code=1).out
    assert layouts == [Layout(7100, 3, 0, {"save": ""})]


def test_password_file_in_a_config_file_overrides_the_saved_password(tmp_path: Path) -> None:
    layout = Layout(7100, 3, 0, {"requirepass": "old"})
    node_dir = layout.node_dirs(tmp_path)[0]
    node_dir.add_config("requirepass-file ../pw")
    (tmp_path / "pw").write_text("new one\r\n", encoding="utf-16")
    assert node_dir.overrides("requirepass")
    assert LocalCluster(tmp_path, layout).access == Access(("new one",))


def test_down_without_running_nodes(tmp_path: Path, starling) -> None:
    assert "there is no cluster" in starling("down", "--dir", tmp_path, code=1).err
    save_layout(tmp_path)
    assert starling("down", "--dir", tmp_path).out == "0 nodes stopped\n"


def test_secret_option_generates_a_new_secret_each_time(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    found: list[str] = []

    def up(self: LocalCluster) -> None:
        found.append(self.secret)
        raise AdminError("enough")

    monkeypatch.setattr(LocalCluster, "up", up)
    for options in (["--secret"], ["--secret"], []):
        main(["up", "--detach", "--dir", str(tmp_path), "--port", "7100", *options])
    assert [len(secret) for secret in found] == [64, 64, 0]
    assert found[0] != found[1]


def test_terminated_start_leaves_no_nodes(tmp_path: Path) -> None:
    layout = Layout(free_port(6), 3, 1, {})
    node_dirs = layout.node_dirs(tmp_path.resolve())
    args = ["up", "--detach", "--dir", str(tmp_path), "--port", str(layout.port)]
    command = [sys.executable, "-m", "starling.tools.cli", *args]
    with subprocess.Popen(command, env=environment()) as process:
        until("a node", lambda: any(node_dir.pid() for node_dir in node_dirs))
        process.terminate()
    assert [node_dir.pid() for node_dir in node_dirs] == [None] * 6


def test_cluster_with_the_default_user_disabled_restarts_with_another_user(tmp_path: Path, run) -> None:
    folder, port = tmp_path / "c", free_port(6)
    up = ("up", "--detach", "--dir", folder)
    run(*up, *QUICK, "--port", port, "--option", "requirepass=p")
    for each in range(port, port + 6):
        with closing(Client(("127.0.0.1", each), Access(("p",)))) as client:
            client.call("ACL", "SETUSER", "admin", "on", ">q", "~*", "&*", "+@all")
            client.call("ACL", "SETUSER", "default", "off")
            client.call("CONFIG", "REWRITE")
    run("down", "--dir", folder)
    run(*up, "--option", "masteruser=admin", "--option", "masterauth=q", "--user", "admin", "--password", "q")


def test_rewritten_config_persists_until_an_option_overrides_it(tmp_path: Path, run) -> None:
    folder, port = tmp_path / "c", free_port(3)

    def settings_after_up(*options: object) -> list[str]:
        run("up", "--detach", "--dir", folder, *options)
        return [call(port, "CONFIG", "GET", name)[1].decode() for name in ("cluster-node-timeout", "save")]

    assert settings_after_up("--port", port, "--replicas", 0, "--option", "save=60 1") == ["5000", "60 1"]
    # 15000 is Redis's default, so CONFIG REWRITE writes no line for it.
    call(port, "CONFIG", "SET", "cluster-node-timeout", 15000, "save", "70 2")
    call(port, "CONFIG", "REWRITE")
    for options, timeout in (
        ([], "15000"),
        (["--option", "cluster-node-timeout=7000"], "7000"),
        ([], "7000"),
    ):
        run("down", "--dir", folder)
        assert settings_after_up(*options) == [timeout, "70 2"]


def test_a_new_cluster_gets_the_password_that_is_given(tmp_path: Path, layouts: list[Layout]) -> None:
    main(["up", "--detach", "--dir", str(tmp_path), "--port", "7100", "--password", "p"])
    assert layouts[0].options == NEW_OPTIONS | {"requirepass": "p", "masterauth": "p"}


def test_replaced_certificates_and_passwords_survive_a_restart(tmp_path: Path, certificates, run) -> None:
    folder, port = tmp_path / "c", free_port(3)
    run("up", "--detach", "--dir", folder, "--port", port, "--replicas", 0, "--tls", "-a", "old")
    old = Access(("old",), tls_files(folder).context())
    files = TlsFiles(certificates.ca_file, certificates.node.certificate, certificates.node.key)
    for each in range(port, port + 3):
        with closing(Client(("127.0.0.1", each), old)) as client:
            client.call("CONFIG", "SET", "requirepass", "new", *chain(*certificates.options().items()))
            client.call("CONFIG", "REWRITE")
    run("down", "--dir", folder)
    run("up", "--detach", "--dir", folder)
    assert call(port, "PING", access=Access(("new",), files.context())) == b"PONG"
