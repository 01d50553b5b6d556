"""Explains common mistakes in a config line, for which Redis's error messages name no cause."""

from __future__ import annotations

from starling.cluster.spec.options import BY_NAME


def advice_for(args: list[str], *, is_command_line: bool) -> str:
    """Returns a sentence or two about a line that was refused, or "" if there is nothing to add."""
    name, *values = args
    if name.lower() not in BY_NAME:
        return _unknown_name(name, is_command_line=is_command_line)
    if is_command_line and any(value.endswith(".conf") for value in values[1:]):
        return "The config file must be the first argument."
    if not is_command_line and name.lower() != "user" and any(value[:1] == "#" for value in values[1:]):
        return "A comment must be on a line of its own."
    return ""


def _unknown_name(name: str, *, is_command_line: bool) -> str:
    from difflib import get_close_matches  # Imported here, because a valid config does not need it.

    prefix = "--" if is_command_line else ""
    bare, equals, value = name.lstrip("-").partition("=")
    close = get_close_matches(bare.lower().strip(":"), BY_NAME, 1, cutoff=0.7)
    if is_command_line and not close and (name.startswith("-") or "/" in name or "." in name):
        return f"Unexpected argument '{name}'. The config file comes first, then options such as --port 7000."
    where = "on the command line" if is_command_line else "in the config file"
    shown = name if name.startswith("-") else prefix + name
    meant = f" Did you mean '{prefix}{close[0]}{' ' if equals else ''}{value}'?" if close else ""
    # ASCII escapes make a no-break space visible.
    return f"Unknown directive {shown!a} {where}.{meant} See docs/configuration.md."
