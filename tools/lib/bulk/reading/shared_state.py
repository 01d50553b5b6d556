"""The shared directives, users and function libraries in a backup."""

from __future__ import annotations

import json
from collections.abc import Callable
from hashlib import sha256
from pathlib import Path

from starling.tools.lib.client.connection import ServerError
from starling.tools.lib.client.refusals import Refusal, ignoring
from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes.layout import Layout, Nodes
from starling.tools.lib.nodes.retry import is_transient
from starling.tools.lib.nodes.standalone import member_address
from starling.tools.lib.settings.state import (
    DIRECTIVE,
    KINDS,
    REPLACED,
    USER,
    Entries,
    is_secret,
    read_replaced,
    read_shared,
    read_shared_status,
)
from starling.tools.lib.storage.manifest import SHARED_NAME

RULES = "+cluster|shared +acl|list +function|list"
_BYTES_MAX = 64 << 20


def fetch(nodes: Nodes, layout: Layout, report: Callable[[str], None]) -> Entries:
    """Returns the newest shared state of any primary. A user who may not read it gets only a warning."""
    try:
        if nodes.is_cluster:
            addresses = [shard.primary for shard in layout.serving if nodes.is_managed]
        else:
            addresses = [*{member_address(nodes.client(nodes.entry), nodes.access)} - {nodes.entry}]
        versions = {}
        for client in map(nodes.client, addresses):
            with ignoring(Refusal.UNKNOWN_SUBCOMMAND):
                versions[client] = read_shared_status(client).version
        if not any(versions.values()):
            return {}
        newest = max(versions, key=versions.__getitem__)
        return portable(read_replaced(newest) | read_shared(newest))
    except AdminError as error:
        if is_transient(error):
            raise
        is_denied = isinstance(error, ServerError) and error.code == "NOPERM"
        reason = f"that needs the ACL rules `{RULES}`" if is_denied else error
        report(f"warning: any shared users and settings are not backed up: {reason}")
        return {}


def portable(entries: Entries) -> Entries:
    """Leaves out passwords in clear text, since the user `default` has the hash of requirepass. Of the
    deletions, only those of users matter to another cluster.
    """
    return {
        (kind, name): value
        for (kind, name), value in entries.items()
        if kind in (USER, REPLACED)
        or (kind in KINDS and value is not None and not (kind == DIRECTIVE and is_secret(name)))
    }


def encode(entries: Entries) -> bytes:
    listed = [{"kind": kind, "name": name, "value": value} for (kind, name), value in entries.items()]
    return json.dumps(listed, indent=2).encode() + b"\n"


def load(folder: Path, checksum: str) -> Entries:
    """Reads a backup's shared state. Raises AdminError if it is damaged, or OSError."""
    with (path := folder / SHARED_NAME).open("rb") as file:
        data = file.read(_BYTES_MAX)
    try:
        if sha256(data).hexdigest() != checksum:
            raise ValueError("its SHA-256 checksum differs from the manifest's")
        return decode(data)
    except (ValueError, TypeError, KeyError, RecursionError) as error:
        raise AdminError(f"{path} is damaged: {error}") from error


def decode(data: bytes) -> Entries:
    entries = {(each["kind"], each["name"]): each["value"] for each in json.loads(data)}
    if not all(isinstance(name, str) and isinstance(each, str | None) for (_, name), each in entries.items()):
        raise ValueError("a name or value is not a string")
    return portable(entries)
