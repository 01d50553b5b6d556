"""Writes the samples of shared state beside config files that disagree with it."""

from __future__ import annotations

import shutil
from collections.abc import Sequence
from typing import Any

from redis import Redis

from starling.cluster.core.shared.store import decode_file
from starling.cluster.node.shared.history import EDITS_PREFIX
from tests.stored.freeze.clusters import seeded, wait_until_stable
from tests.stored.freeze.contents import run
from tests.stored.freeze.release import Release, wait
from tests.stored.reading import connect, shared_value, users_and_directives

UNSHARDED = "cluster-unsharded yes", "cluster-replicas 2"
SHARDED = "cluster-shards 3", "cluster-replicas 0"
VARIANTS = "channels", "rewritten", "acl-file"
_DROPPED = {
    7: "-@json -FT.CREATE -@bloom (~a +get +@search)",
    8: "-@bloom -@json -FT.HYBRID -ts.add (~a +get +bf.add +@search)",
}
"""Rules of which these versions drop some, because they lack the commands."""


def _share(client: Redis, *changes: str) -> None:
    run(client, *(f"CLUSTER SHARED {each}" for each in changes))


def _restart_with(release: Release, ports: Sequence[int], value: int, password: str | None) -> list[Redis]:
    """Restarts all nodes with an edit of acllog-max-len, and waits until that is shared and saved."""

    def lists_edits(port: int) -> bool:
        entries = decode_file((release.dir_of(port) / "nodes.conf.shared").read_bytes())[0].entries
        return any(name.startswith(EDITS_PREFIX) and each.value for (_, name), each in entries.items())

    release.stop(ports)
    release.configure(ports, f"acllog-max-len {value}")
    clients = release.start(ports, password)
    wait("the edit", lambda: all(shared_value(each, "acllog-max-len") == str(value) for each in clients))
    wait("the last save", lambda: not any(map(lists_edits, ports)))
    wait_until_stable(clients)
    return clients


def edits(release: Release, shape: Sequence[str]) -> dict[str, Any]:
    """Leaves retired values in the config files, one rewritten file, and an edit that has become shared."""
    ports = seeded(
        release,
        3,
        *shape,
        *("requirepass retired", "masterauth retired"),
        *("user app on >retired ~* +@read", "user gone on >retired +ping"),
        *("slowlog-max-len 1", "acllog-max-len 1", "maxmemory-samples 1"),
    )
    clients = release.start(ports, "retired")
    wait_until_stable(clients)
    _share(
        clients[0],
        "ACL SETUSER app resetpass >current +set",
        "ACL SETUSER added on >current +ping",
        "ACL DELUSER gone",
        "CONFIG SET slowlog-max-len 2 acllog-max-len 2 maxmemory-samples 2",
        "CONFIG SET requirepass current masterauth current",
    )
    run(connect(ports[1], "current"), "CONFIG REWRITE")
    clients = _restart_with(release, ports, 3, "current")
    record = {"port": release.port, "password": "current", "settings": users_and_directives(clients[0])}
    release.stop(ports)
    return record


def rules(release: Release, variant: str = "") -> dict[str, Any]:
    """Leaves users whose lines have rules that the release drops, and which shared changes have replaced."""
    dropped = f"+@all {_DROPPED[release.version]}"
    ports = seeded(release, 3, *UNSHARDED)
    for number, port in enumerate(ports):
        # A history has only the line of the change's author, so the other nodes' lines are in none.
        channel = f"&{number} " if variant == "acl-file" else ""
        lines = [f"user {name} on >x ~* {channel}{dropped}" for name in ("revoked", "rotated", "seen")]
        if variant == "acl-file":
            (release.dir_of(port) / "users.acl").write_text("\n".join(lines))
            lines = ["aclfile users.acl"]
        release.configure([port], *lines)
    clients = release.start(ports)
    wait_until_stable(clients)
    _share(clients[0], "CONFIG SET acllog-max-len 1")
    if variant == "channels":
        release.configure(ports, "acl-pubsub-default allchannels")
        clients = _restart_with(release, ports, 2, None)
    _share(clients[0], "ACL SETUSER rotated >y", "ACL SETUSER revoked resetpass >y -flushall")
    _share(clients[0], "ACL SETUSER seen -keys", "ACL SETUSER seen +keys")
    for port, client in zip(ports, clients, strict=True):
        path = release.dir_of(port) / "redis.conf"
        if variant == "rewritten":
            shutil.copy(path, path.with_name("redis.conf.before"))
            run(client, "CONFIG REWRITE")
        elif not variant:
            path.write_text(path.read_text().replace("seen on >x ~* +@all", "seen on >x ~* +@all -keys"))
    _share(clients[0], "CONFIG SET acllog-max-len 3")  # This makes the nodes read their files.
    wait("the change", lambda: all(shared_value(each, "acllog-max-len") == "3" for each in clients))
    release.stop(ports)
    return {"port": release.port}
