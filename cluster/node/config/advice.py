"""Explains common mistakes in a config line, which Redis ignores or reports without naming the cause."""

from __future__ import annotations

__lazy_modules__ = ["difflib"]

import re
from difflib import get_close_matches

from starling.cluster.spec.options import BY_NAME
from starling.cluster.spec.typing_mistakes import (
    COMMENT,
    is_comment,
    stray_character,
    stray_character_in_user,
)

_RAW_ARGUMENT = re.compile(r"""(?:"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'|\S)+""", re.ASCII)
_QUOTED = re.compile(r"""[^"']*(["']).*\1""")


def mistake_in_line(line: str) -> str:
    """Names a comment or a stray character that would be taken literally, or returns "". Whatever is in real
    quotes is meant.
    """
    if line.isascii() and "#" not in line:
        return ""
    args = _raw_arguments(line)
    if any(re.match(r"""(["']).*\1#""", arg) for arg in args):
        return COMMENT
    if stray := _stray(args):
        return f'The line has {stray}. Remove it, or put the value in straight quotes ("...") if it is meant.'
    return f"{COMMENT} Quote a value that starts with #." if _has_comment(args) else ""


def mistake_in_flag(name: str, values: list[str]) -> str:
    """Like mistake_in_line(), for values whose real quotes the shell has removed."""
    option = BY_NAME.get(name.lower())
    if option is not None and option.shown and option.several and len(values) == 1:
        values = _raw_arguments(values[0])  # The node splits this value, so it may have quotes of its own.
    args = [name, *values]
    what = _stray(args) or ("a comment" if _has_comment(args) else "")
    flag = f"--{name}" if option else "A flag"
    remedy = """Remove it. If it is meant, quote it in a config file, or in one argument: '--NAME "VALUE"'."""
    return f"{flag} on the command line has {what}. {remedy}" if what else ""


def _raw_arguments(line: str) -> list[str]:
    return ['""' if _QUOTED.fullmatch(arg) else arg for arg in _RAW_ARGUMENT.findall(line)]


def _stray(args: list[str]) -> str:
    if args[0].lower() == "user":
        return stray_character_in_user(args[1:])
    return next(filter(None, map(stray_character, args)), "")


def _has_comment(args: list[str]) -> bool:
    """A sole value is no comment: CONFIG REWRITE has saved passwords that way. In a user's rules, a comment
    is an invalid hash.
    """
    return len(args) > 2 and args[0].lower() != "user" and any(map(is_comment, args[1:]))


def is_confidential(line: str) -> bool:
    """Whether a line may hold a secret, even if its directive is misspelled."""
    name = "".join(re.findall(r"[a-z][a-z-]*", line.lower())[:1])
    option = BY_NAME.get(name if name in BY_NAME else "".join(_close_names(name)))
    if option is not None and option.name == "user":
        return bool(re.search("[<>#!]", line))
    return option is not None and option.secret


def _close_names(name: str) -> list[str]:
    return get_close_matches(name, BY_NAME, 1, cutoff=0.7)


def advice_for(args: list[str], *, is_command_line: bool) -> str:
    """Returns a sentence or two about a line that was refused, or "" if there is nothing to add."""
    name, *values = args
    if name.lower() not in BY_NAME:
        return _unknown_name(name, is_command_line=is_command_line)
    if is_command_line and any(value.endswith(".conf") for value in values[1:]):
        return "The config file must be the first argument."
    return COMMENT if not is_command_line and any(map(is_comment, values)) else ""


def _unknown_name(name: str, *, is_command_line: bool) -> str:
    if is_confidential(name):
        name = re.sub(r"([=:]).+", r"\1VALUE", name)
    prefix = "--" if is_command_line else ""
    bare, equals, value = name.lstrip("-").partition("=")
    close = _close_names(bare.lower().strip(":"))
    if is_command_line and not close and (name.startswith("-") or "/" in name or "." in name):
        return f"Unexpected argument '{name}'. The config file comes first, then options such as --port 7000."
    where = "on the command line" if is_command_line else "in the config file"
    shown = name if name.startswith("-") else prefix + name
    meant = f" Did you mean '{prefix}{close[0]}{' ' if equals else ''}{value}'?" if close else ""
    # ASCII escapes make a no-break space visible.
    return f"Unknown directive {shown!a} {where}.{meant} See docs/configuration.md."
