"""Reads what a sample must keep, in the same way from the release that wrote it and from this one.

Each function takes clients from connect(), and returns only what JSON can hold.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from pathlib import Path
from typing import Any

from redis import Redis
from redis.backoff import NoBackoff
from redis.retry import Retry

from tests.peers.content import as_map, value_of

HOST = "127.0.0.1"
DIRECTIVES = ("slowlog-max-len", "acllog-max-len", "maxmemory-samples", "requirepass", "masterauth")
_SETTINGS = (b"myself", b"cluster-id", b"shape", b"paused", b"drained", b"revision")
_DEFINITION = (b"index_options", b"index_definition", b"attributes", b"stopwords_list", b"num_docs")


def connect(port: int, password: str | None = None, tls: Path | None = None, **more: Any) -> Redis:
    """Returns a client that gives RESP2 replies unchanged. `tls` is the folder with the certificates."""
    if tls:
        files = {"ssl_ca_certs": "ca.crt", "ssl_certfile": "node.crt", "ssl_keyfile": "node.key"}
        more |= {"ssl": True, **{name: str(tls / file) for name, file in files.items()}}
    once = Retry(NoBackoff(), 0)
    client = Redis(HOST, port, password=password, protocol=2, socket_timeout=60, retry=once, **more)
    client.response_callbacks.clear()
    return client


def plain(value: Any) -> Any:
    match value:
        case bytes():
            return value.decode("latin-1")
        case dict():
            return {plain(key): plain(each) for key, each in value.items()}
        case set():
            return sorted(map(plain, value))
        case list() | tuple():
            return [*map(plain, value)]
    return value


def info(client: Redis, section: str) -> dict[str, str]:
    return dict(re.findall(r"(\w+):(.*)\r", client.execute_command("INFO", section).decode()))


def data(*primaries: Redis) -> dict[str, Any]:
    """Returns the keys, functions and indexes of these primaries. No key may be visible on two of them."""
    found: dict[str, Any] = {}
    for client in primaries:
        ask = client.execute_command
        for database in sorted(int(name[2:]) for name in info(client, "keyspace")):
            ask("SELECT", database)
            for key in ask("KEYS", "*"):
                name = f"{database} {key.decode()}"
                assert name not in found
                found[name] = _value(ask, key), ask("PEXPIRETIME", key)
        ask("SELECT", 0)
        functions = sorted(
            as_map(each)[b"library_code"] for each in _listed(client, "FUNCTION LIST WITHCODE")
        )
        assert found.setdefault("functions", functions) == functions
        for index in _listed(client, "FT._LIST"):
            described = as_map(ask("FT.INFO", index))
            matches = set(ask("FT.SEARCH", f"{index.decode()}-alias", "bird", "NOCONTENT")[1:])
            found[f"index {index.decode()}"] = {name: described.get(name) for name in _DEFINITION}, matches
    return plain(found)


def _listed(client: Redis, line: str) -> list[Any]:
    """Returns nothing from a release that lacks the command."""
    request = line.split()
    return (
        client.execute_command(*request) if client.execute_command("COMMAND", "INFO", request[0])[0] else []
    )


def _value(ask: Any, key: bytes) -> Any:
    match ask("TYPE", key):
        case b"ReJSON-RL":
            return ask("JSON.GET", key)
        case b"MBbloom--":
            return ask("BF.INFO", key), ask("BF.MEXISTS", key, *range(60))
        case b"trietype0":
            return ask("FT.SUGGET", key, "gr", "WITHSCORES", "WITHPAYLOADS")
    return value_of(ask, key)


def users_and_directives(client: Redis) -> dict[str, Any]:
    directives = {name: client.execute_command("CONFIG", "GET", name) for name in DIRECTIVES}
    return plain(directives | {"users": set(_listed(client, "ACL LIST"))})


def members(client: Redis) -> dict[str, Any]:
    """Returns the primary and the slots of each node id, as this node knows them."""
    lines = map(str.split, client.execute_command("CLUSTER", "NODES").decode().splitlines())
    return {fields[0]: [fields[3], fields[8:]] for fields in lines}


def shards(nodes: dict[str, Any]) -> list[Any]:
    """Returns the slots and node ids of each shard in members(). A failover does not change them."""
    owners = {node: slots for node, (_, slots) in nodes.items() if slots}
    return sorted([owners[one], sorted(n for n in nodes if one in (n, nodes[n][0]))] for one in owners)


def primaries(clients: Iterable[Redis]) -> list[Redis]:
    return [each for each in clients if members(each)[each.execute_command("CLUSTER", "MYID").decode()][1]]


def autopilot(client: Redis) -> dict[str, Any]:
    status = as_map(client.execute_command("CLUSTER", "AUTOPILOT", "STATUS"))
    status[b"shape"] = status[b"shape"][:6]  # The samples of earlier releases lack the spread databases.
    return plain({name: status[name] for name in _SETTINGS} | {"voters": set(status.get(b"voters", ()))})


def shared_value(client: Redis, directive: str) -> str | None:
    listed = map(as_map, client.execute_command("CLUSTER", "SHARED", "LIST", "DIRECTIVE"))
    return next((plain(each[b"value"]) for each in listed if directive.encode() in each.values()), None)
