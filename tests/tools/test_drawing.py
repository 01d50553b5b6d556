from __future__ import annotations

import sys

import pytest

from starling.tools.admin.client import AdminError
from starling.tools.drawing import require_matplotlib


def test_missing_matplotlib_names_the_extra_to_install(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(sys.modules, "matplotlib.figure", None)
    with pytest.raises(AdminError, match=r"starling-kv\[sim\]"):
        require_matplotlib()
