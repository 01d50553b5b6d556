from __future__ import annotations

import pytest

from starling.tools.lib.console.output import print_error, say


def test_say_prints_without_markup_or_wrapping(capsys: pytest.CaptureFixture[str]) -> None:
    line = "[OK] [0-5460] state:ok: " + "long " * 60
    say(line)
    assert capsys.readouterr().out == f"{line}\n"


def test_print_error_prints_to_stderr_without_markup_or_wrapping(capsys: pytest.CaptureFixture[str]) -> None:
    line = "one.txt:3: [n9] state:ok: " + "long " * 60
    print_error(line)
    assert capsys.readouterr().err == f"{line}\n"
