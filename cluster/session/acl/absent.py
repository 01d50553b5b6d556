"""The commands and ACL categories of newer Redis and Valkey releases that Starling does not have.

Their ACL files may name them. Allowing or denying such a command changes nothing. Implementing one changes
how an existing `user` line is parsed, which `aliases_in_1_2()` keeps from counting as an edit.
"""

from __future__ import annotations

from typing import Final

ABSENT_CATEGORIES: Final = frozenset(("array", "bloom", "cms", "cuckoo", "tdigest", "timeseries", "topk"))

_COMMANDS: Final = """
    arcount ardel ardelrange arget argetrange argrep arinfo arinsert arlastitems arlen armget armset arnext
    arop arring arscan arseek arset
    client|import-source
    cluster|syncslots trimslots
    commandlog commandlog|get commandlog|help commandlog|len commandlog|reset
    hotkeys hotkeys|get hotkeys|help hotkeys|reset hotkeys|start hotkeys|stop
    vadd vcard vdim vemb vgetattr vinfo vismember vlinks vrandmember vrange vrem vsetattr vsim
"""
_MODULE_PREFIXES: Final = ("bf.", "cf.", "cms.", "ft.", "json.", "tdigest.", "topk.", "ts.")
"""The commands of the modules that Redis 8 is bundled with."""


def is_absent_command(name: bytes) -> bool:
    """Whether a name that is not in the command table is a command of a newer server, not a typing error."""
    text = name.lower().decode(errors="replace")
    return text in _COMMANDS.split() or text.startswith(_MODULE_PREFIXES)
