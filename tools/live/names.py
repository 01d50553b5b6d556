"""Shortens node addresses for use as labels."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Sequence
from itertools import takewhile

from starling.tools.admin.client import Address, show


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
