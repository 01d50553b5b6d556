"""Parses the redis:// and rediss:// URLs that the subcommands accept in place of HOST:PORT.

No message of this module quotes its URL, because a malformed one can have its password anywhere.
"""

from __future__ import annotations

import re
from pathlib import Path
from typing import Any, NamedTuple
from urllib.parse import parse_qsl, unquote, urlsplit

from starling.tools.lib.errors import AdminError

_DEFAULT_PORT = 6379
_USES_TLS = {"redis": False, "rediss": True, "valkey": False, "valkeys": True}
_FILES = {"ssl_ca_certs": "cacert", "ssl_certfile": "cert", "ssl_keyfile": "key"}
"""The query parameters of redis-py that name files, and our options for them."""
_MALFORMED = (
    "the address must be HOST:PORT or redis[s]://[[USER]:PASSWORD@]HOST[:PORT]. In a URL, percent-encode "
    "the password and put an IPv6 address in brackets"
)


class Url(NamedTuple):
    """`address` is HOST:PORT, and `options` are the arguments of access() that the URL gives."""

    address: str
    options: dict[str, Any]


def is_url(text: str) -> bool:
    """Whether the text is meant as a URL, and so may contain a password."""
    return "://" in text or "@" in text


def parse_url(text: str) -> Url:
    """Raises AdminError."""
    try:
        url = urlsplit(text)
        host, port = url.hostname, _DEFAULT_PORT if url.port is None else url.port
    except ValueError:
        raise AdminError(_MALFORMED) from None
    if url.scheme not in _USES_TLS or not host or not port or "#" in text or "@" in url.path:
        raise AdminError(_MALFORMED)
    if url.path not in ("", "/", "/0"):
        raise AdminError("the URL must not select a database other than 0")
    options = _query_options(url.query)
    for name, value in (("user", url.username), ("password", url.password)):
        if value:
            options[name] = unquote(value, errors="surrogateescape")
    if _USES_TLS[url.scheme]:
        options["tls"] = True
    host = unquote(host)
    return Url(f"[{host}]:{port}" if ":" in host else f"{host}:{port}", options)


def _query_options(query: str) -> dict[str, Any]:
    options: dict[str, Any] = {}
    for name, value in parse_qsl(query, keep_blank_values=True):
        if name in _FILES:
            options[_FILES[name]] = Path(value)
        elif name == "ssl_cert_reqs" and value.lower() in ("none", "required"):
            options["insecure"] = value.lower() == "none"
        else:
            raise AdminError(f"a URL may have only {', '.join(_FILES)} and ssl_cert_reqs=none after its `?`")
    return options


def redacted(message: str) -> str:
    """Hides the credentials of any URL in a message."""
    return re.sub(r"(?i)((?:redis|valkey)s?:/+).*@", r"\1***@", message)
