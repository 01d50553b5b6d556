"""Checks the declarations of the findings."""

import re
from pathlib import Path

from starling.tools.reference.findings import declared_kinds


def test_every_code_is_unique_and_has_a_test():
    codes = [each.code for each in declared_kinds()]
    assert len(set(codes)) == len(codes)
    tests = "".join(each.read_text() for each in Path(__file__).parents[2].rglob("test_*.py"))
    assert set(codes) - set(re.findall(r'"([a-z-]+)"', tests)) == set()
