"""The files of an undo: its list of keys, with lines such as `restore 0 "cart:1"`, and a list of ids."""

from __future__ import annotations

import os
import re
import tempfile
from codecs import BOM_UTF8
from collections.abc import Iterable, Iterator
from enum import StrEnum, auto
from functools import partial
from pathlib import Path

from starling.protocol.resp.inline import split_args
from starling.tools.lib.console.quoting import quoted
from starling.tools.lib.errors import AdminError

_LINE_BYTES_MAX = 64 << 20
_LINE = re.compile(rb'\s*(restore|delete|conflict)\s+(\d{1,9})\s+("(?:[^"\\]|\\.)*+"|\S+)\s*(?:#.*\s*)?')
_ID = r"\d{13}-[0-9a-z]{1,6}-\d{1,9}"
_ID_LINE = re.compile(rf'\s*(?:\S+Z\s+|\{{\s*(?:"time":\s*"[^"]*",\s*)?"id":\s*)?"?({_ID})(?![\w-])'.encode())
"""A line of `archive log` in either form, or an id alone. An id within a key or value must not count."""
_SUMMARY_START = re.compile(rb"[\d,]+ writes?\.\s*")


class Action(StrEnum):
    RESTORE = auto()
    DELETE = auto()
    CONFLICT = auto()
    """The key is left alone, because no value is sure to be right."""
    NONE = auto()
    """The key already has the wanted value."""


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


def write_list(path: Path, rows: Iterable[tuple[Action, int, bytes, str]]) -> None:
    with path.open("w") as file:
        file.writelines(
            f"{action} {database} {quoted(key)}{reason and f'  # {reason}'}\n"
            for action, database, key, reason in rows
        )


def _lines(path: Path) -> Iterator[tuple[int, bytes]]:
    with path.open("rb") as file:
        for number, line in enumerate(iter(partial(file.readline, _LINE_BYTES_MAX), b""), 1):
            if (line := line.removeprefix(BOM_UTF8)).strip():
                yield number, line


def read_list(path: Path) -> Iterator[tuple[int, bytes]]:
    """Yields the database and name of each key, except the conflicts."""
    for number, line in _lines(path):
        if not ((found := _LINE.fullmatch(line)) and (keys := split_args(found[3]))):
            raise AdminError(f'line {number} of {path} is not UTF-8 text of the form restore 0 "key"')
        if found[1] != Action.CONFLICT.encode():
            yield int(found[2]), keys[0]


def read_ids(path: Path) -> set[str]:
    """Takes lines of `archive log`, up to any summary."""
    ids = set()
    for number, line in _lines(path):
        if _SUMMARY_START.fullmatch(line):
            break
        if not (found := _ID_LINE.match(line)):
            raise AdminError(f"line {number} of {path} is neither an id nor a line of `archive log` in UTF-8")
        ids.add(found[1].decode())
    if not ids:
        raise AdminError(f"{path} has no ids")
    return ids


def parse_id(text: str) -> str:
    if not re.fullmatch(_ID, text.strip()):
        raise AdminError(f"--id needs an id from `archive log`, such as 1799071387412-3fa9c1-0, not {text!r}")
    return text.strip()
