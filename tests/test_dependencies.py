"""Tests the version ranges in pyproject.toml and the pins in constraints.txt.

`make release-lowest-versions` tests the lower bounds.
"""

import tomllib

import pytest
from packaging.utils import canonicalize_name

from tests.support.lowest_versions import PYPROJECT, declared, for_this_platform, lowest_versions


@pytest.mark.parametrize(
    ("name", "version"), [("numpy", "1.26.0"), ("redis", "5.0.0"), ("rich", "13.8.0"), ("lupa", "2.9")]
)
def test_the_ranges_admit_versions_that_other_projects_pin(name: str, version: str) -> None:
    assert {version in each.specifier for each in declared() if each.name == name} == {True}


def test_every_dependency_has_a_lower_bound() -> None:
    assert lowest_versions().keys() == {each.name for each in declared()}


def test_every_dependency_and_development_tool_is_pinned_within_its_range() -> None:
    pins = for_this_platform(PYPROJECT.with_name("constraints.txt").read_text().splitlines())
    versions = {each.name: str(each.specifier).removeprefix("==") for each in pins}
    tools = for_this_platform(tomllib.loads(PYPROJECT.read_text())["project"]["optional-dependencies"]["dev"])
    for each in (*declared(), *tools):
        assert versions.get(canonicalize_name(each.name), "0") in each.specifier, "run `make constraints`"
