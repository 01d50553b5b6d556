"""The first line of a script or library: `#!lua name=mylib flags=no-writes,allow-stale`.

Source: https://redis.io/docs/latest/develop/programmability/eval-intro/ (eval flags)
"""

from __future__ import annotations

import re

from starling.protocol.resp.inline import split_args

FLAGS = ("no-writes", "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys")


class ShebangError(ValueError):
    """str() is Redis's text."""


def script_flags(code: bytes) -> frozenset[str] | None:
    """A script's flags; None where it has no such line, and runs as scripts did before Redis 7. Raises
    ShebangError."""
    if not code.startswith(b"#!"):
        return None
    if b"\n" not in code:
        raise ShebangError("ERR Invalid script shebang")
    words = _words(code)
    if not words:
        raise ShebangError("ERR Invalid engine in script shebang")
    engine, *options = words
    if engine != "#!lua":
        raise ShebangError(f"ERR Unexpected engine in script shebang: {engine}")
    flags: set[str] = set()
    for option in options:
        if not option.startswith("flags="):
            raise ShebangError(f"ERR Unknown lua shebang option: {option}")
        for flag in option[6:].split(",") if option != "flags=" else ():
            if flag not in FLAGS:
                raise ShebangError(f"ERR Unexpected flag in script shebang: {flag}")
            flags.add(flag)
    return frozenset(flags)


def library_name(code: bytes) -> str:
    """The name that a library of functions gives itself. Raises ShebangError."""
    if not code.startswith(b"#!"):
        raise ShebangError("ERR Missing library metadata")
    words = _words(code) if b"\n" in code else None
    if not words:
        raise ShebangError("ERR Invalid library metadata")
    engine, *options = words
    name = None
    for option in options:
        if option[:5].lower() != "name=":
            raise ShebangError(f"ERR Invalid metadata value given: {option}")
        if name is not None:
            raise ShebangError("ERR Invalid metadata value, name argument was given multiple times")
        name = option[5:]
    if name is None:
        raise ShebangError("ERR Library name was not given")
    check_name(name)
    if engine.lower() != "#!lua":
        raise ShebangError(f"ERR Engine '{engine[2:]}' not found")
    return name


def check_name(name: str) -> None:
    """Of a library or a function. Raises ShebangError."""
    if not re.fullmatch(r"[A-Za-z0-9_]+", name):
        raise ShebangError(
            "ERR Library names can only contain letters, numbers, or underscores(_) and must be at least one "
            "character long"
        )


def _words(code: bytes) -> list[str] | None:
    """Of the first line; None where a quote is left open."""
    words = split_args(code.split(b"\n", 1)[0])
    return None if words is None else [word.decode("latin-1") for word in words]
