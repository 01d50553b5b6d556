"""`starling undo` with real processes: expiry, indexes, races, interruptions and refusals."""

import re
import shlex
import stat
from functools import partial

import pytest

from starling.testing import Server
from starling.tools.lib.archives.catalog import now_ms, show_time
from starling.tools.lib.bulk.writing.large_values import LargeTransfer
from starling.tools.undo.live import LiveKeys
from starling.tools.undo.subcommands import RULES
from tests.support.waiting import until

pytestmark = pytest.mark.e2e

LARGE = b"x" * 700_000


def test_expiry_is_no_later_write(server):
    client = server.client
    client.mset({"cart": "good", "sliding": "good"})
    client.hset("profile", mapping={"name": "good", "kept": 1})
    client.set("session", "good")
    client.pexpire("session", 2500)
    start = server.mark()
    client.set("session", "bad")
    client.set("cart", "bad", px=1500)
    client.set("sliding", "bad", ex=600)
    client.hpexpire("profile", 1500, "name")
    end = server.mark()
    client.expire("sliding", 601)
    expired_ms = now_ms() + 2500
    until("the expiry", lambda: now_ms() > expired_ms and not client.exists("cart"))
    server.undo(start, end)
    assert client.mget("cart", "session", "sliding") == [b"good", None, b"good"]
    assert client.ttl("cart") == -1 and client.ttl("sliding") > 500
    assert client.hgetall("profile") == {b"name": b"good", b"kept": b"1"}


def test_a_key_that_only_expired_is_no_part_of_the_period(server):
    client = server.client
    server.mark()
    client.set("lock", "first", px=1500)
    start = server.mark()
    until("the expiry", lambda: not client.exists("lock"))
    end = server.mark()
    client.set("lock", "second")
    assert "'lock'" not in server.undo(start, end, "--overwrite")
    assert client.get("lock") == b"second"


def test_a_flush_is_undone_with_its_indexes_by_a_restricted_user(server, starling):
    client = server.client
    client.execute_command("ACL", "SETUSER", "undoer", "on", ">secret", *RULES.split())
    for name in ("carts", "recreated"):
        client.execute_command("FT.CREATE", name, "PREFIX", 1, "cart:", "SCHEMA", "item", "TAG")
    client.execute_command("FT.ALIASADD", "alias", "carts")
    client.hset("cart:1", "item", "apples")
    server.mark()
    client.flushall()
    client.set("order", 1)
    client.execute_command("FT.CREATE", "recreated", "SCHEMA", "other", "TAG")
    server.mark()
    log = starling("archive", "log", server.running.place, "--command", "flushall", "--match", "cart:*").out
    time, id_ = log.split()[:2]
    assert log.startswith(f'{time} {id_} [0 127.0.0.1:{server.port}] "FLUSHALL"\n1 write.')
    assert "Created 1 search index" in server.undo(time, time, "--user", "undoer", "--password", "secret")
    assert client.ft("alias").search("@item:{apples}").total == 1
    assert client.ft("recreated").search("@other:{x}").total == 0


def test_racing_writes_win_and_an_interrupted_run_goes_on(server, monkeypatch, tmp_path):
    client, names = server.client, ["changed", "deleted", "created", "large", "calm"]
    client.mset({"changed": "old", "deleted": "old", "large": LARGE, "calm": "old"})
    client.rpush("list", "old")
    start = server.mark()
    for name in ("changed", "created", "large", "calm"):
        client.set(name, "bad")
    for name in ("deleted", "list"):
        client.delete(name)
    end = server.mark()
    write = LiveKeys.write

    def raced(self, units, **options):
        for name in names[:4]:
            client.set(name, "good")
        client.rpush("list", "good")
        write(self, units, **options)
        raise KeyboardInterrupt

    with monkeypatch.context() as patch:
        patch.setattr(LiveKeys, "write", raced)
        assert "can be run again" in server.undo(start, end, code=130)
    output = server.undo(start, end, "--list", path := tmp_path / "list")
    assert client.mget(names) == [*[b"good"] * 4, b"old"]
    assert client.lrange("list", 0, -1) == [b"old", b"good"]
    assert not client.keys("*starling*")
    assert re.search("Already as without the writes: .*'calm'", output)
    assert sorted(re.findall(r'conflict 0 "(.*)"  # later writes', path.read_text())) == sorted(names[:4])
    assert stat.S_IMODE(path.stat().st_mode) == 0o600

    path.write_bytes(b'\xef\xbb\xbfrestore 0 "large"  # why\r\n\r\nconflict 0 "changed"\r\n')
    client.set("large", "later")
    assert "conflicts: 1 key: 'large'" in server.undo(start, end, "--keys", path)
    assert "discards 2 later writes" in server.undo(start, end, "--keys", path, "--overwrite")
    assert client.get("large") == LARGE


def test_a_large_key_is_written_and_reversed_under_its_guard(server, starling, monkeypatch):
    client = server.client
    client.set("large", 5 * LARGE)
    client.rpush("queue", *[LARGE] * 3)
    start = server.mark()
    client.pipeline().set("large", "bad").delete("queue").execute()
    end, write = server.mark(), LargeTransfer.write

    def raced(self, *, replace):
        write(self, replace=replace)
        if not client.exists("queue"):
            client.rpush("queue", "good")

    monkeypatch.setattr(LargeTransfer, "write", raced)
    output = server.undo(start, end)
    assert client.get("large") == 5 * LARGE and client.lrange("queue", 0, -1) == [*[LARGE] * 3, b"good"]
    assert "nothing to undo" in server.undo(start, end)
    client.rpush("queue", "later")
    starling(*shlex.split(re.search(r"run `starling (.*)`", output)[1]), "--yes")
    assert client.get("large") == b"bad" and client.lrange("queue", 0, -1) == [b"good", b"later"]
    assert not client.keys("*starling*")


def test_writes_that_the_archive_lacks_are_kept(server):
    server.client.mset({"a": 1, "b": 1})
    server.mark()
    server.client.decr("a")
    server.client.decr("b")
    server.mark()
    server.running.stop()
    server.client.config_set("repl-backlog-size", 16384)
    server.client.set("filler", 3 * LARGE)
    server.client.incrby("a", 10)
    output = server.run("--command", "DECRBY", "--overwrite")
    assert server.client.mget("a", "b") == [b"10", b"1"]
    assert "Left 1 key alone: 'a'" in output and "could not follow the primaries" in output


def test_only_deleted_keeps_the_good_writes_of_the_period(server):
    server.client.mset({"order:1": "open", "order:2": "open"})
    start = server.mark()
    server.client.delete("order:1")
    server.client.mset({"order:2": "paid", "order:3": "open"})
    server.undo(start, server.mark(), "--only-deleted")
    assert server.client.mget("order:1", "order:2", "order:3") == [b"open", b"paid", b"open"]


def test_a_key_that_comes_and_goes_during_the_question_stays_away(server, starling, monkeypatch):
    server.client.mset({"job": 1, "cart": 1})
    start = server.mark()
    server.client.delete("job")
    server.client.delete("cart")
    end = server.mark()

    def answer(*_, **__):
        server.client.set("job", 2)
        server.client.delete("job")

    monkeypatch.setattr("starling.tools.undo.subcommands.confirm", answer)
    assert "'job'" in server.undo(start, end).partition("Restored 2 keys")[2]
    assert server.client.mget("job", "cart") == [None, b"1"]


def test_what_is_refused_changes_nothing(server, archiver, starling, tmp_path):
    client = server.client
    client.set("cart", LARGE)
    start = server.mark()
    client.delete("cart")
    end = server.mark()
    server.running.stop()
    client.incr("tick")
    stopped_ms = now_ms()
    until("a gap", lambda: now_ms() > stopped_ms + 1300)
    refused = partial(server.undo, code=1)
    assert "the archive ends at" in refused(start, "now")
    server.running = archiver(server.port)
    later = server.mark()
    (bad := tmp_path / "bad").write_text("restore 0 cart", "utf-16")
    for arguments, reason in [
        ((start, later), "the archive has a gap from"),
        ((end, start), "is after --to"),
        (("2020-01-01T00:00Z", end), "is before the oldest restore point"),
        ((start, show_time(now_ms() + 600_000)), "is in the future"),
        (("yesterday", end), "--from needs a time"),
        ((start, end, "--keys", bad), "line 1 of"),
        ((start, end, "--command", "DELETE"), "built-in name"),
        ((start, end, "--list", bad), "File exists"),
    ]:
        output = refused(*arguments)
        assert reason in output and "Nothing was changed" in output
    for options, reason in [
        (("--ids", bad), "line 1 of"),
        (("--id", "17"), "--id needs an id"),
        (("--id", unknown := f"{stopped_ms}-3fa9c1-0"), f"no write with the id {unknown}"),
        (("--id", unknown, "--from", start), "besides the ids"),
    ]:
        assert reason in server.run(*options, code=1)
    assert "pass --yes" in starling(*server.arguments(start, end), code=1)
    client.config_set("maxmemory", client.info("memory")["used_memory"] + 100_000)
    assert "its maxmemory is" in refused(start, end)
    with Server() as other:
        server.port = other.port
        assert "the archive of another cluster" in refused(start, end)
    assert not client.exists("cart")
