from __future__ import annotations

import io
from types import SimpleNamespace

import pytest
from rich.console import Console

from starling.tools.lib.console import progress as progress_module
from starling.tools.lib.console.progress import ShownProgress


def test_lines_are_printed_without_a_terminal() -> None:
    text = io.StringIO()
    shown = ShownProgress(Console(file=text, width=120), keys=10, slots=2)
    with shown:
        shown.add(keys=10)
        shown.add(slots=2)
    assert text.getvalue().startswith("moved 2/2 slots, 10/10 keys, ")
    assert text.getvalue().count("\n") == 1


def test_a_bar_on_a_terminal() -> None:
    text = io.StringIO()
    shown = ShownProgress(Console(file=text, width=120, force_terminal=True), keys=10, slots=2)
    with shown:
        shown.add(keys=10)
        shown.add(slots=2)
    assert "━" in text.getvalue() and "moved" not in text.getvalue()
    assert "2/2" in text.getvalue()
    assert "10/10 keys" in text.getvalue()
    assert "keys/s" in text.getvalue()


@pytest.mark.parametrize(("size", "left_s"), [(500, 10), (None, 210)])
def test_slots_add_to_the_time_left_only_key_by_key(monkeypatch, size, left_s) -> None:
    clock = SimpleNamespace(monotonic=lambda: 0.0)
    monkeypatch.setattr(progress_module, "time", clock)
    text = io.StringIO()
    with ShownProgress(Console(file=text, width=120), keys=100, slots=1000, size=1000) as shown:
        clock.monotonic = lambda: 10.0
        shown.add(keys=50, size=size)
    assert text.getvalue().endswith(f", {left_s} s left\n")
