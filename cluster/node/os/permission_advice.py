"""Explains a "Permission denied" that stops a start, which usually follows one run as root."""

from __future__ import annotations

import os
import pwd
from contextlib import suppress
from pathlib import Path
from shlex import quote


def with_permission_advice(text: str, error: BaseException | None) -> str:
    """Adds the file, its owner and the remedy to `text`, if a PermissionError has caused `error`."""
    while error is not None and not isinstance(error, PermissionError):
        error = error.__cause__
    if error is None or not isinstance(error.filename, str):
        return text
    path = Path(error.filename).absolute()
    # If the file is missing or out of reach, the nearest directory is in the way.
    for each in (path, *path.parents):
        with suppress(OSError):
            return f"{text.removesuffix('.')}. {_advice(each, each.stat())}"
    return text


def _advice(path: Path, status: os.stat_result) -> str:
    user, folder = os.geteuid(), Path.cwd()
    facts = (
        f"{path} belongs to {_name(status.st_uid)} and has mode {status.st_mode & 0o777:o}, and the node "
        f"runs as {_name(user)}."
    )
    if status.st_uid == user:
        return f"{facts} Run `chmod u+rwX {quote(str(path))}`"
    if path.is_dir() and folder not in path.parents:  # It may be /var/log or /, which must keep its owner.
        return f"{facts} Give that user write access to it, or use another directory"
    if folder in path.parents and folder.stat().st_uid == user:  # That run has left further files.
        return f"{facts} As root, run `chown -R --from={status.st_uid} {user} {quote(str(folder))}`"
    return f"{facts} As root, run `chown -R {user} {quote(str(path))}`"


def _name(user: int) -> str:
    try:
        return pwd.getpwuid(user).pw_name
    except KeyError:
        return f"user {user}"
