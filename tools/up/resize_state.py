"""Records a resize of a local cluster in resize.json, so that the next `starling up` can finish it."""

from __future__ import annotations

import json
from dataclasses import asdict, dataclass, field
from pathlib import Path

from starling.tools.lib.errors import AdminError
from starling.tools.lib.files.durable import delete_file, write_file
from starling.tools.lib.files.text import read_text
from starling.tools.lib.local.ports import LAST

_FILE = "resize.json"


@dataclass
class ResizeState:
    """The wanted size, and what the nodes themselves cannot show about an interrupted resize.

    - `moves_slots`: the number of shards changes, so the slots are to be spread evenly.
    - `removes_nodes`: the cluster shrinks, so nodes beyond the wanted size are to be removed.
    - `joining`: the ports of new nodes that may not be members yet.
    - `leaving`: the ports of nodes whose removal has begun.
    """

    primaries: int
    replicas: int
    moves_slots: bool = False
    removes_nodes: bool = False
    joining: list[int] = field(default_factory=list)
    leaving: list[int] = field(default_factory=list)

    @property
    def size(self) -> int:
        return self.primaries * (self.replicas + 1)

    @property
    def flags(self) -> list[str]:
        return ["--primaries", str(self.primaries), "--replicas", str(self.replicas)]

    def save(self, folder: Path) -> None:
        write_file(folder / _FILE, json.dumps(asdict(self), indent=2).encode() + b"\n", 0o666)


def read_resize_state(folder: Path) -> ResizeState | None:
    """Returns the unfinished resize, if there is one. Raises AdminError if its file is invalid."""
    path = folder / _FILE
    try:
        state = ResizeState(**json.loads(read_text(path)))
        numbers = [state.primaries, state.replicas, *state.joining, *state.leaving]
        if not all(type(each) is int and 0 <= each <= LAST for each in numbers) or not state.primaries:
            raise ValueError("a number is out of range")
    except FileNotFoundError:
        return None
    except (ValueError, TypeError, RecursionError) as error:
        raise AdminError(f"{path} cannot be read ({error}); delete it") from error
    return state


def delete_resize_state(folder: Path) -> None:
    delete_file(folder / _FILE)
