"""How a text is split into words."""

from __future__ import annotations

import re

DEFAULT_STOPWORDS = frozenset((
    b"a", b"an", b"and", b"are", b"as", b"at", b"be", b"but", b"by", b"for", b"if", b"in", b"into", b"is",
    b"it", b"no", b"not", b"of", b"on", b"or", b"such", b"that", b"the", b"their", b"then", b"there",
    b"these", b"they", b"this", b"to", b"was", b"will", b"with",
))  # fmt: skip

LANGUAGES = frozenset((
    "arabic", "armenian", "basque", "catalan", "danish", "dutch", "english", "finnish", "french", "german",
    "greek", "hindi", "hungarian", "indonesian", "irish", "italian", "lithuanian", "nepali", "norwegian",
    "portuguese", "romanian", "russian", "serbian", "spanish", "swedish", "tamil", "turkish", "yiddish",
))  # fmt: skip
"""Those of Redis, except for Chinese, which needs a dictionary to find the words."""

_SEPARATORS = b"\t !\"#$%&'()*+,-./:;<=>?@[]^`{|}~"
_CONTROLS = bytes([*range(9), *range(10, 32), 127])
"""As in Redis, these are dropped, so a line break alone does not separate words."""

_TO_SPACES = bytes.maketrans(_SEPARATORS, b" " * len(_SEPARATORS))
_SEPARATOR = re.compile(rb"(?<!\\)[%b]" % re.escape(_SEPARATORS))

_PIECE_BYTES = 1 << 16
_MAX_DECODED_BYTES = 1 << 20
"""A longer word is folded as ASCII, because no signal handler can interrupt the conversion."""


def folded(word: bytes) -> bytes:
    """Returns the lower case of UTF-8 text. Invalid bytes stay as they are."""
    if word.isascii() or len(word) > _MAX_DECODED_BYTES:
        return word.lower()
    # lower() gives a sigma another form at the end of a word, which would keep a prefix from matching.
    lower = word.decode("utf-8", "surrogateescape").replace("\u03a3", "\u03c3").lower()
    return lower.encode("utf-8", "surrogateescape")


def piece_end(text: bytes, start: int) -> int:
    """Returns where to cut a long text, so that it can be split a piece at a time. Only a word of about a
    megabyte is cut in two.
    """
    if len(text) - start <= _PIECE_BYTES:
        return len(text)
    separator = _SEPARATOR.search(text, start + _PIECE_BYTES, start + _MAX_DECODED_BYTES)
    return separator.end() if separator else start + _MAX_DECODED_BYTES


def words_of(piece: bytes) -> list[bytes]:
    """Returns the folded words. A backslash makes the next character part of a word."""
    if piece.find(b"\\") < 0:
        return folded(piece.translate(_TO_SPACES, _CONTROLS)).split()
    # Meanwhile, byte 0 stands for an escaped backslash, and byte 1 for a separator.
    marked = folded(piece).replace(b"\0", b"\2").replace(b"\1", b"\2").replace(b"\\\\", b"\0")
    marked = _SEPARATOR.sub(b"\1", marked).translate(None, b"\\\t" + _CONTROLS[2:])
    return list(filter(None, marked.replace(b"\0", b"\\").split(b"\1")))
