"""Parses Markdown pages with embedded scenarios, such as the lessons in docs/course.

Each `scenario` code block is one part, and the paragraph before it is its caption.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from starling.tools.admin.client import AdminError
from starling.tools.chaos.scenario import SAY, Step, read_scenario

_SCENARIO = re.compile(r"^```scenario\n(.*?)^```$", re.DOTALL | re.MULTILINE)
_LINK = re.compile(r"\[([^\]]*)\]\([^)]*\)")


@dataclass(frozen=True)
class Part:
    """The steps of one scenario block, and the caption to show while they run."""

    caption: str
    steps: Sequence[Step]


@dataclass(frozen=True)
class Page:
    """A parsed page.

    `name` is the file name without its suffix. `closing` has the paragraphs and `## ` headings after the last
    part.
    """

    name: str
    title: str
    parts: Sequence[Part]
    closing: Sequence[str]

    @property
    def steps(self) -> list[Step]:
        """The steps of all parts, each part preceded by a step that shows its caption."""
        return [step for part in self.parts for step in (Step(part.caption, SAY, 0.0, ()), *part.steps)]


def read_page(path: Path) -> Page:
    """Parses a page. Raises AdminError if a step is invalid or the page has no steps."""
    *before, after = _SCENARIO.split(path.read_text())
    if not before:
        raise AdminError("the page has no steps")
    parts = []
    for text, lines in zip(before[::2], before[1::2], strict=True):
        caption = _paragraphs(text)[-1]
        try:
            parts.append(Part(caption, read_scenario(lines.splitlines())))
        except AdminError as error:
            raise AdminError(f"below '{caption[:40]}...': {error}") from error
    title = _paragraphs(before[0])[0].removeprefix("# ")
    return Page(path.stem, title, parts, _paragraphs(after))


def _paragraphs(text: str) -> list[str]:
    """Splits Markdown into paragraphs of one line each, with links replaced by their text."""
    found = (" ".join(each.split()) for each in text.split("\n\n"))
    return [_LINK.sub(r"\1", each) for each in found if each]
