"""Tests for CLUSTER SHARED FILES. The tools' tests cover each kind of difference with its remedies."""

import re
from contextlib import closing

import pytest

from starling.cluster.node.config.file_check import READ_TIMEOUT_MS
from starling.tools.lib.client.connection import Client, as_dict
from tests.cluster.node.shared.configured import ACL, CONF, Configured

pytestmark = pytest.mark.slow
FILES = ("CLUSTER", "SHARED", "FILES")


def names(client):
    return [as_dict(each)[b"name"].decode() for each in as_dict(client.call(*FILES))[b"differences"]]


def test_the_reply_has_no_secret_and_only_what_the_user_may_read():
    limited = ("user a on nopass +cluster", "user b on nopass +cluster +config|get")
    cluster = Configured(acl=["user app on >hunter1", *limited])
    cluster.edit("user app ", "on >hunter2", ACL)
    cluster.edit("masterauth ", "hunter3")
    cluster.edit("rename-command ", "FLUSHALL hunter4")
    client = cluster.admin(cluster.hosts[0])
    assert names(client) == ["rename-command", "masterauth", "app"]
    assert not re.search("hunter|[0-9a-f]{64}", repr(client.call(*FILES)))
    client.call("AUTH", "b", "any")
    assert names(client) == ["rename-command", "masterauth"]
    client.call("AUTH", "a", "any")
    assert client.call(*FILES).startswith(b"NOPERM")


def test_an_invalid_file_is_named_without_its_content():
    cluster = Configured("include more.conf", acl=[], files={"more.conf": ""})
    host = cluster.hosts[0]
    for name, text, error in (
        (CONF, b"\nrequirepass hunter 2", "line 2 of redis.conf is invalid"),
        ("more.conf", b"hunter2", "line 1 of an include of redis.conf is invalid"),
        ("more.conf", b"user a", "there are both `user` lines and an aclfile"),
        ("more.conf", b"requirepass-file absent", "absent: No such file or directory"),
        (ACL, b"\n\nuser a <hunter2", "line 3 of users.acl is invalid"),
        (ACL, b"user a\nuser a", "line 2 of users.acl is invalid"),
    ):
        before, host.disk.contents[name] = bytes(host.disk.contents[name]), text
        assert as_dict(cluster.admin(host).call(*FILES))[b"error"].decode() == error
        host.disk.contents[name] = before
        assert not as_dict(cluster.admin(host).call(*FILES))[b"error"].decode()


def test_a_read_that_hangs_delays_one_request_and_holds_one_thread(monkeypatch):
    cluster = Configured()
    host, jobs = cluster.hosts[0], []
    client = cluster.admin(host)
    cluster.run(3000)
    with monkeypatch.context() as patch:
        patch.setattr(host.world, "in_background", lambda *job: jobs.append(job))
        started_ms = host.world.now_ms()
        for _ in range(5):
            assert "takes more than" in as_dict(client.call(*FILES))[b"error"].decode()
        assert host.world.now_ms() - started_ms < 2 * READ_TIMEOUT_MS
    [job] = jobs
    host.world.in_background(*job)
    cluster.edit("timeout ", "9")
    cluster.run(100)
    assert names(client) == ["timeout"]


def test_a_plain_server_resolves_paths_as_it_did_at_its_start(launch, tmp_path):
    (tmp_path / "real").mkdir()
    (tmp_path / "link").symlink_to("real")
    config = tmp_path / "main.conf"
    config.write_text(f"dir {tmp_path}/link/\ninclude *.conf\n")
    with closing(Client(("127.0.0.1", launch("starling", "--include", str(config)).port))) as client:
        assert names(client) == []
        (tmp_path / "real/new.conf").write_text("MAXMEMORY 1GB\r\n", encoding="utf-16")
        assert names(client) == ["maxmemory"]
        assert "a transaction cannot" in str(client.pipeline([("MULTI",), FILES, ("EXEC",)])[-1])
