"""Reads what commands have set from the private files of local nodes, which needs no login."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from contextlib import suppress
from pathlib import Path

from starling.cluster.core.data.shared_content import Kind
from starling.cluster.core.shared.store import decode_file
from starling.cluster.durability.owners import ACCESS_SUFFIX
from starling.protocol.gossip.fields import MalformedFrame
lazy from starling.cluster.node.access.change_file import decode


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


def command_passwords(nodes_confs: Sequence[Path]) -> list[str]:
    """Returns the values that commands have given requirepass, with "" for a node where they have changed
    only users. The list is empty if the nodes have stored nothing.
    """
    found = shared_values(nodes_confs, "requirepass")
    for path in nodes_confs:
        with suppress(OSError, ValueError):
            data = Path(f"{path}{ACCESS_SUFFIX}").read_bytes()
            change = decode(data).get((Kind.DIRECTIVE, b"requirepass"))
            found.append(((change and change.value) or b"").decode(errors="surrogateescape"))
    return [*dict.fromkeys(found)]
