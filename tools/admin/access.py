"""How a verb gets into the nodes: as whom, and whether by TLS. The options are redis-cli's."""

from __future__ import annotations

import functools
import inspect
import os
import ssl
from collections.abc import Callable
from pathlib import Path
from typing import Annotated, Any, TypeAlias

import typer

from starling.tools.admin.client import Access, AdminError

_KIND = inspect.Parameter.KEYWORD_ONLY


def tls_context(
    authority: Path | None, certificate: Path | None, key: Path | None, *, takes_any: bool = False
) -> ssl.SSLContext:
    """Raises AdminError. As in redis-cli it is the certificate that is checked, not the name in it."""
    try:
        context = ssl.create_default_context(cafile=authority)
        context.check_hostname = False
        if takes_any:
            context.verify_mode = ssl.CERT_NONE
        if certificate is not None:
            context.load_cert_chain(certificate, key)
    except OSError as error:
        raise AdminError(f"the certificates can't be used: {error}") from error
    return context


USER: TypeAlias = Annotated[
    str | None, typer.Option(help="The nodes' ACL user; else the default one.", show_default=False)
]
PASSWORD: TypeAlias = Annotated[
    str | None,
    typer.Option("--password", "-a", help="The nodes' password; else REDISCLI_AUTH.", show_default=False),
]


def login_of(user: str | None, password: str | None) -> tuple[str, ...]:
    """What stands behind AUTH. The password is the one that redis-cli would use as well, where none is given.
    Raises AdminError."""
    secret = password if password is not None else os.environ.get("REDISCLI_AUTH")
    if user is not None and secret is None:
        raise AdminError("a user needs a password: give --password, or set REDISCLI_AUTH")
    return tuple(arg for arg in (user, secret) if arg is not None)


def access(
    user: USER = None,
    password: PASSWORD = None,
    tls: Annotated[bool, typer.Option("--tls", help="Connect by TLS.")] = False,
    cacert: Annotated[
        Path | None, typer.Option(help="Who signs the nodes' certificates; else whom this machine trusts.")
    ] = None,
    cert: Annotated[Path | None, typer.Option(help="The certificate to show to the nodes.")] = None,
    key: Annotated[Path | None, typer.Option(help="Its private key.")] = None,
    insecure: Annotated[bool, typer.Option("--insecure", help="Take any certificate.")] = False,
) -> Access:
    """Raises AdminError."""
    login = login_of(user, password)
    if not tls and (cacert or cert or key or insecure):
        raise AdminError("certificates are for TLS: give --tls as well")
    return Access(login, tls_context(cacert, cert, key, takes_any=insecure) if tls else None)


def with_access(verb: Callable[..., None]) -> Callable[..., None]:
    """The verb with the options above in place of its parameter `access`."""
    options = inspect.signature(access, eval_str=True).parameters
    signature = inspect.signature(verb, eval_str=True)
    own = {name: parameter for name, parameter in signature.parameters.items() if name != "access"}

    @functools.wraps(verb)
    def run(**given: Any) -> None:
        chosen = {name: given.pop(name) for name in options}
        verb(**given, access=access(**chosen))

    parameters = [parameter.replace(kind=_KIND) for parameter in (*own.values(), *options.values())]
    run.__signature__ = signature.replace(parameters=parameters)  # type: ignore[attr-defined]
    run.__annotations__ = {parameter.name: parameter.annotation for parameter in parameters}
    return run
