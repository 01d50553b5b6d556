"""The authentication and TLS options that the subcommands share. They match redis-cli's options."""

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
    ca_file: Path | None, certificate: Path | None, key: Path | None, *, insecure: bool = False
) -> ssl.SSLContext:
    """Builds a client TLS context. Like redis-cli, it verifies the certificate but not the host name.

    Raises AdminError if a file cannot be loaded.
    """
    try:
        context = ssl.create_default_context(cafile=ca_file)
        context.check_hostname = False
        # Python 3.13 turns on strict checks by default. They reject certificates that redis-cli and the nodes
        # accept, such as a CA without a key usage extension, which is what `openssl req -x509` creates.
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
        if insecure:
            context.verify_mode = ssl.CERT_NONE
        if certificate is not None:
            context.load_cert_chain(certificate, key)
    except OSError as error:
        raise AdminError(f"cannot load the TLS certificates: {error}") from error
    return context


USER: TypeAlias = Annotated[
    str | None, typer.Option(help="Authenticate as this ACL user instead of `default`.", show_default=False)
]
PASSWORD: TypeAlias = Annotated[
    str | None,
    typer.Option(
        "--password", "-a", help="Password for the nodes. Defaults to $REDISCLI_AUTH.", show_default=False
    ),
]


def login_of(user: str | None, password: str | None) -> tuple[str, ...]:
    """Returns the arguments for AUTH. As in redis-cli, the password defaults to REDISCLI_AUTH.

    Raises AdminError if a user is given without a password.
    """
    secret = password
    if secret is None and "REDISCLI_AUTH" in os.environ:
        # A node ignores the final line break of a password that came from a file, so the tools must too.
        secret = os.environ["REDISCLI_AUTH"].rstrip("\r\n")
    if user is not None and secret is None:
        raise AdminError("a user needs a password: pass --password or set REDISCLI_AUTH")
    return tuple(arg for arg in (user, secret) if arg is not None)


def access(
    user: USER = None,
    password: PASSWORD = None,
    tls: Annotated[bool, typer.Option("--tls", help="Connect over TLS.")] = False,
    cacert: Annotated[
        Path | None,
        typer.Option(help="CA certificate file for verifying the nodes. Defaults to the system's CAs."),
    ] = None,
    cert: Annotated[
        Path | None, typer.Option(help="Client certificate file to present to the nodes.")
    ] = None,
    key: Annotated[Path | None, typer.Option(help="Private key file of the client certificate.")] = None,
    insecure: Annotated[bool, typer.Option("--insecure", help="Skip TLS certificate verification.")] = False,
) -> Access:
    """Builds the connection settings from command line options. Raises AdminError if they are invalid."""
    login = login_of(user, password)
    if not tls and (cacert or cert or key or insecure):
        raise AdminError("--cacert, --cert, --key and --insecure require --tls")
    return Access(login, tls_context(cacert, cert, key, insecure=insecure) if tls else None)


def with_access(subcommand: Callable[..., None]) -> Callable[..., None]:
    """Adds the shared authentication and TLS options (--user, --password, --tls, ...) to a typer subcommand.

    The subcommand receives them combined into one Access object, in its `access` parameter.
    """
    options = inspect.signature(access, eval_str=True).parameters
    signature = inspect.signature(subcommand, eval_str=True)
    own = {name: parameter for name, parameter in signature.parameters.items() if name != "access"}

    @functools.wraps(subcommand)
    def run(**kwargs: Any) -> None:
        access_options = {name: kwargs.pop(name) for name in options}
        subcommand(**kwargs, access=access(**access_options))

    parameters = [parameter.replace(kind=_KIND) for parameter in (*own.values(), *options.values())]
    run.__signature__ = signature.replace(parameters=parameters)  # type: ignore[attr-defined]
    run.__annotations__ = {parameter.name: parameter.annotation for parameter in parameters}
    return run
