"""Writes the samples of clusters. Each function returns its sample's record."""

from __future__ import annotations

import shutil
import signal
from collections.abc import Sequence
from typing import Any

from redis import Redis

from tests.peers.content import as_map
from tests.peers.workloads import LIBRARY
from tests.stored.freeze.contents import index_writes, key_writes, run, send_to_owners
from tests.stored.freeze.release import Release, wait
from tests.stored.freeze.servers import USER, wait_for_aof
from tests.stored.reading import (
    HOST,
    autopilot,
    connect,
    data,
    info,
    members,
    primaries,
    users_and_directives,
)

PASSWORD = "password"


def seeded(release: Release, nodes: int, *lines: str) -> range:
    """Writes the config files of nodes that found a cluster, and returns their ports."""
    ports = range(release.port, release.port + nodes)
    seeds = " ".join(f"{HOST}:{port}" for port in ports[:3])
    common = "cluster-enabled yes", "cluster-settle-ms 1000", "repl-diskless-sync-delay 0"
    release.configure(ports, *common, f"cluster-seeds {seeds}", "cluster-node-timeout 3000", *lines)
    return ports


def wait_until_stable(clients: Sequence[Redis]) -> None:
    def is_stable() -> bool:
        states = [as_map(run(each, "CLUSTER AUTOPILOT STATUS")) for each in clients]
        agree = len({(each[b"state"], each[b"revision"]) for each in states}) == 1
        return agree and states[0][b"state"] == b"stable"

    wait("a stable cluster", is_stable)
    wait("all slots", lambda: all(b"cluster_state:ok" in run(each, "CLUSTER INFO") for each in clients))


def _fill(release: Release, clients: Sequence[Redis]) -> None:
    owners = primaries(clients)
    send_to_owners(owners, [*key_writes(release.version), *index_writes(release.version)])
    for owner in owners if release.version >= 2 else ():
        send_to_owners([owner], [("FUNCTION", "LOAD", "REPLACE", LIBRARY)])
    if release.version >= 10:
        for owner in owners:
            send_to_owners([owner], [("SELECT", 15)])
        send_to_owners(owners, key_writes(release.version))
        for owner in owners:
            run(owner, "SELECT 0")


def _record(release: Release, clients: Sequence[Redis]) -> dict[str, Any]:
    """Waits until the replicas have all writes, and reads what every test of a cluster compares."""
    owners = primaries(clients)
    for owner in owners:
        replicas = sum(
            primary == run(owner, "CLUSTER MYID").decode() for primary, _ in members(owner).values()
        )
        wait("the replicas", lambda: run(owner, f"WAIT {replicas} 1000") == replicas)  # noqa: B023
    for client in clients:
        wait_for_aof(client)
    return {
        "port": release.port,
        "data": wait("the data", lambda: data(*owners)),
        "members": members(clients[0]),
        "nodes": [
            {
                "id": run(each, "CLUSTER MYID").decode(),
                "offset": int(info(each, "replication")["master_repl_offset"]),
                "settings": users_and_directives(each),
                "autopilot": autopilot(each) if release.version >= 3 else None,
            }
            for each in clients
        ],
    }


def sharded(release: Release) -> dict[str, Any]:
    """Leaves the folder of `starling up` after `starling down`. One config file is rewritten."""
    has_tls = release.version >= 2
    options = {"requirepass": PASSWORD, "masterauth": PASSWORD, "slowlog_max_len": 77}
    if release.version >= 10:
        options["cluster_databases"] = 16
    release.up(*["--tls", "--secret"] * has_tls, **options)
    tls = release.folder / "tls" if has_tls else None
    clients = [connect(release.port + index, PASSWORD, tls) for index in range(6)]
    _fill(release, clients)
    if release.version >= 2:
        run(clients[1], f"ACL SETUSER {USER}", "CONFIG SET maxmemory-samples 7", "CONFIG REWRITE")
    record = _record(release, clients)
    release.run("down", "--dir", ".")
    return record | {"password": PASSWORD}


def chart(release: Release) -> dict[str, Any]:
    """Leaves the chart, which Helm stores with each installation, and whose values an upgrade reuses."""
    shutil.copytree(release.source / "deploy/helm/starling", release.folder / "starling")
    return {}


def volumes(release: Release) -> dict[str, Any]:
    """Leaves the volumes of six pods that were stopped together, with the directives of the chart."""
    lines = "cluster-shards 3", "cluster-replicas 1", "cluster-name cache.shop", "appendonly yes"
    ports = seeded(release, 6, *lines, f"cluster-secret {'s' * 32}", "cluster-announce-hostname localhost")
    for ordinal, port in enumerate(ports):
        release.configure([port], f"cluster-ordinal {ordinal}", f"availability-zone zone-{ordinal % 3}")
    clients = release.start(ports)
    wait("six members", lambda: all(len(members(each)) == 6 for each in clients))
    wait_until_stable(clients)
    _fill(release, clients)
    record = _record(release, clients)
    release.stop(ports, signal.SIGTERM)
    return record


def _up_unsharded(release: Release, **options: object) -> list[Redis]:
    ports = {"standalone_port": release.port + 3, "sentinel_port": release.port + 6}
    release.up("--unsharded", cluster_node_timeout=3000, **ports, **options)
    clients = [connect(release.port + index) for index in range(3)]
    wait_until_stable(clients)
    return clients


def unsharded(release: Release) -> dict[str, Any]:
    """Leaves the folder of `starling up --unsharded` after a crash of all nodes, and a backup."""
    acks = {"cluster_write_acks": 1, "cluster_write_acks_timeout_ms": 5000}
    clients = _up_unsharded(
        release, appendonly="yes", appendfsync="always", enable_debug_command="yes", **acks
    )
    [primary] = primaries(clients)
    if release.version >= 5:
        run(primary, f"CLUSTER SHARED ACL SETUSER {USER}", "CLUSTER SHARED CONFIG SET slowlog-max-len 77")
        primary.execute_command("CLUSTER", "SHARED", "FUNCTION", "LOAD", LIBRARY)
    else:
        send_to_owners([primary], [("FUNCTION", "LOAD", LIBRARY)])
    send_to_owners([primary], [*key_writes(release.version), *index_writes(release.version)])
    run(primary, "SELECT 15", "SET database 15", "SELECT 0", *["INCR n"] * 20)
    release.run("backup", release.address, "backup")
    wait(
        "the settings",
        lambda: all(users_and_directives(each) == users_and_directives(primary) for each in clients),
    )
    backed_up = data(primary)
    run(primary, "DEBUG PAUSE-CRON 1", *["INCR n"] * 20)
    record = _record(release, clients)
    release.stop(range(release.port, release.port + 3))
    return record | {"backup": backed_up}


def _import(release: Release, clients: Sequence[Redis], stage: str) -> dict[str, Any]:
    """Fills a cluster as `starling import` does, and stops it before the import has ended."""
    owners = primaries(clients)
    for owner in owners:
        function = "CLUSTER", "IMPORTAPPLY", 0, 3, "FUNCTION", "LOAD", LIBRARY
        send_to_owners([owner], [("CLUSTER", "IMPORT", "START"), function])
    for database in (0, 1, 15) if len(owners) == 1 else (0,):
        for write in key_writes(release.version):
            key = write[{"XGROUP": 2, "XREADGROUP": -2}.get(write[0], 1)]
            owner = next(each for each in owners if _owns(each, key))
            owner.execute_command("CLUSTER", "IMPORTAPPLY", database, len(write), *write)
    for owner in owners if stage == "complete" else ():
        run(owner, "CLUSTER IMPORT COMPLETE")
    record = _record(release, clients)
    release.run("down", "--dir", ".")
    return record | {"stage": stage}


def _owns(client: Redis, key: str) -> bool:
    slot, myself = run(client, f"CLUSTER KEYSLOT {key}"), run(client, "CLUSTER MYID")
    ranges = run(client, "CLUSTER SLOTS")
    return any(low <= slot <= high and node[2] == myself for low, high, node, *_ in ranges)


def import_in_snapshots(release: Release) -> dict[str, Any]:
    return _import(release, _up_unsharded(release), "complete" if release.version % 2 else "copying")


def import_in_aofs(release: Release) -> dict[str, Any]:
    return _import(release, _up_unsharded(release, appendonly="yes"), "complete")


def import_in_shards(release: Release) -> dict[str, Any]:
    release.up("--replicas", 0, appendonly="yes")
    return _import(release, [connect(release.port + index) for index in range(3)], "copying")


def moving(release: Release, appendonly: str = "yes") -> dict[str, Any]:
    """Leaves a paused self-managing cluster with an open slot and an undecided hand-over, and a backup.

    The first shard has committed to moving 3,000 slots to the spare. That is no voter, so with the other two
    shards stopped it gets no majority for its claim.
    """
    lines = "cluster-shards 3", "cluster-replicas 1", "cluster-write-acks 1", "cluster-node-timeout 5000"
    saving = "nosave" if appendonly == "yes" else "save"
    ports = seeded(release, 7, *lines, f"appendonly {appendonly}", f"shutdown-on-sigterm {saving}")
    clients = release.start(ports)
    wait("seven members", lambda: all(len(members(each)) == 7 for each in clients))
    wait_until_stable(clients)
    release.run("pause", release.address)
    wait("the pause", lambda: all(autopilot(each)["paused"] for each in clients))
    _fill(release, clients)
    record = _record(release, clients)
    release.run("backup", release.address, "backup")

    ids, known = [each["id"] for each in record["nodes"]], record["members"]
    client_of, port_of = dict(zip(ids, clients, strict=True)), dict(zip(ids, ports, strict=True))
    source, owner, importer = (each for each in ids if known[each][1])
    [spare] = (each for each in ids if known[each] == ["-", []])
    first, open_slot = (int(known[each][1][0].partition("-")[0]) for each in (source, owner))
    run(client_of[importer], f"CLUSTER SETSLOT {open_slot} IMPORTING {owner}")
    run(client_of[owner], f"CLUSTER SETSLOT {open_slot} MIGRATING {importer}")
    remaining = [source, *(each for each in ids if known[each][0] == source), spare]
    for each in remaining:
        run(client_of[each], "CONFIG SET cluster-node-timeout 60000 cluster-write-acks 0")
    release.stop([port_of[each] for each in ids if each not in remaining], signal.SIGTERM)
    run(client_of[source], f"CLUSTER MIGRATESLOTS SLOTSRANGE {first + 1} {first + 3000} NODE {spare}")
    wait("the commit", lambda: " migrations " in (release.dir_of(port_of[source]) / "nodes.conf").read_text())
    for each in remaining:
        release.stop([port_of[each]], signal.SIGTERM)
    return record | {"spare": spare, "moving": f"{first + 1}-{first + 3000}", "open_slot": open_slot}
