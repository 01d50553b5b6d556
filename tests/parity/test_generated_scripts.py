"""Compares random Lua programs with a real redis-server, both as scripts and as functions."""

from __future__ import annotations

import pytest

from tests.parity.drive import Drive
from tests.parity.lua_programs import MADE, SCRIPTS, Made, functions, scripts

pytestmark = pytest.mark.parity


MADE_FOR_REDIS_7_0: Made = MADE | {
    "number": lambda random: f"({random.randint(-2000, 2000) / random.choice((1, 1, 1, 8))})",
    "fraction": lambda random: random.choice(("0.25", "1.5")),
}
"""Only numbers that look the same with 17 digits. For Redis 7.0's sake, the grammar also has no blocking
commands: see test_corrections.py.
"""


def test_scripts(drive: Drive) -> None:
    drive(SCRIPTS, scripts(MADE_FOR_REDIS_7_0))


def test_functions(drive: Drive) -> None:
    drive(functions(MADE), functions(MADE_FOR_REDIS_7_0))
