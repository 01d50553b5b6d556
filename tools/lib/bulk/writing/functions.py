"""Restores function libraries, which every primary of a cluster must have."""

from __future__ import annotations

import re

from starling.tools.lib.client.connection import Client, ServerError, as_dict, show
from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes.retry import is_transient
from starling.tools.lib.settings.state import LIBRARY, read_shared

Libraries = dict[str, bytes]
"""Maps the name of each library to its code."""
_AGREEMENT_TIMEOUT_S = 30.0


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
    """Loads each library on the primaries that do not have it yet. A self-managing cluster shares it."""
    for primary in primaries:
        for name in missing([primary], libraries):
            try:
                primary.call(
                    "FUNCTION",
                    "LOAD",
                    *(["REPLACE"] if replace else []),
                    libraries[name],
                    timeout_s=_AGREEMENT_TIMEOUT_S,
                )
            except ServerError as error:
                if is_transient(error) or error.code != "ERR":
                    raise
                where = show(primary.address)
                raise AdminError(f"{where} refused the function library '{name}': {error.reply}") from error


def update_shared(primary: Client, libraries: Libraries) -> list[str]:
    """Updates the shared entries that contradict these libraries, which the primaries must have already.

    A primary applies such an entry, even a deletion, when an import ends or it takes over. Returns the
    libraries whose entries could not be read or changed, for lack of permissions or of an autopilot.
    """
    try:
        outdated = _outdated(primary, libraries)
    except ServerError as error:
        if is_transient(error):
            raise
        return [*libraries] if error.code == "NOPERM" else []  # Other servers have no shared state.
    for name in outdated:
        load_shared = "CLUSTER", "SHARED", "FUNCTION", "LOAD", "REPLACE", libraries[name]
        try:
            primary.call(*load_shared, timeout_s=_AGREEMENT_TIMEOUT_S)
        except ServerError as error:
            if error.code in ("NOPERM", "NOSHARE"):
                return outdated
            if name in _outdated(primary, libraries):  # Otherwise only a member has yet to apply it.
                raise
    return []


def load_again(primary: Client, libraries: Libraries) -> None:
    """Makes a self-managing cluster share these libraries, which needs no permission for CLUSTER SHARED."""
    for code in libraries.values():
        primary.call("FUNCTION", "LOAD", "REPLACE", code, timeout_s=_AGREEMENT_TIMEOUT_S)


def _outdated(primary: Client, libraries: Libraries) -> list[str]:
    shared = read_shared(primary, LIBRARY) if libraries else {}
    codes = {name: code.decode(errors="surrogateescape") for name, code in libraries.items()}
    return [name for name, code in codes.items() if shared.get((LIBRARY, name), code) != code]
