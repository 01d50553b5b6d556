"""Shortens node addresses for use as labels."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from itertools import takewhile

from starling.tools.lib.client.connection import Address, show
from starling.tools.lib.live.rows import NodeRow


def names_in_text(rows: Sequence[NodeRow], former: Mapping[str, str]) -> dict[str, str]:
    """Returns the names of the members and `former` nodes by id, without a host that all members share."""
    hosts = {row.name.rpartition(":")[0] for row in rows} - {""}
    prefix = f"{hosts.pop()}:" if len(hosts) == 1 else ""
    names = {**former, **{row.id: row.name for row in rows}}
    return {node_id: name.removeprefix(prefix) for node_id, name in names.items()}


def short_names(addresses: Collection[Address]) -> dict[Address, str]:
    """Reduces each address to the part that distinguishes it, such as `7001`, `redis-1` or `12:7001`."""
    tokens = {address: re.findall(r"[^.:]+|[.:]", show(address)) for address in addresses}
    if len({port for _, port in addresses}) == len(addresses):
        return {address: str(address[1]) for address in addresses}
    head = _common(tokens.values())
    tail = _common(each[head:][::-1] for each in tokens.values())
    return {address: "".join(each[head : len(each) - tail]) for address, each in tokens.items()}


def _common(texts: Iterable[Sequence[str]]) -> int:
    """Returns the length of the longest common prefix of the sequences."""
    return sum(1 for _ in takewhile(lambda column: len(set(column)) == 1, zip(*texts, strict=False)))
