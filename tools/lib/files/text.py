"""Reads the text files that people write for the tools, however their editor has saved them."""

from __future__ import annotations

import re
from pathlib import Path

from starling.cluster.node.config.text_files import NotTextError, read_text_file
from starling.tools.lib.console.output import print_error

_NOT_UTF8 = re.compile("[\udc80-\udcff]")
"""Matches the surrogates with which decode_text() represents bytes that are not UTF-8."""


def read_text(path: Path) -> str:
    """Returns a file's text, with a line feed for every kind of line end.

    UTF-8 and UTF-16 are recognised. Other lines are read as Windows-1252, the superset of Latin-1, with a
    warning because that is a guess. Raises OSError if the file cannot be read, and ValueError if it is not
    text.
    """
    try:
        lines = re.split(r"\r?\r?\n|\r", read_text_file(path))
    except NotTextError as error:
        raise ValueError(error.strerror) from error
    guessed = [index for index, line in enumerate(lines) if _NOT_UTF8.search(line)]
    for index in guessed:
        lines[index] = lines[index].encode(errors="surrogateescape").decode("cp1252", errors="replace")
    if guessed:
        print_error(f"[WARNING] {path}: line {guessed[0] + 1} is not UTF-8 and is read as Latin-1")
    return "\n".join(lines)
