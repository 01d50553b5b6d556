"""Tests the generator of the command table. tests/test_docs.py checks that the page is up to date."""

from __future__ import annotations

import pytest

from starling.cluster.spec.command import COMMANDS
from starling.tools.reference.command_table import BEGIN, END, replaced, table


def test_table_lists_every_command() -> None:
    names = set(table().split())
    assert {spec.name.upper() for spec in COMMANDS.values()} <= names


def test_only_the_text_between_the_markers_is_replaced() -> None:
    page = f"before\n{BEGIN}\nold\n{END}\nafter\n"
    written = replaced(page)
    assert written.startswith("before\n")
    assert written.endswith("after\n")
    assert "old" not in written
    assert replaced(written) == written


def test_page_without_markers_is_rejected() -> None:
    with pytest.raises(ValueError, match="no <!--"):
        replaced("nothing")
