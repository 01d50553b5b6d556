"""Takes passwords from files and environment variables, which keeps them out of `ps` and the config file.

Of `requirepass` and `requirepass-file`, the one given last applies, and STARLING_REQUIREPASS applies if
neither is given. An empty `requirepass` overrides nothing, so that a config file template cannot remove the
password. The same holds for `masterauth` and `cluster-secret`.
"""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING

from starling.cluster.node.config.text_files import decode_text
from starling.cluster.spec.option_kinds import OptionError
from starling.cluster.spec.options import DIRECTIVES, SECRET_FILES, ServerOptions

if TYPE_CHECKING:  # Every subcommand imports this module, and must not load the server.
    from starling.cluster.node.world import Files

VARIABLES = {name: f"STARLING_{name.upper().replace('-', '_')}" for name in SECRET_FILES}
"""The environment variable of each directive that can also be read from a file."""
_REREAD_BYTES_MAX = 64 << 10
_BLANK_GLYPHS = re.compile(r"[\u034f\u115f\u1160\u2800\u3164\ufe00-\ufe0f\uffa0]")
"""The characters that show nothing, although Unicode classes them as letters, marks or symbols."""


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


def invisible_characters(secret: str, source: str) -> list[str]:
    """Returns a warning if the secret is not what an editor shows. Trimming it would lock out the clients
    that read the same file.
    """
    text = secret.replace("\udca0", "\xa0")  # This is the no-break space of a Latin-1 file.
    for at, char in enumerate(text):
        if char.isspace() and at in (0, len(text) - 1):
            what = f"{'trailing' if at else 'leading'} white space"
        elif char != " " and (char.isspace() or _is_invisible(char)):
            what = "an invisible character"
        else:
            continue
        return [f"{source} has {what} (U+{ord(char):04X}), which counts as part of the password."]
    return []


def _is_invisible(char: str) -> bool:
    return unicodedata.category(char) in ("Cc", "Cf") or bool(_BLANK_GLYPHS.match(char))


def _set_secret(options: ServerOptions, name: str, text: str, source: str) -> list[str]:
    option = DIRECTIVES[name]
    if not text.strip():
        raise OptionError(f"{source} is empty. Put a secret in it, or remove it to run without {name}.")
    if not option.several and ("\n" in text or "\r" in text):
        raise OptionError(f"{source} has more than one line. It must hold only the password.")
    secrets = text.split() if option.several else [text]
    try:
        options.set_external(name, secrets)
    except OptionError as error:
        raise OptionError(f"{source}: {error}") from error
    return invisible_characters("".join(secrets), source)
