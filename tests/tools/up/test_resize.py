"""Grows and shrinks real clusters with `starling up`."""

from __future__ import annotations

import json
import shutil
import socket
from contextlib import closing, contextmanager
from dataclasses import replace
from unittest.mock import Mock

import pytest
from redis.cluster import RedisCluster

from starling.tools.lib.client.connection import Access, Client
from starling.tools.lib.errors import AdminError
from starling.tools.lib.health.autopilot_status import read_status
from starling.tools.lib.local.cluster import HOST, LocalCluster
from starling.tools.lib.local.layout import read_layout, write_layout
from starling.tools.lib.local.node_dir import NodeDir, running_nodes
from starling.tools.lib.local.ports import free_port
from starling.tools.lib.local.processes import stop
from starling.tools.lib.local.tls import tls_files
from starling.tools.lib.members import form
from starling.tools.lib.nodes.topology import view
from starling.tools.up import resize
from tests.support.connecting import for_redis_py
from tests.tools.up.local_nodes import QUICK, call, kill

pytestmark = [pytest.mark.e2e, pytest.mark.filterwarnings("ignore:subprocess .* is still running")]

DATA = {f"key:{number}".encode(): b"%d" % number for number in range(300)}
LIBRARY = "#!lua name=kept\nredis.register_function('one', function() return 1 end)"


def write(port, **options):
    with RedisCluster(host=HOST, port=port, **options) as client:
        client.mset_nonatomic(DATA)


def assert_size(port, primaries, replicas, access=None, spares=0, **options):
    """Asserts that the cluster has this size, even shards and all of DATA."""
    with closing(Client((HOST, port), access or Access())) as client:
        members = view(client)
    owners = [one for one in members if one.slots]
    assert [sum(one.primary_id == owner.id for one in members) for owner in owners] == [replicas] * primaries
    assert len(members) == primaries * (replicas + 1) + spares
    assert all(abs(len(one.slots) * primaries / 16384 - 1) < 0.1 for one in owners)
    with RedisCluster(host=HOST, port=port, **options) as client:
        assert client.mget_nonatomic(list(DATA)) == list(DATA.values())


def ports_in(folder):
    return sorted(int(path.name) for path in folder.iterdir() if path.name.isdecimal())


def test_a_protected_cluster_grows_while_it_runs_and_shrinks_after_a_stop(tmp_path, run):
    folder, port = tmp_path / "c", free_port(11)
    up = ("up", "--detach", "--dir", folder, "--option", "cluster-write-acks=1", *QUICK)
    run(*up, "--port", port, "--tls", "--secret", "-a", "pw", "--option", "cluster-node-timeout=2000")
    access = Access(("pw",), tls_files(folder).context())
    options = {"password": "pw", **for_redis_py(tls_files(folder))}
    write(port, **options)
    call(port, "CONFIG", "SET", "maxmemory", "1gb", "cluster-announce-tls-port", port, access=access)
    call(port, "CONFIG", "REWRITE", access=access)
    assert "run `starling down` first" in run(*up, "--primaries", 5, "--option", "hz=20", code=1)
    assert "the primaries would reject writes" in run(*up, "--replicas", 0, code=1)

    with socket.create_server((HOST, port + 7)):
        assert "cluster_state:ok, 10 nodes" in run(*up, "--primaries", 5)
    assert_size(port, 5, 1, access, **options)
    assert ports_in(folder) == [each for each in range(port, port + 11) if each != port + 7]
    assert call(port + 10, "CONFIG", "GET", "maxmemory", access=access)[1] == b"%d" % 2**30
    assert call(port + 10, "CONFIG", "GET", "cluster-fast-failover", access=access)[1] == b"yes"
    assert "is already running" in run(*up, "--primaries", 5, code=1)

    assert run("down", "--dir", folder) == "10 nodes stopped\n"
    printed = run(*up, "--primaries", 3)
    assert "cluster_state:ok, 6 nodes" in printed
    assert printed.count("WARNING") == 2
    assert "[WARNING] maxmemory differs" in printed
    assert "[WARNING] cluster-write-acks needs every replica" in printed
    assert_size(port, 3, 1, access, **options)
    assert ports_in(folder) == list(range(port, port + 6))


def interrupt_after(monkeypatch, owner, name):
    """Makes a function raise KeyboardInterrupt once, after it has done its work."""
    original = getattr(owner, name)

    def interrupted(*args, **options):
        monkeypatch.setattr(owner, name, original)
        original(*args, **options)
        raise KeyboardInterrupt

    monkeypatch.setattr(owner, name, interrupted)


@contextmanager
def primary_gone(folder, replica_port):
    """Stops a replica's primary without a failover, and hides its directory during the block."""
    port = call(replica_port, "ROLE")[2]
    call(replica_port, "CONFIG", "SET", "cluster-replica-no-failover", "yes")
    stop([NodeDir(folder / str(port), port)])
    hidden = (folder / str(port)).rename(folder.parent / "hidden")
    yield
    hidden.rename(folder / str(port))


def test_an_interrupted_resize_is_finished_by_the_same_command(tmp_path, run, monkeypatch):
    folder, port = tmp_path / "c", free_port(8)
    up = ("up", "--detach", "--dir", folder)
    run(*up, "--port", port, "--replicas", 0, *QUICK)
    write(port)
    for each in range(port, port + 3):
        call(each, "FUNCTION", "LOAD", LIBRARY)
    for config in folder.glob("*/redis.conf"):
        config.unlink()  # Earlier releases wrote none.
    grow = (*up, "--primaries", 4, "--replicas", 1)
    interrupt_after(monkeypatch, LocalCluster, "start")
    advice = f"`starling up --detach --dir {folder} --primaries 4 --replicas 1` finishes it"
    assert advice in run(*grow, code=130)
    run("down", "--dir", folder)
    assert advice in run(*up)
    assert_size(port, 3, 0)

    monkeypatch.setattr(resize, "balance", lambda *args, whole=resize.balance: whole(*args)[:100])
    monkeypatch.setattr(resize, "common_dialect", lambda *_: None)  # As if it were disabled.
    for stage in ((form, "meet_unknown"), (resize.Resize, "_attach_replicas"), (resize, "_copy_functions")):
        interrupt_after(monkeypatch, *stage)
        run(*grow, code=130)
    assert call(port + 3, "FUNCTION", "LIST") == call(port, "FUNCTION", "LIST") != []
    interrupt_after(monkeypatch, resize, "run_moves")
    run(*grow, code=130)
    monkeypatch.undo()
    run(*grow)
    assert_size(port, 4, 1)

    write_layout(folder, replace(read_layout(folder), primaries=3))  # As if a shard had been added by hand.
    shrink = (*up, "--replicas", 0)
    with monkeypatch.context() as patch:
        patch.setattr(resize, "del_node", Mock(side_effect=KeyboardInterrupt))
        run(*shrink, code=130)
    state = resize.read_resize_state(folder)
    assert state.primaries == 4
    with primary_gone(folder, *state.leaving):
        assert "does not answer" in run(*shrink, code=1)
        assert call(*state.leaving, "DBSIZE") > 0

    shrink = (*shrink, "--primaries", 3)
    interrupt_after(monkeypatch, resize, "del_node")
    run(*shrink, code=130)
    run(*shrink)
    assert_size(port, 3, 0)
    assert ports_in(folder) == [each.port for each in running_nodes(folder)] == list(range(port, port + 3))


def test_a_self_managing_cluster_gets_new_nodes_and_a_new_shape(tmp_path, run):
    folder, port = tmp_path / "c", free_port(4)
    managed = ("--option", "cluster-shards=3", "--option", "cluster-settle-ms=200")
    up = ("up", "--detach", "--dir", folder, *managed, *QUICK)
    run(*up, "--port", port, "--replicas", 0, "--option", "cluster-node-timeout=2000")
    write(port)
    run("scale", f"{HOST}:{port}", "--shards", 4)
    run(*up, "--primaries", 4)
    assert_size(port, 4, 0)
    run("down", "--dir", folder)
    run(*up)
    with closing(Client((HOST, port))) as client:
        assert read_status(client).shape.shards == read_layout(folder).primaries == 4
    assert " spare " in run(*up, "--primaries", 3)
    assert_size(port, 3, 0, spares=1)
    assert "REPLICAS must be from 0 to 64" in run(*up, "--replicas", 65, code=1)
    assert resize.read_resize_state(folder) is None

    # The new node gets the port of a dead member.
    spare = next(each for each in running_nodes(folder) if not call(each.port, "DBSIZE"))
    kill(spare)
    shutil.rmtree(spare.folder)
    run(*up, "--option", "cluster-shards=4")
    assert_size(port, 4, 0)
    assert {call(each, "CONFIG", "GET", "cluster-shards")[1] for each in ports_in(folder)} == {b"4"}


@pytest.mark.parametrize("text", ["", "[]", json.dumps({"primaries": 3, "replicas": 1, "joining": ["../x"]})])
def test_a_damaged_resize_file_is_reported(tmp_path, text):
    (tmp_path / "resize.json").write_text(text)
    with pytest.raises(AdminError, match="cannot be read"):
        resize.read_resize_state(tmp_path)
