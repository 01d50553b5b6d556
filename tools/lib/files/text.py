"""Reads the text files that people write for the tools."""

from __future__ import annotations

import re
from pathlib import Path

from starling.cluster.node.config.text_files import NotTextError, read_text_file


def read_text(path: Path) -> str:
    """Returns a file's text, with a line feed for every kind of line end.

    Raises OSError if the file cannot be read, and ValueError unless it is UTF-8, or has the byte-order mark
    of UTF-16 or UTF-32. The caller adds the file's name to the message.
    """
    try:
        text = re.sub(r"\r?\r?\n|\r", "\n", read_text_file(path))
        text.encode()  # A node keeps other bytes as surrogates, because its values are byte strings.
    except NotTextError as error:
        raise ValueError(error.strerror) from error
    except UnicodeEncodeError as error:
        line = error.object.count("\n", 0, error.start) + 1
        raise ValueError(f"line {line} is not UTF-8; save it as UTF-8") from None
    return text
