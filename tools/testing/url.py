"""Builds the URL with which a client reaches a test server or cluster."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from urllib.parse import quote

from starling.tools.lib.client.connection import Address, show


def url_of(address: Address, login: Sequence[str], ca_file: Path | None) -> str:
    """Returns a redis:// URL, or a rediss:// URL if there is a CA. `login` holds the arguments of AUTH."""
    *user, password = login or ("",)
    credentials = f"{quote(''.join(user), safe='')}:{quote(password, safe='')}@" if password else ""
    if ca_file is None:
        return f"redis://{credentials}{show(address)}"
    return f"rediss://{credentials}{show(address)}?ssl_ca_certs={quote(str(ca_file))}"
