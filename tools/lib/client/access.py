"""The authentication and TLS options that the subcommands share. They match redis-cli's options."""

from __future__ import annotations

import functools
import getpass
import inspect
import os
import re
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Annotated, Any, TypeAlias

import typer

from starling.cluster.node.config.secret_sources import literal_characters
from starling.cluster.node.config.text_files import decode_text
from starling.tools.lib.client.connection import Access, Address, ServerError, parse_address
from starling.tools.lib.client.tls import tls_context
from starling.tools.lib.client.urls import is_url, parse_url
from starling.tools.lib.console.advice import Flags, use_flags
from starling.tools.lib.console.output import print_error
from starling.tools.lib.errors import AdminError

ADDRESS_PARAMETERS = ("where", "node", "can_stop", "nodes", "to", "source", "weight", "primary_id")
"""The subcommands' parameters that take HOST:PORT, and therefore a URL."""
_LISTED_NODE = re.compile(r"[^,]*://[^/]*@[^,]*|[^,]+")
"""One entry of a comma-separated list. A URL's password may contain commas."""
_LOGIN_ADVICE = {
    "NOAUTH": "Pass --password or set REDISCLI_AUTH",
    "WRONGPASS": "Check --user and --password, the URL, or REDISCLI_AUTH",
}
_SECRET_BYTES_MAX = 1 << 20
_KIND = inspect.Parameter.KEYWORD_ONLY


class MissingPasswordError(AdminError):
    """The subcommand needs a password, and none was given."""


USER: TypeAlias = Annotated[
    str | None, typer.Option(help="Authenticate as this ACL user instead of `default`.")
]
PASSWORD: TypeAlias = Annotated[
    str | None,
    typer.Option(
        "--password",
        "-a",
        help="Password for the nodes. Defaults to the content of the file $STARLING_AUTH_FILE (without "
        "--user), then to $REDISCLI_AUTH.",
    ),
]


def read_secret(path: Path) -> str:
    """Returns the secret in a file as a node reads it, or "" if it cannot be read."""
    try:
        with path.open("rb") as file:
            return decode_text(file.read(_SECRET_BYTES_MAX)).rstrip("\r\n")
    except OSError:
        return ""


@functools.cache
def checked_password(password: str, source: Path | str) -> str:
    """Returns the password unchanged, and warns once about quotes or invisible characters in it."""
    for warning in literal_characters(password, str(source)):
        print_error(f"[WARNING] {warning}")
    return password


def login_of(user: str | None, password: str | None) -> tuple[str, ...]:
    """Returns the arguments for AUTH. As in redis-cli, the password defaults to REDISCLI_AUTH. For the
    default user, a readable file that STARLING_AUTH_FILE names comes first, because it can follow a rotation.

    Raises AdminError if a user is given without a password.
    """
    secret = password
    if secret is None and user is None and (file := os.environ.get("STARLING_AUTH_FILE")):
        secret = checked_password(read_secret(Path(file)), file) or None
    if secret is None and "REDISCLI_AUTH" in os.environ:
        # A node ignores the final line break of a password that came from a file, so the tools must too.
        secret = checked_password(os.environ["REDISCLI_AUTH"].rstrip("\r\n"), "REDISCLI_AUTH")
    if user is not None and secret is None:
        raise MissingPasswordError("a user needs a password: pass --password or set REDISCLI_AUTH")
    return tuple(arg for arg in (user, secret) if arg is not None)


def _asked_password() -> str:
    return getpass.getpass() if sys.stdin.isatty() else sys.stdin.readline().rstrip("\r\n")


def advised_flags(args: tuple[str, ...], login: tuple[str, ...]) -> Flags:
    """Lets an advised command find the password where we have, or else ask for it."""
    file = os.environ.get("STARLING_AUTH_FILE", "")
    if file and len(login) == 1 and (secret := read_secret(Path(file))):
        return Flags(args, str(Path(file).absolute())) if login == (secret,) else Flags(args, asks=True)
    return Flags(args, asks=bool(login) and login[-1] != os.environ.get("REDISCLI_AUTH", "").rstrip("\r\n"))


def access(
    user: USER = None,
    password: PASSWORD = None,
    password_file: Annotated[
        Path | None,
        typer.Option(help="File with the password, which is read again after a rotation."),
    ] = None,
    askpass: Annotated[
        bool,
        typer.Option("--askpass", help="Ask for the password, unless --password or a URL gives it."),
    ] = False,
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
    if password_file is not None and password is None:
        password = checked_password(read_secret(password_file), password_file)
        if not password:
            raise AdminError(f"cannot read a password from {password_file}")
    login = login_of(user, _asked_password() if askpass and password is None else password)
    if not tls and (cacert or cert or key or insecure):
        raise AdminError("--cacert, --cert, --key and --insecure require --tls")
    args = [*(() if user is None else ("--user", user)), *["--tls"] * tls, *["--insecure"] * insecure]
    # Unlike Python, redis-cli does not look for the key in the certificate's file.
    for flag, path in (("--cacert", cacert), ("--cert", cert), ("--key", cert and (key or cert))):
        args += (flag, str(path.absolute())) if path else ()
    context = tls_context(cacert, cert, key, insecure=insecure) if tls else None
    if password_file is not None:
        flags = Flags((*args, "--password-file", str(password_file.absolute())))
        return Access(login, context, lambda: [read_secret(password_file)], flags=flags, checks_release=True)
    return Access(login, context, flags=advised_flags(tuple(args), login), checks_release=True)


def _take_urls(arguments: dict[str, Any]) -> dict[str, Any]:
    """Replaces the URLs in a subcommand's arguments by HOST:PORT, so that it cannot print a password. Returns
    the options that they give. Raises AdminError.
    """
    options: dict[str, Any] = {}

    def address(text: str) -> str:
        if not is_url(text):
            return text
        url = parse_url(text)
        if any(options.setdefault(name, value) != value for name, value in url.options.items()):
            raise AdminError("the URLs have different credentials, but one login is used for all nodes")
        return url.address

    def replaced(name: str, value: Any) -> Any:
        if isinstance(value, list | tuple):
            return [replaced(name, each) for each in value]
        if not isinstance(value, str):
            return value
        if name == "source":
            return _LISTED_NODE.sub(lambda match: address(match[0]), value)
        if name == "weight" and (match := re.fullmatch(r"(.*)(=[^=@]*)", value)):
            return address(match[1]) + match[2]
        return address(value)

    for name in ADDRESS_PARAMETERS:
        if name in arguments:
            arguments[name] = replaced(name, arguments[name])
    return options


def _merged(given: dict[str, Any], from_urls: dict[str, Any]) -> dict[str, Any]:
    """An option on the command line overrides the URLs."""
    options = from_urls | {name: value for name, value in given.items() if value not in (None, False)}
    # In redis://WORD@HOST, redis-cli sees a password and redis-py a user. A user would need a password.
    has_password = "password" in options or "askpass" in options or "REDISCLI_AUTH" in os.environ
    if "user" in from_urls and not has_password:
        options |= {"user": given["user"], "password": from_urls["user"]}
    return options


def other_server(text: str, shared: Access) -> tuple[Address, Access]:
    """Parses the address of a server outside the cluster. A URL brings its own credentials and TLS settings,
    and HOST:PORT uses the `shared` ones. Raises AdminError.
    """
    if not is_url(text):
        return parse_address(text), shared
    url = parse_url(text)
    return parse_address(url.address), access(**_merged({"user": None}, url.options))


def with_access(subcommand: Callable[..., None]) -> Callable[..., None]:
    """Adds the shared authentication and TLS options (--user, --password, --tls, ...) to a typer subcommand.

    The subcommand receives them combined into one Access object, in its `access` parameter. That includes
    what URLs in its ADDRESS_PARAMETERS say.
    """
    options = inspect.signature(access, eval_str=True).parameters
    signature = inspect.signature(subcommand, eval_str=True)
    own = {name: parameter for name, parameter in signature.parameters.items() if name != "access"}

    @functools.wraps(subcommand)
    def run(**kwargs: Any) -> None:
        given = {name: kwargs.pop(name) for name in options}
        merged = access(**_merged(given, _take_urls(kwargs)))
        # A program that runs a command of the JSON output cannot answer a prompt, and may not use a shell.
        use_flags(Flags(merged.flags.args) if kwargs.get("as_json") else merged.flags)
        try:
            subcommand(**kwargs, access=merged)
        except ServerError as error:
            if error.code not in _LOGIN_ADVICE:
                raise
            kind = MissingPasswordError if error.code == "NOAUTH" else AdminError
            raise kind(f"{str(error).rstrip('.')}. {_LOGIN_ADVICE[error.code]}") from error

    parameters = [parameter.replace(kind=_KIND) for parameter in (*own.values(), *options.values())]
    run.__signature__ = signature.replace(parameters=parameters)  # type: ignore[attr-defined]
    run.__annotations__ = {parameter.name: parameter.annotation for parameter in parameters}
    return run
