from __future__ import annotations

import sys

import pytest

from starling.tools.lib.console.drawing import require_matplotlib
from starling.tools.lib.errors import AdminError


def test_missing_matplotlib_names_the_extra_to_install(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(sys.modules, "matplotlib.figure", None)
    with pytest.raises(AdminError, match=r"starling-kv\[sim\]"):
        require_matplotlib()
