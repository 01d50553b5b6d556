"""Gives real nodes the RDB versions that come after those of the installed peers."""

from contextlib import closing, suppress

import pytest

from starling.tools.check_files.rdb import check_rdb
from tests.peers.content import assert_equal
from tests.peers.workloads import fill
from tests.support.listener import hang_up
from tests.support.newer_rdb import END, SELF_CONTAINED, NewerRedis, payload, string
from tests.support.proxy import Proxy
from tests.support.server_process import REDIS_7_0, STARLING
from tests.support.waiting import until

VALKEY = "valkey-9.1"
ANN = b"$3\r\nann\r\n"
RELAXED = "--rdb-version-check", "relaxed"


class TranslatingProxy(Proxy):
    def __init__(self, redis):
        self._translate = redis.translate
        super().__init__(redis.server.port)

    def _pump(self, source, sink):
        with suppress(OSError):
            while data := source.recv(1 << 16):
                sink.sendall(self._translate(data))
        hang_up(source, sink)


def test_the_version_check_accepts_what_that_of_valkey_does(launch):
    def answers(server):
        for mode in ("strict", "relaxed"):
            server.run(f"CONFIG SET rdb-version-check {mode}")
            for version in (11, 16, 79, 80, 82, 256, 65535):
                yield server.do("RESTORE", "k", 0, payload(version, b"\0\1v"), "REPLACE")
                yield server.do("RESTORE", "k", 0, payload(version, b"\0\1v")[:-1] + b"?", "REPLACE")
                yield server.do("RESTORE", "k", 0, payload(version, b"\x40\1v"), "REPLACE")[:20]
                yield server.do("FUNCTION", "RESTORE", payload(version, b""))
            for header in b"REDIS0000 REDIS0016 REDIS0079 REDIS0080 VALKEY079 VALKEY082 VALKEY999".split():
                (server.folder / "dump.rdb").write_bytes(header + b"\0\1k\1v" + END)
                yield mode, header, server.do("DEBUG", "RELOAD", "NOSAVE")[:1]

    assert [*answers(launch(STARLING))] == [*answers(launch(VALKEY))]


@pytest.mark.parametrize(("version", "args"), [(81, ()), (82, RELAXED)])
def test_a_later_file_of_valkey_loads_and_goes_back(launch, version, args):
    valkey = launch(VALKEY)
    fill(valkey, VALKEY)
    valkey.run("SAVE")
    path, lines = valkey.folder / "dump.rdb", []
    path.write_bytes(b"VALKEY%03d" % version + path.read_bytes()[9:-9] + END)
    assert check_rdb(path, 0, lines.append).error is None
    assert ("rdb-version-check relaxed" in lines[-1]) == bool(args)
    node = launch(STARLING, *args, files=valkey.folder)
    assert_equal(node, valkey)
    node.run("SAVE")
    valkey.load(node)
    assert_equal(node, valkey)


def test_the_base_file_of_an_aof_may_have_an_unknown_version(launch, tmp_path):
    (folder := tmp_path / "data" / "appendonlydir").mkdir(parents=True)
    (folder / "appendonly.aof.manifest").write_text("file appendonly.aof.1.base.rdb seq 1 type b\n")
    (folder / "appendonly.aof.1.base.rdb").write_bytes(b"REDIS0016\0\1k\3ann" + END)
    assert launch(STARLING, "--appendonly", "yes", *RELAXED, files=folder.parent).run("GET k") == ANN


@pytest.mark.parametrize(("version", "load"), [(15, "disabled"), (16, "disabled"), (16, "swapdb")])
def test_a_replica_gets_template_hashes_and_keeps_them(launch, version, load):
    redis, args = NewerRedis(launch, version), RELAXED if version > 15 else ()
    node = launch(STARLING, "--repl-diskless-load", load, "--appendonly", "yes", *args)
    with closing(TranslatingProxy(redis)) as proxy:
        node.run(f"REPLICAOF 127.0.0.1 {proxy.port}")
        node.catch_up(redis.server)
        node.wait_for("persistence", "aof_rewrite_in_progress", "0")
        redis.himport()
        until("the hash", lambda: node.do("HGET", "streamed", "name") == ANN)
        node.shutdown()
    node.start()
    assert node.run("HGET saved name") == node.run("HGET streamed name") == ANN


def test_an_old_replica_gets_newer_payloads_in_its_own_format(launch):
    node, replica = launch(STARLING, *RELAXED), launch(REDIS_7_0)
    replica.replicate(node)
    node.ok("RESTORE", "hash", 0, payload(15, SELF_CONTAINED[0], checksum=False))
    node.ok("RESTORE", "string", 0, payload(256, b"\0\1v"))
    library = string(b"#!lua name=l\nredis.register_function('f',function() end)")
    node.ok("FUNCTION", "RESTORE", payload(81, b"\xf5" + library))
    replica.catch_up(node)
    assert_equal(node, replica)
