"""Takes passwords from files and environment variables, which keeps them out of `ps` and the config file.

Of `requirepass` and `requirepass-file`, the one given last applies, and STARLING_REQUIREPASS applies if
neither is given. An empty `requirepass` overrides nothing, so that a config file template cannot remove the
password. The same holds for `masterauth` and `cluster-secret`.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING

from starling.cluster.node.config.text_files import decode_text
from starling.cluster.spec.option_kinds import OptionError
from starling.cluster.spec.options import DIRECTIVES, SECRET_FILES, ServerOptions
from starling.cluster.spec.typing_mistakes import invisible_character, is_comment, typographic_quote

if TYPE_CHECKING:  # Every subcommand imports this module, and must not load the server.
    from starling.cluster.node.world import Files

VARIABLES = {name: f"STARLING_{name.upper().replace('-', '_')}" for name in SECRET_FILES}
"""The environment variable of each directive that can also be read from a file."""
_REREAD_BYTES_MAX = 64 << 10


def load_secrets(
    options: ServerOptions, environment: Mapping[str, str], read: Callable[[str], str]
) -> list[str]:
    """Sets the directives whose values come from files or from `environment`, and returns warnings to log.

    `read(path)` returns a file's text or raises OSError. Raises OptionError if a source is empty, unreadable
    or invalid, because the node would otherwise run unprotected.
    """
    warnings = []
    for name, variable in VARIABLES.items():
        option, file_option = DIRECTIVES[name], SECRET_FILES[name]
        if path := options.value(file_option):
            source = f"{file_option.name} '{path}'"
            try:
                text = read(path).rstrip("\r\n")
            except OSError as error:
                raise OptionError(f"Can't read {source}: {error.strerror}") from error
            warnings += _set_secret(options, name, text, source)
        elif options.value(option):
            source = f"the {name} directive"
        elif variable in environment:
            check_variable(name, environment[variable])
            warnings += _set_secret(options, name, environment[variable].rstrip("\r\n"), variable)
            continue
        else:
            continue
        if environment.get(variable) and environment[variable] != option.show(options.value(option)):
            warnings.append(f"{variable} is ignored, because {source} takes precedence.")
    return warnings


def return_to_file(options: ServerOptions, name: str, files: Files, path: str) -> bool:
    """Makes `path` the source of a secret again if it holds the value in force. Returns whether it does."""
    option, stored = DIRECTIVES[name], ServerOptions()
    try:
        if not 0 < (files.size_bytes(path) or 0) <= _REREAD_BYTES_MAX:
            return False  # A pipe has no size, and reading it would block.
        text = decode_text(files.read(path) or b"").rstrip("\r\n")
        _set_secret(stored, name, text, path)
    except (OSError, OptionError):
        return False
    if stored.value(option) != options.value(option):
        return False
    options.assign(SECRET_FILES[name].name, path)
    _set_secret(options, name, text, path)
    return True


def literal_characters(secret: str, source: str) -> list[str]:
    """Returns a warning if the secret is not what its author may take it for. Trimming it would lock out the
    clients that read the same file.
    """
    what = _quote_or_comment(secret) or invisible_character(secret)
    return [f"{source} has {what}, which counts as part of the password."] if what else []


def _quote_or_comment(secret: str) -> str:
    return typographic_quote(secret) or ("a trailing comment" if re.search(r"\s#", secret) else "")


def check_variable(name: str, text: str) -> None:
    """Raises OptionError for quotes or a comment, which a shell or an env file has left in a variable."""
    secrets = text.split() if DIRECTIVES[name].several else [text.rstrip("\r\n")]
    if what := next(filter(None, map(_quote_or_comment, secrets)), ""):
        raise OptionError(
            f"{VARIABLES[name]} has {what}. Remove it, or use {name}-file if it is part of the secret."
        )


def _set_secret(options: ServerOptions, name: str, text: str, source: str) -> list[str]:
    option = DIRECTIVES[name]
    if not text.strip():
        raise OptionError(f"{source} is empty. Put a secret in it, or remove it to run without {name}.")
    if not option.several and ("\n" in text or "\r" in text):
        raise OptionError(f"{source} has more than one line. It must hold only the password.")
    secrets = text.split() if option.several else [text]
    for number, line in enumerate(text.split("\n"), 1):
        if len(secrets) > 1 and any(map(is_comment, line.split())):
            raise OptionError(f"{source} has a comment on line {number}. It must hold only secrets.")
    try:
        options.set_external(name, secrets)
    except OptionError as error:
        raise OptionError(f"{source}: {error}") from error
    return [warning for secret in secrets for warning in literal_characters(secret, source)][:1]
