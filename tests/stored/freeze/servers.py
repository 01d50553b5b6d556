"""Writes the samples of servers outside a cluster. Each function returns its sample's record."""

from __future__ import annotations

import shutil
import signal
import time
from typing import Any

from redis import Redis

from starling.cluster.session.acl.absent import may_be_absent
from starling.cluster.session.acl.rules import every_category, every_command
from starling.protocol.resp.primitives import encode_command
from tests.peers.workloads import LIBRARY
from tests.stored.freeze.contents import index_writes, key_writes, run, send_to_owners
from tests.stored.freeze.release import Release, wait
from tests.stored.reading import HOST, data, info, plain, users_and_directives
from tests.support.extremes import LOWERED

USER = "app on >password ~app:* &news +@read +set -keys"
_LOAD = [b"FUNCTION", b"LOAD", LIBRARY.encode()]


def wait_for_aof(client: Redis) -> None:
    busy = ("aof_rewrite_in_progress", "aof_rewrite_scheduled", "rdb_bgsave_in_progress")
    wait("the rewrite", lambda: all(info(client, "persistence").get(name, "0") == "0" for name in busy))


def server(release: Release) -> dict[str, Any]:
    """Leaves the server's directory as it was at three moments, each with a snapshot and an AOF."""
    version, port, record = release.version, release.port, {}
    users = "aclfile users.acl" if version >= 2 else "# No users."
    release.configure([port], "appendonly yes", "appendfsync always", "slowlog-max-len 77", users)
    (release.dir_of(port) / "users.acl").write_text("user default on nopass ~* &* +@all\n")
    if version == 1:  # It has no FUNCTION command, but keeps the functions that come with its data.
        (release.dir_of(port) / "appendonly.aof").write_bytes(encode_command(_LOAD))
    [client] = release.start([port])

    def keep(name: str) -> None:
        record[name] = data(client) | {"functions": [LIBRARY]}
        if version == 3 and "0 k" in record[name]:  # It listed the entries of overlapping nodes out of order.
            record[name]["0 k"][0][0]["entries"].sort()
        shutil.copytree(release.dir_of(port), release.folder / name)

    if version >= 2:
        run(client, f"ACL SETUSER {USER}", "ACL SETUSER retired off", "ACL SAVE")
    if version >= 11:  # Only the `.access` file has this change.
        run(client, "ACL SETUSER app >stored")
    run(client, "CONFIG SET maxmemory-samples 7", "CONFIG REWRITE")
    send_to_owners([client], [*key_writes(version, large=True), *index_writes(version)])
    if version >= 2:
        client.execute_command(*_LOAD)
    run(client, "BGREWRITEAOF")
    wait_for_aof(client)
    run(client, "SAVE", "SELECT 15")
    send_to_owners([client], key_writes(version))
    run(client, "SELECT 1", "SET database 1", "SELECT 0")
    keep("grown-aof")

    if version >= 3:  # These commands left overlapping stream nodes in that version.
        run(client, "CONFIG SET stream-node-max-entries 3", *LOWERED)
    run(client, "CONFIG SET aof-use-rdb-preamble no", "BGREWRITEAOF")
    wait_for_aof(client)
    keep("aof-of-commands")

    run(client, "CONFIG SET appendonly no", "SET after-the-aof 1", "SAVE")
    keep("newer-snapshot")
    payloads = {key: client.execute_command("DUMP", key) for key in run(client, "KEYS *")}
    record |= {"payloads": plain(payloads), "settings": users_and_directives(client)}
    if version >= 3:
        release.run("backup", release.address, "backup")
    if version >= 9:
        _archive(release, client)
        record["archive"] = data(client)
    if version in (7, 8):
        record["rules"] = _rules(client)
    release.stop([port])
    shutil.rmtree(release.dir_of(port))
    return record


def _archive(release: Release, client: Redis) -> None:
    """Leaves an archive with a snapshot, and later writes in merged and single segments."""
    archiver = release.spawn("archive", "run", release.address, "archive", "--interval", "100ms")
    wait("a restore point", lambda: release.spawn("archive", "verify", "archive").wait() == 0)
    run(client, "SELECT 2")
    send_to_owners([client], key_writes(release.version))
    run(client, "SELECT 0", "DEL string")
    if release.version >= 10:
        wait("a merge", lambda: run(client, "INCR ticks") and [*release.folder.glob("archive/merged/*[0-9]")])

    def last_segment() -> int:
        return max((int(each.name) for each in release.folder.glob("archive/log/*[0-9]")), default=0)

    before = last_segment()
    wait("later points", lambda: run(client, "INCR ticks") and last_segment() > before + 3)
    archiver.send_signal(signal.SIGTERM)
    assert archiver.wait() == 0


def _rules(client: Redis) -> dict[str, str]:
    """Returns how the release lists a user with rules for each command or category that it may lack."""
    names = [*(each.name for each in every_command()), *(f"@{each}" for each in every_category())]
    names += ["@topk", "ts.add", "vadd", "client|import-source", "json.debug|other"]
    names = [each for each in names if may_be_absent(each.encode())]
    run(client, *(f"ACL SETUSER {name} -{name} +get (+{name})" for name in names))
    return {name: line for line in plain(run(client, "ACL LIST")) if (name := line.split()[1]) in names}


def pair(release: Release) -> dict[str, Any]:
    """Leaves a primary and its replica, which were killed in the middle of a series of small writes."""
    ports, too_early_s = (release.port, release.port + 1), int(time.time()) - 1
    lines = "appendonly yes", "appendfsync always", "aof-timestamp-enabled yes", "enable-debug-command yes"
    release.configure(ports, *lines, "repl-diskless-sync-delay 0", "repl-ping-replica-period 3600")
    primary, replica = clients = release.start(ports)
    run(replica, f"REPLICAOF {HOST} {release.port}")
    wait("the sync", lambda: info(replica, "replication")["master_link_status"] == "up")
    wait_for_aof(replica)
    wait_for_aof(primary)
    run(primary, "BGREWRITEAOF")
    wait_for_aof(primary)
    run(primary, *["SET key good", "WAIT 1 0"] * 10)
    good_s = int(time.time())
    wait("the next second", lambda: time.time() > good_s + 1)
    for client in clients:
        run(client, "DEBUG PAUSE-CRON 1")  # The cron would end the run of short trailers.
    run(primary, "DEL key", *["INCR n", "WAIT 1 0"] * 20)
    wait("the writes", lambda: data(replica) == data(primary))
    record = {"data": data(primary), "too_early_s": too_early_s, "good_s": good_s}
    release.stop(ports)
    for port, name in zip(ports, ("primary", "replica"), strict=True):
        release.dir_of(port).rename(release.folder / name)
    return record
