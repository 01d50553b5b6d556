"""The commands and ACL categories of Redis 8 and Valkey that a release of Starling may lack.

ACL files may name them. A user keeps such a rule even while it has no effect, so that its rules read the same
in the release that adds the command. Leave a name here when you implement it.
"""

from __future__ import annotations

import re
from typing import Final

_CATEGORIES: Final = "@array @bloom @cms @cuckoo @json @search @tdigest @timeseries @topk"
_COMMANDS: Final = """
    arcount ardel ardelrange arget argetrange argrep arinfo arinsert arlastitems arlen armget armset arnext
    arop arring arscan arseek arset
    client|import-source
    cluster|syncslots trimslots
    commandlog commandlog|get commandlog|help commandlog|len commandlog|reset
    hotkeys hotkeys|get hotkeys|help hotkeys|reset hotkeys|start hotkeys|stop
    vadd vcard vdim vemb vgetattr vinfo vismember vlinks vrandmember vrange vrem vsetattr vsim
"""
_NAMES: Final = frozenset(f"{_CATEGORIES} {_COMMANDS}".encode().split())
_MODULE_PREFIXES: Final = (b"bf.", b"cf.", b"cms.", b"ft.", b"json.", b"tdigest.", b"topk.", b"ts.")
"""The commands of the modules that Redis 8 is bundled with."""
NAME: Final = re.compile(rb"[\w.|@-]+")
"""The names that a command can have. `-bf.*` would seem to have an effect, and a space ends a rule."""


def may_be_absent(name: bytes) -> bool:
    """Whether a command or `@category` belongs to a newer server, and so is no typing error."""
    return name.lower() in _NAMES or name.lower().startswith(_MODULE_PREFIXES)
