"""Reads and writes cluster.json, in which `starling up` keeps a cluster's size and options."""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import asdict, dataclass, replace
from pathlib import Path

from starling.tools.lib.errors import AdminError
from starling.tools.lib.files.durable import write_file
from starling.tools.lib.files.text import read_text
from starling.tools.lib.local.node_dir import NodeDir
from starling.tools.lib.local.ports import LAST

LAYOUT_FILE = "cluster.json"


@dataclass(frozen=True)
class Layout:
    """The size that a cluster was created with or last resized to, and the options that it was last started
    with. They are saved so that the next `up` reuses them.
    """

    port: int
    primaries: int
    replicas: int
    options: Mapping[str, str]
    tls: bool = False

    @property
    def ports(self) -> list[int]:
        """The consecutive ports that a new cluster of this size has, primaries first."""
        return list(range(self.port, self.port + self.primaries * (self.replicas + 1)))

    def node_dirs(self, folder: Path) -> list[NodeDir]:
        """Returns a subdirectory for each node, named after its port."""
        return [NodeDir(folder / str(port), port) for port in self.ports]


def read_layout(folder: Path) -> Layout | None:
    """Returns the settings that `starling up` saved in the directory's cluster.json, or None if there is no
    such file. Raises AdminError if it is invalid.
    """
    path = folder / LAYOUT_FILE
    try:
        return _checked(Layout(**json.loads(read_text(path))))
    except FileNotFoundError:
        return None
    except (ValueError, TypeError, RecursionError) as error:
        raise AdminError(f"{path} cannot be read: {error}") from error


def _checked(layout: Layout) -> Layout:
    """Validates a cluster.json that may have been edited. Raises ValueError."""
    for name, least in (("port", 1), ("primaries", 1), ("replicas", 0)):
        if type(value := getattr(layout, name)) is not int or value < least:
            raise ValueError(f'"{name}" must be an integer of at least {least}')
    if layout.port + layout.primaries * (layout.replicas + 1) > LAST + 1:
        raise ValueError(f"its ports exceed {LAST}")
    if type(layout.tls) is not bool:
        raise ValueError('"tls" must be true or false')
    if type(layout.options) is not dict or {type(each) for each in layout.options.values()} - {str, int}:
        raise ValueError('"options" must map directives to strings')
    return replace(layout, options={name: str(value) for name, value in layout.options.items()})


def relative_to_nodes(folder: Path, options: Mapping[str, str]) -> dict[str, str]:
    """Makes paths inside the directory relative to a node's subdirectory, so that it can be moved."""
    return {
        name: f"../{value.removeprefix(f'{folder}/')}" if value.startswith(f"{folder}/") else value
        for name, value in options.items()
    }


def write_layout(folder: Path, layout: Layout) -> None:
    options = relative_to_nodes(folder, layout.options)
    text = json.dumps(asdict(replace(layout, options=options)), indent=2) + "\n"
    write_file(folder / LAYOUT_FILE, text.encode())
