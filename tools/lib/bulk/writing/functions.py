"""Restores function libraries, which every primary of a cluster must have."""

from __future__ import annotations

import re

from starling.tools.lib.client.connection import Client, ServerError, as_dict, show
from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes.retry import is_transient

Libraries = dict[str, bytes]
"""Maps the name of each library to its code."""


def library_name(code: bytes) -> str:
    """Returns the name in a library's first line, or "" if it has none."""
    found = re.match(rb"""#![^\n]*?\s["']?name=["']?(\w+)""", code, re.IGNORECASE)
    return found[1].decode() if found else ""


def installed(primary: Client) -> Libraries:
    listed = primary.call("FUNCTION", "LIST", "WITHCODE")
    described = map(as_dict, listed)
    return {each[b"library_name"].decode(): each.get(b"library_code", b"") for each in described}


def conflicts(primaries: list[Client], libraries: Libraries) -> list[str]:
    """Returns the names of the libraries that some primary has with other code."""
    held = [installed(primary) for primary in primaries] if libraries else []
    return [name for name, code in libraries.items() if any(each.get(name, code) != code for each in held)]


def missing(primaries: list[Client], libraries: Libraries) -> list[str]:
    """Returns the names of the libraries that some primary lacks or has with other code."""
    held = [installed(primary) for primary in primaries] if libraries else []
    return [name for name, code in libraries.items() if any(each.get(name) != code for each in held)]


def load(primaries: list[Client], libraries: Libraries, *, replace: bool) -> None:
    """Loads each library on the primaries that do not have it yet."""
    for primary in primaries:
        for name in missing([primary], libraries):
            try:
                primary.call("FUNCTION", "LOAD", *(["REPLACE"] if replace else []), libraries[name])
            except ServerError as error:
                if is_transient(error) or error.code != "ERR":
                    raise
                where = show(primary.address)
                raise AdminError(f"{where} refused the function library '{name}': {error.reply}") from error
