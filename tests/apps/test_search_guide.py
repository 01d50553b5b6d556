"""Runs the examples of docs/search.md, which check their own results."""

import re
from pathlib import Path

import pytest


@pytest.mark.filterwarnings("ignore:.*experimental")
def test_the_guide_works(launch, monkeypatch):
    monkeypatch.setenv("REDIS_URL", f"redis://127.0.0.1:{launch('starling').port}")
    page, names = (Path(__file__).parents[2] / "docs" / "search.md").read_text(), {}
    exec("".join(re.findall(r"```python\n(.*?)```", page, re.DOTALL)), names)
    with names["client"]:
        assert names["found"].total == 1
