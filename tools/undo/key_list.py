"""The file that lists the keys of an undo, with a line such as `restore 0 "cart:1"` for each."""

from __future__ import annotations

import os
import tempfile
from codecs import BOM_UTF8
from collections.abc import Iterable, Iterator
from functools import partial
from pathlib import Path

from starling.protocol.resp.inline import split_args
from starling.tools.lib.console.quoting import quoted
from starling.tools.lib.errors import AdminError
from starling.tools.undo.changes import Action

_LINE_BYTES_MAX = 64 << 20
_DATABASE_DIGITS_MAX = 9
_WORDS = {each.encode() for each in (Action.RESTORE, Action.DELETE, Action.CONFLICT)}


def create_list(path: Path | None) -> Path:
    """Only the owner can read it. An earlier list may be needed to reverse its run, so none is replaced."""
    if path is None:
        descriptor, name = tempfile.mkstemp(".txt", "starling-undo-")
        os.close(descriptor)
        return Path(name)
    try:
        path.touch(0o600, exist_ok=False)
    except OSError as error:
        problem = f"cannot create the list {path}: {error.strerror}"
        raise AdminError(f"{problem}. Pass another name to --list") from error
    return path.absolute()


def write_list(path: Path, rows: Iterable[tuple[str, int, bytes]]) -> None:
    with path.open("w") as file:
        file.writelines(f"{action} {database} {quoted(key)}\n" for action, database, key in rows)


def read_list(path: Path) -> Iterator[tuple[int, bytes]]:
    """Yields the database and name of each key, except the conflicts."""
    with path.open("rb") as file:
        for number, line in enumerate(iter(partial(file.readline, _LINE_BYTES_MAX), b""), 1):
            match split_args(line.removeprefix(BOM_UTF8)):
                case []:
                    pass
                case [word, digits, key] if (
                    word in _WORDS and digits.isdigit() and not digits[_DATABASE_DIGITS_MAX:]
                ):
                    if word != Action.CONFLICT.encode():
                        yield int(digits), key
                case _:
                    raise AdminError(f'line {number} of {path} is not UTF-8 text of the form restore 0 "key"')
