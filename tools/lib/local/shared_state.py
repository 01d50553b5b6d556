"""Reads the shared directives from the private files of local nodes, which needs no login."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path

from starling.cluster.core.data.shared_content import Kind
from starling.cluster.core.shared.store import decode_file
from starling.protocol.gossip.fields import MalformedFrame


def shared_values(nodes_confs: Iterable[Path], directive: str) -> list[str]:
    """Returns a directive's values in the nodes' copies of the shared state, newest first.

    The value is "" in a copy that does not have it, and the list is empty if nothing is shared.
    """
    copies = []
    for path in nodes_confs:
        with suppress(OSError, MalformedFrame):
            copies.append(decode_file(Path(f"{path}.shared").read_bytes())[0])
    copies.sort(key=lambda copy: -copy.version)
    values = (copy.get(Kind.DIRECTIVE, directive.encode()).value or b"" for copy in copies if copy.version)
    return [value.decode(errors="surrogateescape") for value in dict.fromkeys(values)]
