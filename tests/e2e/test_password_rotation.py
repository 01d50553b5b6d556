"""Rotates the password of real nodes under a writer, and gets back in after a lockout."""

from __future__ import annotations

import re
import shlex
import stat
from hashlib import sha256

import pytest

from starling.tools.cli import main
from starling.tools.lib.client.connection import info
from starling.tools.lib.local.cluster import HOST
from tests.e2e.passwords import NEW, OLD, OPTIONS, accepted, guide_section, writer
from tests.e2e.unsharded import UnshardedCluster
from tests.support.waiting import until

pytestmark = pytest.mark.e2e


def visible_text(cluster):
    """Returns the logs, what monitoring commands show, and the files that others may read."""
    files = [path for path in cluster.local.folder.rglob("*") if path.is_file()]
    public = [path for path in files if path.suffix == ".log" or path.stat().st_mode & stat.S_IROTH]
    requests = [("INFO", "everything"), ("SLOWLOG", "GET", -1), ("ACL", "LOG"), ("CLIENT", "LIST")]
    replies = [client.call_all(requests) for client in cluster.local.clients.values()]
    return str([*(path.read_bytes() for path in public), *replies])


def test_a_rotation_disturbs_nothing_and_a_lockout_can_be_repaired(tmp_path, capsys):
    (file := tmp_path / "password").write_text(NEW + "\n")
    with UnshardedCluster(tmp_path / "cluster", **OPTIONS) as cluster:
        primary, (relay, other) = cluster.wait_for_roles()
        ports = cluster.running_ports()
        rotate = ["rotate-password", cluster.address, "-a", OLD, "--new-password-file", str(file)]

        def syncs():
            return [info(cluster.client(primary))[name] for name in ("sync_full", "sync_partial_ok")]

        for port in ports:
            cluster.client(port).call("CONFIG", "SET", "slowlog-log-slower-than", 0, "slowlog-max-len", 99999)
        before = syncs()
        with writer(cluster, relay, OLD) as first:
            first.wait_for_writes(10)
            assert main(rotate) == 0
            assert [accepted(port) for port in ports] == [[OLD, NEW]] * 3
            with writer(cluster, other, NEW) as second:
                assert main([*rotate, "--retire"]) == 0
                assert [accepted(port) for port in ports] == [[NEW]] * 3
                second.wait_for_writes(10)
            first.wait_for_writes(10)
        assert (first.errors, second.errors, second.lost(), syncs()) == ([], [], [], before)

        text = "".join(
            cluster.starling(each, cluster.address, "-a", NEW) for each in ("events", "check --data")
        )
        text += visible_text(cluster) + "".join(capsys.readouterr())
        assert [each for each in (OLD, NEW, sha256(NEW.encode()).hexdigest()) if each in text] == []

        assert main(["acl", "setuser", "-a", NEW, cluster.address, "default", "off"]) == 0
        cluster.terminate(other)
        recipe = guide_section("After a lockout").replace("HOST:PORT", f"{HOST}:{other}")
        cluster.node_dir(other).add_config(*re.findall("`(user .*?)`", recipe))
        cluster.local.start(cluster.node_dir(other))
        repair, clean_up = map(shlex.split, re.findall("`starling (.*?)`", recipe.replace("NEW", OLD)))
        until("the repair", lambda: main(repair) == 0, 60, pause_s=0.2)
        cluster.wait_for_roles()
        assert [accepted(port) for port in ports] == [[OLD]] * 3
        assert main(clean_up) == 0
