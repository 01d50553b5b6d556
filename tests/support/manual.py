"""Reads code from the manual, so that tests run what users copy."""

import re
import textwrap
from pathlib import Path

DOCS = Path(__file__).parents[2] / "docs"


def section(page: str, title: str) -> str:
    """Returns the text between a heading of a page in docs/ and the next heading."""
    return (DOCS / page).read_text().split(f"## {title}\n")[1].split("\n##")[0]


def code_blocks(text: str, language: str) -> list[str]:
    return [textwrap.dedent(each) for each in re.findall(rf"```{language}\n(.*?) *```", text, re.DOTALL)]


def steps(text: str) -> dict[int, str]:
    """Returns the items of a numbered list by their numbers."""
    items = re.findall(r"^(\d+)\. (.*?)(?=^\S|\Z)", text, re.DOTALL | re.MULTILINE)
    return {int(number): item for number, item in items}
