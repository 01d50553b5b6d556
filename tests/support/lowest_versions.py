"""Prints pip constraints that pin each dependency in pyproject.toml to its lowest declared version."""

from __future__ import annotations

import tomllib
from collections.abc import Iterable
from itertools import chain
from pathlib import Path

from packaging.requirements import Requirement

PYPROJECT = Path(__file__).parents[2] / "pyproject.toml"


def for_this_platform(lines: Iterable[str]) -> list[Requirement]:
    requirements = (Requirement(line) for line in lines if not line.startswith("#"))
    return [each for each in requirements if each.marker is None or each.marker.evaluate()]


def declared() -> list[Requirement]:
    """Returns what users install on this platform: the dependencies, and the extras that add a feature."""
    project = tomllib.loads(PYPROJECT.read_text())["project"]
    extras = [
        lines for name, lines in project["optional-dependencies"].items() if name not in ("compile", "dev")
    ]
    return for_this_platform(chain(project["dependencies"], *extras))


def lowest_versions() -> dict[str, str]:
    return {
        each.name: bound.version for each in declared() for bound in each.specifier if bound.operator == ">="
    }


if __name__ == "__main__":
    for name, version in lowest_versions().items():
        print(f"{name}=={version}")
