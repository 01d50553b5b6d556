from __future__ import annotations

import pytest

from starling.tools.cli import main


def test_unreachable_cluster_is_an_error(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["dashboard", "127.0.0.1:1"]) == 1
    assert "cannot talk to 127.0.0.1:1" in capsys.readouterr().err
