"""Parses Markdown files with embedded chaos scenarios, such as the lessons in docs/course.

Each `scenario` code block holds steps such as `kill primary 1`. The paragraph before the block is its
caption, which is shown while the steps run.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from starling.tools.faults.scenario import SAY, Step, read_scenario, scenario_text
from starling.tools.lib.errors import AdminError

_SCENARIO = re.compile(
    r"^[^\S\n]*(?:```+|~~~+)[^\S\n]*scenario[^\S\n]*\n(.*?)^[^\S\n]*(?:```+|~~~+)[^\S\n]*$",
    re.DOTALL | re.MULTILINE | re.IGNORECASE,
)
_LINK = re.compile(r"\[([^\]]*)\]\([^)]*\)")


@dataclass(frozen=True)
class Part:
    """One `scenario` code block of a Markdown file: its steps, and the caption to show while they run."""

    caption: str
    steps: Sequence[Step]


@dataclass(frozen=True)
class Page:
    """A parsed Markdown file with embedded chaos scenarios. `parts` has one entry per `scenario` code block.

    `name` is the file name without its suffix. `closing` has the paragraphs and `## ` headings after the last
    block.
    """

    name: str
    title: str
    parts: Sequence[Part]
    closing: Sequence[str]

    @property
    def steps(self) -> list[Step]:
        """The steps of all `scenario` blocks, each block preceded by a step that prints its caption."""
        return [step for part in self.parts for step in (Step(part.caption, SAY, 0.0, ()), *part.steps)]


def read_page(path: Path) -> Page:
    """Parses a page's `scenario` blocks. Raises AdminError if a step is invalid or there is none."""
    *before, after = _SCENARIO.split(scenario_text(path))
    if not before:
        raise AdminError("the page has no steps")
    parts = []
    for text, lines in zip(before[::2], before[1::2], strict=True):
        caption = next(reversed(_paragraphs(text)), "")
        try:
            parts.append(Part(caption, read_scenario(lines.split("\n"))))
        except AdminError as error:
            raise AdminError(f"below '{caption[:40]}...': {error}") from error
    title = next(iter(_paragraphs(before[0])), path.stem).removeprefix("# ")
    return Page(path.stem, title, parts, _paragraphs(after))


def _paragraphs(text: str) -> list[str]:
    """Splits Markdown into paragraphs of one line each, with links replaced by their text."""
    found = (" ".join(each.split()) for each in re.split(r"\n\s*\n", text))
    return [_LINK.sub(r"\1", each) for each in found if each]
