"""Cases that the random requests of tests/parity/test_json.py hardly reach, and the guide's examples."""

import re
import shlex
from pathlib import Path

import pytest


@pytest.mark.parametrize(
    ("document", "name", "expected"),
    [
        ('{"b":{"a":1},"a":2}', "a", b"[2,1]"),
        ('[1,"a"]', "a", b"[]"),
        (r'{"b\"a":1}', "a", b"[]"),
        ('["x,",":y"]', ",", b"[]"),
        ('[[{"":[1,2]}]]', "", b"[[1,2]]"),
    ],
)
def test_recursive_descent_finds_only_members(local, document, name, expected):
    local.call("JSON.SET", "k", "$", document)
    assert local.call("JSON.GET", "k", f"$..['{name}']") == expected


def test_the_guide_shows_the_real_replies(local):
    examples = re.findall(
        r"^> (.*)\n(.*)", (Path(__file__).parents[4] / "docs" / "json.md").read_text(), re.M
    )
    assert len(examples) >= 10
    for request, shown in examples:
        assert local.raw(*shlex.split(request)).decode().splitlines()[-1].lstrip("+:") == shown
