from __future__ import annotations

import pytest

from starling.tools.cli import main


def test_a_cluster_that_is_not_there(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["dashboard", "127.0.0.1:1"]) == 1
    assert "cannot talk to 127.0.0.1:1" in capsys.readouterr().err
