"""Finds what a word processor, a web page or another format's habits have put into a setting.

Redis takes typographic quotes, no-break spaces and trailing comments for part of the value. The result is a
password that nobody knows, a command that is renamed instead of disabled, or a comment that works as a
secret. No message quotes the value, since it may be a secret.
"""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Sequence

_QUOTES = "\xab\xbb\u2018-\u201f\u2032\u2033\u2039\u203a\u300c-\u300f\u301d-\u301f\uff02\uff07"
_OUTER_QUOTE = re.compile(f"\\A[{_QUOTES}]|[{_QUOTES}]\\Z")
_FROM_WINDOWS_1252 = {0xDC00 + byte: bytes([byte]).decode("cp1252") for byte in b"\x84\x91\x92\x93\x94\xa0"}
"""The quotes and the no-break space of a file that is not UTF-8."""
_BLANK_GLYPHS = re.compile(r"[\u034f\u115f\u1160\u2800\u3164\ufe00-\ufe0f\uffa0]")
"""The characters that show nothing, although Unicode classes them as letters, marks or symbols."""
_COMMENT = re.compile(r"#(?![0-9a-f]{64}\Z)")
_RULE_MARK = re.compile(r"\A\(?(?:[<>&]|(?:%[RWrw]+)?~)?|\)\Z")

COMMENT = "A comment must be on a line of its own."


def is_comment(arg: str) -> bool:
    """Whether an argument would start a comment in other formats. A password's hash does not."""
    return bool(_COMMENT.match(arg))


def typographic_quote(value: str) -> str:
    """Describes such a quote at either end of the value, or returns "". Inside, it is an apostrophe."""
    found = _OUTER_QUOTE.search(value.translate(_FROM_WINDOWS_1252))
    return f"a typographic quote (U+{ord(found[0]):04X})" if found else ""


def invisible_character(value: str) -> str:
    """Describes the first character that an editor does not show as it is, or returns ""."""
    text = value.translate(_FROM_WINDOWS_1252)
    for at, char in enumerate(text):
        if char.isspace() and at in (0, len(text) - 1):
            return f"{'trailing' if at else 'leading'} white space (U+{ord(char):04X})"
        if char != " " and (char.isspace() or _is_invisible(char)):
            return f"an invisible character (U+{ord(char):04X})"
    return ""


def _is_invisible(char: str) -> bool:
    return unicodedata.category(char) in ("Cc", "Cf") or bool(_BLANK_GLYPHS.match(char))


def stray_character(value: str) -> str:
    """Describes a typographic quote or an invisible character beyond ASCII, or returns ""."""
    if value.isascii():
        return ""
    if re.search("[\xa0\u2007\u202f\udca0]", value):
        return "a no-break space"
    return typographic_quote(value) or invisible_character(re.sub(r"[\0-\x7f]", "x", value))


def stray_character_in_user(args: Sequence[str]) -> str:
    """Like stray_character(), for a user's name and rules.

    ACL SAVE and Redis's CONFIG REWRITE quote nothing, so a line in their form is taken literally.
    """
    has_defaults = {"+@all", "-@all"}.intersection(args) and {"&*", "resetchannels"}.intersection(args)
    if has_defaults and not any(arg.startswith((">", "<")) for arg in args[1:]):
        return ""
    return next(filter(None, (stray_character(_RULE_MARK.sub("", arg)) for arg in args)), "")
