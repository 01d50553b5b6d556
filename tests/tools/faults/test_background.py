"""Tests the admin tools that `starling chaos` runs as separate processes."""

import sys

import pytest

from starling.tools.faults.background import Background
from starling.tools.lib.client.connection import Access

pytestmark = pytest.mark.slow


def test_a_tool_uses_the_clusters_password_despite_an_exported_password_file(tmp_path, monkeypatch):
    (tmp_path / "password").write_text("other")
    monkeypatch.setenv("STARLING_AUTH_FILE", str(tmp_path / "password"))
    code = "from starling.tools.lib.client.access import login_of; assert login_of(None, None) == ('given',)"
    log = []
    background = Background(Access(login=("given",)), log.append)
    background.start("tool", ["-c", code], sys.executable)
    background.finish()
    background.close()
    assert log == ["tool finished"]
